"""Create, change and remove devices of the kernel's device mapper, each with a single target.

Nothing here suspends a device, so no process can die and leave one frozen. The structures are those
of linux/dm-ioctl.h. All functions raise `OSError`.
"""

import errno
import fcntl
import glob
import os
import struct
from typing import Final, NamedTuple

CONTROL: Final = "/dev/mapper/control"

_HEADER: Final = struct.Struct("=12sIII4xII12x128s136x")
_TARGET: Final = struct.Struct("=QQ8x16s")
_VERSION: Final = struct.pack("=III", 4, 0, 0)
_BUFFER_BYTES: Final = 1024
_IOCTL: Final = 0xC138FD00
_CREATE: Final = 3
_REMOVE: Final = 4
_RESUME: Final = 6
_LOAD: Final = 9
_STATUS: Final = 12
_SKIP_LOCKFS: Final = 1 << 10
_BEING_REMOVED: Final = (errno.ENOENT, errno.ENODEV, errno.EINVAL, errno.ENXIO)
"""The errors of a device's files in /sys, at the different stages of its removal."""
_UDEV_COOKIE: Final = 0x4E << 16
"""Tells udev not to read the device, which would keep it open and duplicate its UUID's link."""


class Target(NamedTuple):
    """A device's table, or its status."""

    type: str
    sectors: int
    arguments: str


def find_number(name: str) -> int | None:
    """Return the device number of *name*, if that has a table. This never waits for the device."""
    for directory in glob.glob("/sys/block/dm-*"):
        try:
            if _read(f"{directory}/dm/name") == name:
                return os.makedev(*map(int, _read(f"{directory}/dev").split(":")))
        except OSError as error:
            if error.errno not in _BEING_REMOVED:
                raise
    return None


def count_sectors(number: int) -> int:
    """Return the size of any block device."""
    return int(_read(f"/sys/dev/block/{format_number(number)}/size"))


def format_number(number: int) -> str:
    return f"{os.major(number)}:{os.minor(number)}"


def set_table(name: str, target: Target, *, freezes: bool = False) -> None:
    """Create the device *name*, or change it between two of its requests.

    If it *freezes*, its file system is clean at that moment. The kernel suspends the device,
    exchanges the table and resumes it within one call.
    """
    if find_number(name) is None:
        _call(_CREATE, name, tolerated=errno.EBUSY)  # it may exist without a table
    _call(_LOAD, name, target)
    _call(_RESUME, name, flags=0 if freezes else _SKIP_LOCKFS)


def remove(name: str) -> None:
    """Remove the device *name*, if it exists. That fails while it is open."""
    _call(_REMOVE, name, tolerated=errno.ENXIO)


def read_status(name: str) -> Target:
    reply = _call(_STATUS, name)
    _, sectors, type_ = _TARGET.unpack_from(reply, _HEADER.size)
    text = reply[_HEADER.size + _TARGET.size :].partition(b"\0")[0]
    return Target(type_.rstrip(b"\0").decode(), sectors, text.decode())


def _call(
    command: int, name: str, target: Target | None = None, *, flags: int = 0, tolerated: int = 0
) -> bytes:
    count = 1 if target else 0
    request = _HEADER.pack(
        _VERSION, _BUFFER_BYTES, _HEADER.size, count, flags, _UDEV_COOKIE, name.encode()
    )
    if target:
        request += _TARGET.pack(0, target.sectors, target.type.encode()) + target.arguments.encode()

    buffer = bytearray(request.ljust(_BUFFER_BYTES, b"\0"))
    with open(CONTROL, "r+b", buffering=0) as control:
        try:
            fcntl.ioctl(control, _IOCTL | command, buffer)
        except OSError as error:
            if error.errno != tolerated:
                raise OSError(error.errno, error.strerror, f"the device {name}") from None
    return bytes(buffer)


def _read(path: str) -> str:
    with open(path) as file:
        return file.read().strip()
