"""The end of this node's lease, in memory that the heart shares with the kernel's filters.

It is a BPF map of two words: the deadline in nanoseconds of CLOCK_BOOTTIME, and the boot. The map
is pinned, so it outlives the daemon. The filters of a running service go on reading it after an
upgrade, so neither its layout nor its path may ever change.
"""

import errno
import os
from pathlib import Path
from typing import Final

from pcsx.common.lease_model import NO_DEADLINE_MS, StoredDeadline
from pcsx.system import bpf

PINS: Final = Path(bpf.FILE_SYSTEM, "pcsx")
"""The directory of everything that this machine's daemon pins."""

_UNTIL: Final = 0
_BOOT: Final = 1
_NS_PER_MS: Final = 1_000_000


class SharedDeadline:
    """The deadline that is pinned in *directory*. If there is none yet, it is one that never comes.

    A program reads it with `bpf.encode_load_word(register, deadline.descriptor)`, and lets a packet
    pass only while the clock is below that value.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        path = directory / "deadline"

        directory.mkdir(mode=0o700, exist_ok=True)
        is_new = not path.exists()
        self.descriptor = bpf.create_array("pcsx_deadline", 2) if is_new else bpf.open_pinned(path)
        self._words = bpf.map_words(self.descriptor)

        # Pin it last. The next daemon would take a map of zeros for a lease that has ended.
        if is_new:
            self.store(StoredDeadline())
            bpf.pin(self.descriptor, path)

    def read(self) -> StoredDeadline:
        """Return what was stored last, by this daemon or an earlier one."""
        return StoredDeadline(self._words[_UNTIL] // _NS_PER_MS, self._words[_BOOT])

    def store(self, deadline: StoredDeadline) -> None:
        """Give all filters a new deadline. This makes no system call."""
        # If the daemon dies in between, no service has sent anything under an unrecorded boot.
        self._words[_BOOT] = deadline.boot
        self._words[_UNTIL] = min(max(deadline.until_ms, 0), NO_DEADLINE_MS) * _NS_PER_MS


def open_machine_deadline() -> SharedDeadline:
    """Return this machine's deadline. Raise `OSError` if the machine cannot enforce a lease.

    Only the system daemon may call this, and only in one process at a time.
    """
    if not os.path.isdir("/run/systemd/system"):
        raise OSError(errno.ENOTSUP, "systemd is not running")
    if not os.path.exists("/sys/fs/cgroup/init.scope/cgroup.kill"):
        raise OSError(errno.ENOTSUP, "it needs cgroup v2, and Linux 5.14 or later")

    # systemd mounts it at boot, except in a container.
    if not os.path.ismount(bpf.FILE_SYSTEM):
        if not os.path.samefile("/proc/1/ns/mnt", "/proc/self/ns/mnt"):
            raise OSError(errno.ENOTSUP, f"{bpf.FILE_SYSTEM} is not mounted")
        bpf.mount_file_system(bpf.FILE_SYSTEM)

    return SharedDeadline(PINS)
