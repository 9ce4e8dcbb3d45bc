"""The terms of the node lease that the daemon, its I/O layer and the status share.

The kernel drops the packets of a node's services once the node's lease has ended
(docs/internals/leases.md).
"""

from enum import StrEnum
from typing import Final, NamedTuple

NO_DEADLINE_MS: Final = 1 << 43
"""A deadline that never comes. In nanoseconds, it still fits into 63 bits."""


class StoredDeadline(NamedTuple):
    """What the kernel's filters read. It outlives the daemon, but not a reboot."""

    until_ms: int = NO_DEADLINE_MS
    """When the filters begin to drop packets, on CLOCK_BOOTTIME."""
    boot: int = 0
    """The last run of the daemon under which the services were allowed to send."""


class LeaseGap(StrEnum):
    """Why the end of the lease would not silence a resource. The values are stored in the log."""

    AGENT = "agent"
    """Its agent may have effects that a packet filter cannot stop, such as on a shared disk."""
    KERNEL = "kernel"
    """The machine lacks systemd, cgroup v2 or BPF, or the daemon is not allowed to use them."""
    NETWORK_FILE_SYSTEM = "network-file-system"
    """It can write to a file system whose packets the kernel sends."""
    FOREIGN_PROCESSES = "foreign-processes"
    """Its processes are outside its unit, as with `docker run`, or it has none."""
    NOT_RESTARTED = "not-restarted"
    """It is running without the filter, and gets one at its next start."""
