"""Read and write a file's POSIX access ACL, with names instead of this node's IDs."""

import errno
import grp
import os
import pwd
import struct
from contextlib import suppress
from typing import Final, NamedTuple

_ATTRIBUTE: Final = "system.posix_acl_access"
_HEADER: Final = struct.pack("<I", 2)
_ENTRY: Final = struct.Struct("<HHI")
_NAMED_USER: Final = 2
_NAMED_GROUP: Final = 8
_NO_ID: Final = 0xFFFFFFFF


class AclEntry(NamedTuple):
    """The *name* is in digits if the ID has none, and empty if the *tag* takes no ID."""

    tag: int
    name: str
    permissions: int


Acl = tuple[AclEntry, ...]


def read_acl(descriptor: int) -> Acl:
    try:
        value = os.getxattr(descriptor, _ATTRIBUTE)
    except OSError as error:
        if error.errno in (errno.ENODATA, errno.ENOTSUP):
            return ()
        raise

    rows = _ENTRY.iter_unpack(value[len(_HEADER) :])
    return tuple(sorted(AclEntry(tag, _find_name(tag, id), bits) for tag, bits, id in rows))


def write_acl(descriptor: int, acl: Acl) -> None:
    if acl:
        rows = sorted((entry.tag, find_id(entry), entry.permissions) for entry in acl)
        entries = b"".join(_ENTRY.pack(tag, bits, id) for tag, id, bits in rows)
        os.setxattr(descriptor, _ATTRIBUTE, _HEADER + entries)
    elif read_acl(descriptor):  # it was inherited from the directory
        os.removexattr(descriptor, _ATTRIBUTE)


def find_id(entry: AclEntry) -> int:
    """Raise `KeyError` if this node lacks the user or group."""
    name = entry.name
    if not name or name.isdecimal():
        return int(name or _NO_ID)
    return pwd.getpwnam(name).pw_uid if entry.tag == _NAMED_USER else grp.getgrnam(name).gr_gid


def _find_name(tag: int, id: int) -> str:
    if tag not in (_NAMED_USER, _NAMED_GROUP):
        return ""

    with suppress(KeyError):
        return pwd.getpwuid(id).pw_name if tag == _NAMED_USER else grp.getgrgid(id).gr_name
    return str(id)
