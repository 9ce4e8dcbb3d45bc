"""The sectors of an sbd disk: a header, and for each node a slot with its name and a mailbox.

The reader (pcsx's `sbd watch`) keeps a *mark* in the unused end of its node's slot, which sbd
ignores. A mark means that either a reader is watching the mailbox, or the watchdog has reset the
node since.
"""

import contextlib
import errno
import fcntl
import mmap
import os
import stat
import struct
from enum import IntEnum
from typing import Final

from pcsx.common.lean import dataclass

DISKS_MAX: Final = 3

_HEADER: Final = struct.Struct(">8sBB2x5IB16s")
_MAGIC: Final = b"SBD_SBD_"
_VERSION: Final = 2
_NAME_END: Final = 65
_MARK_OFFSET: Final = 256
_MARK: Final = struct.Struct(">8sBIQ16s")
_MARK_MAGIC: Final = b"PCSXREAD"
_GET_SECTOR_SIZE: Final = 0x1268  # BLKSSZGET in linux/fs.h


class DiskMessage(IntEnum):
    """The content of a mailbox."""

    CLEAR = 0
    TEST = 1
    RESET = 2
    OFF = 3
    EXIT = 4
    CRASHDUMP = 5


FENCING_MESSAGES: Final = frozenset((DiskMessage.RESET, DiskMessage.OFF, DiskMessage.CRASHDUMP))


@dataclass(frozen=True, slots=True)
class DiskHeader:
    """The id of a disk, its number of slots, and its timeouts."""

    id: str
    slots: int
    watchdog_s: int
    loop_s: int
    msgwait_s: int


@dataclass(frozen=True, slots=True)
class ReaderMark:
    """A reader's promise that it watches *disks* disks, and resets within *reset_s* of a message.

    *reads* increases with each read of the mailbox. *kernel_boot* is the kernel's boot id.
    """

    disks: int
    reset_s: int
    reads: int
    kernel_boot: bytes


def writes_needed(disks: int) -> int:
    """Return how many of *disks* disks a message must reach: a majority."""
    return disks // 2 + 1


def reads_needed(disks: int) -> int:
    """Return how many of *disks* disks a reader must read, so that they overlap every majority."""
    return disks - writes_needed(disks) + 1


class SbdDisk:
    """An open disk. I/O bypasses the page cache, and all failures raise `OSError`."""

    def __init__(self, path: str) -> None:
        is_device = stat.S_ISBLK(os.stat(path).st_mode)
        direct = os.O_DIRECT | os.O_SYNC if is_device else 0
        self._fd = os.open(path, os.O_RDWR | os.O_CLOEXEC | os.O_NONBLOCK | direct)
        try:
            size = fcntl.ioctl(self._fd, _GET_SECTOR_SIZE, bytes(4)) if is_device else b""
            self._sector_size: int = struct.unpack("i", size)[0] if size else 512
            self.header = self.read_header()
        except OSError:
            os.close(self._fd)
            raise

    def __enter__(self) -> SbdDisk:
        return self

    def __exit__(self, *_: object) -> None:
        with contextlib.suppress(OSError):
            os.close(self._fd)

    def read_header(self) -> DiskHeader:
        """Return the header as it is on the disk now."""
        fields = _HEADER.unpack_from(self._read(0))
        magic, version, slots, size, watchdog_s, _, loop_s, msgwait_s, _, uuid = fields
        if (magic, version, size) != (_MAGIC, _VERSION, self._sector_size):
            raise OSError(errno.EINVAL, "it is not initialized for sbd")
        return DiskHeader(uuid[:6].hex(), slots, watchdog_s, max(1, loop_s), msgwait_s)

    def slots(self) -> dict[str, int]:
        """Return the first slot of each node, by its lower-case name."""
        sectors = self._read(1, 2 * self.header.slots)
        slots: dict[str, int] = {}
        for slot in range(self.header.slots):
            if name := _node_name(sectors[2 * slot * self._sector_size :][:_NAME_END]):
                slots.setdefault(name, slot)
        return slots

    def slot_of(self, node: str) -> int:
        """Return the slot of *node*."""
        if (slot := self.slots().get(node.lower())) is None:
            raise OSError(errno.ENOKEY, f"{node} has no slot on this disk")
        return slot

    def message(self, slot: int) -> int:
        """Return the message in the mailbox of *slot*; a damaged one is not a `DiskMessage`."""
        return self._read(2 + 2 * slot)[0]

    def clear(self, slot: int) -> None:
        """Clear the mailbox of *slot*."""
        self._write(2 + 2 * slot, b"")

    def mark(self, slot: int) -> ReaderMark | None:
        """Return the mark in *slot*, or None."""
        magic, *fields = _MARK.unpack_from(self._read(1 + 2 * slot), _MARK_OFFSET)
        return ReaderMark(*fields) if magic == _MARK_MAGIC else None

    def set_mark(self, slot: int, node: str, mark: ReaderMark | None) -> None:
        """Store *mark* in *slot*, which must still belong to *node*; None removes it."""
        data = self._read(1 + 2 * slot)[:_MARK_OFFSET]
        if _node_name(data) != node.lower():
            raise OSError(errno.ESTALE, f"{node} has lost its slot on this disk")
        if mark is not None:
            data += _MARK.pack(_MARK_MAGIC, mark.disks, mark.reset_s, mark.reads, mark.kernel_boot)
        self._write(1 + 2 * slot, data)

    def _read(self, sector: int, count: int = 1) -> bytes:
        with mmap.mmap(-1, max(1, count) * self._sector_size) as aligned:
            if os.preadv(self._fd, [aligned], sector * self._sector_size) != len(aligned):
                raise OSError(errno.EIO, "it is too small, or not initialized for sbd")
            return bytes(aligned)

    def _write(self, sector: int, data: bytes) -> None:
        with mmap.mmap(-1, self._sector_size) as aligned:
            aligned.write(data)
            if os.pwritev(self._fd, [aligned], sector * self._sector_size) != self._sector_size:
                raise OSError(errno.EIO, "a write was incomplete")


def _node_name(slot: bytes) -> str:
    name = slot[1:_NAME_END].partition(b"\0")[0]
    return name.decode(errors="replace").lower() if slot[0] else ""
