"""Decides what condition a guest is in, from libvirt's answer and the host's process table."""

from enum import Enum
from typing import Final, NamedTuple

ABSENT: Final = "absent"
"""The state of a guest that is not in libvirt's list of active domains."""

_RUNNING_STATES: Final = ("running", "idle", "in shutdown")
_HANDOVER_REASONS: Final = ("migrating", "post-copy", "starting up")
_ROUTINE_REASONS: Final = ("saving", "dumping", "creating snapshot", "shutting down")
"""Reasons for which libvirt pauses a guest and then continues without help."""


class PauseCause(Enum):
    """A cause of a pause that libvirt has no reason for."""

    FROZEN = "its process was suspended by a signal"
    """libvirt does not notice this: it still reports the guest as running."""
    NO_SPACE = "its storage is full"
    """libvirt reports an I/O error, and no disk has any other error."""


class GuestCondition(Enum):
    """The condition of a guest on one host."""

    STOPPED = "stopped"
    RUNNING = "running"
    UNSUPERVISED = "unsupervised"
    """Its process is running, but libvirt does not answer or does not know it."""
    IN_TRANSIT = "in transit"
    """It is paused, because it is starting, arriving or leaving."""
    OUT_OF_SPACE = "out of space"
    """It is paused because its storage is full. QEMU keeps its pending writes until it resumes."""
    FAILED = "failed"
    UNKNOWN = "unknown"


class GuestObservation(NamedTuple):
    """What a host shows of a guest."""

    state: str
    """The state in virsh's words, or `ABSENT`. It is empty if libvirt gave no answer."""
    reason: str
    """The reason for the state, or why there is no answer."""
    pids: tuple[int, ...] | None
    """The guest's QEMU processes; None if the process table is unreadable."""
    has_pending_start: bool = False
    """Whether libvirt hangs with a request to start the guest, which it may still carry out."""
    cause: PauseCause | None = None

    @property
    def condition(self) -> GuestCondition:
        """Return the condition. A guest is only stopped if there is evidence for that."""
        if self.state in ("", ABSENT, "shut off", "no state"):
            return self._condition_by_process()
        if self.state in _RUNNING_STATES and self.reason != "post-copy failed":
            return GuestCondition.RUNNING
        if self.state == "paused" and self.reason in _ROUTINE_REASONS:
            return GuestCondition.RUNNING
        if self.state == "paused" and self.reason in _HANDOVER_REASONS:
            return GuestCondition.IN_TRANSIT
        # A restart would lose the pending writes, and every host sees the same full storage.
        if self.state == "paused" and self.cause is PauseCause.NO_SPACE:
            return GuestCondition.OUT_OF_SPACE
        return GuestCondition.FAILED

    def _condition_by_process(self) -> GuestCondition:
        # libvirt forgets a guest whose status file it cannot read. The process still writes to
        # the disks, so a second copy on another host would destroy them.
        if self.pids:
            return GuestCondition.UNSUPERVISED
        if self.state in (ABSENT, "shut off"):
            return GuestCondition.STOPPED
        # A libvirt that wakes up would start the guest after the cluster has moved it elsewhere.
        if self.pids is None or self.has_pending_start or self.state:
            return GuestCondition.UNKNOWN
        return GuestCondition.STOPPED

    @property
    def description(self) -> str:
        """Return the observation as a part of a message."""
        if not self.state:
            return f"libvirt is not responding ({self.reason})"
        if self.state not in (ABSENT, "shut off"):
            return f"the guest is {self.state} ({self.cause.value if self.cause else self.reason})"
        if self.pids:
            return f"libvirt has lost track of the guest's process {self.pids[0]}"
        return "the guest is not running"


def guest_memory_mib(host_memory_mib: int) -> int:
    """Return the memory that a host offers to guests. It keeps 5%, and at least 1 GiB or 25%."""
    return host_memory_mib - max(host_memory_mib // 20, min(1024, host_memory_mib // 4))
