"""POSIX access lists of files, in the form that Linux stores (`linux/posix_acl_xattr.h`)."""

import os
import struct
from typing import Final

_VERSION: Final = struct.pack("<I", 2)
_OWNER = 0x01
_USER = 0x02
_GROUP = 0x04
_MASK = 0x10
_OTHERS = 0x20
_NO_ID: Final = 0xFFFFFFFF
_READ_WRITE: Final = 6


def allow_user(path: str, user: int) -> None:
    """Allow the owner of *path*, *user* and the file's group to read and write it."""
    entries = (
        (_OWNER, _READ_WRITE, _NO_ID),
        (_USER, _READ_WRITE, user),
        (_GROUP, _READ_WRITE, _NO_ID),
        (_MASK, _READ_WRITE, _NO_ID),
        (_OTHERS, 0, _NO_ID),
    )
    packed = b"".join(struct.pack("<HHI", *entry) for entry in entries)
    os.setxattr(path, "system.posix_acl_access", _VERSION + packed)
