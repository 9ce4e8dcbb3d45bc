"""The commands of DRBD 8.4 that a kill needs, sent over generic netlink.

`drbdsetup` would do the same, but a busy machine cannot start five programs in the time that its
watchdog leaves. The numbers are those of linux/drbd_genl.h.
"""

import functools
import struct
from enum import IntEnum
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.system.netlink import decode_attributes, encode_attribute, request

_NETLINK_GENERIC: Final = 16
_GENL_ID_CTRL: Final = 16
_CTRL_CMD_GETFAMILY: Final = 3
_CTRL_ATTR_FAMILY_ID: Final = 1
_CTRL_ATTR_FAMILY_NAME: Final = 2

_NLA_F_NESTED: Final = 0x8000
_KIND_MASK: Final = 0x3FFF
"""DRBD sets a flag of its own in the kinds of its attributes."""

_CONTEXT: Final = 2
_LOCAL_ADDRESS: Final = 3
_PEER_ADDRESS: Final = 4
_DISCONNECT_OPTIONS: Final = 12
_DETACH_OPTIONS: Final = 13
_FORCE: Final = encode_attribute(1, b"\1")
_NO_MINOR: Final = 0xFFFFFFFF

_SUCCESSES: Final = (1, 2, 3, 4, 101)
"""The results of a state change that was made or not needed, and NO_ERROR."""

_GENERIC_HEADER: Final = struct.Struct("=BBxx")
_HEADER: Final = struct.Struct("=BBxxIi")
"""The generic header, the minor, and the flags of a request or the result of a reply."""


class _Command(IntEnum):
    GET_STATUS = 2
    DISCONNECT = 11
    DETACH = 18
    SUSPEND_IO = 23
    RESUME_IO = 24


def force_disconnect(minor: int) -> None:
    """Close the connection of the device *minor*, if it has one, without telling the peer."""
    if not (addresses := _read_addresses(minor)):
        return

    options = _nest(_DISCONNECT_OPTIONS, _FORCE)
    try:
        _send(_Command.DISCONNECT, _NO_MINOR, _nest(_CONTEXT, addresses) + options)
    except ActionFailed:
        if _read_addresses(minor):  # otherwise DRBD has just given up the connection itself
            raise


def force_detach(minor: int) -> None:
    """Begin to take the disk away as if it had failed, even if no other copy is reachable."""
    _send(_Command.DETACH, minor, _nest(_DETACH_OPTIONS, _FORCE))


def suspend_io(minor: int) -> None:
    _send(_Command.SUSPEND_IO, minor)


def resume_io(minor: int) -> None:
    _send(_Command.RESUME_IO, minor)


def _read_addresses(minor: int) -> bytes:
    """Return the attributes that identify the device's connection; empty if it has none."""
    context = _decode(_send(_Command.GET_STATUS, minor)[_CONTEXT])
    kinds = (_LOCAL_ADDRESS, _PEER_ADDRESS)
    return b"".join(encode_attribute(kind, context[kind]) for kind in kinds if kind in context)


def _send(command: _Command, minor: int, attributes: bytes = b"") -> dict[int, bytes]:
    """Return the attributes of DRBD's reply, or raise `ActionFailed`."""
    try:
        body = _HEADER.pack(command, 1, minor, 0) + attributes
        (reply,) = request(_find_family(), body, protocol=_NETLINK_GENERIC)
    except OSError as error:
        raise ActionFailed(f"DRBD's command {command.name} failed ({error.strerror})") from None

    *_, result = _HEADER.unpack_from(reply)
    if result not in _SUCCESSES:
        raise ActionFailed(f"DRBD's command {command.name} failed with code {result}")
    return _decode(reply[_HEADER.size :])


def _nest(kind: int, attributes: bytes) -> bytes:
    return encode_attribute(_NLA_F_NESTED | kind, attributes)


def _decode(data: bytes) -> dict[int, bytes]:
    return {kind & _KIND_MASK: value for kind, value in decode_attributes(data).items()}


@functools.cache
def _find_family() -> int:
    query = _GENERIC_HEADER.pack(_CTRL_CMD_GETFAMILY, 1)
    query += encode_attribute(_CTRL_ATTR_FAMILY_NAME, b"drbd\0")
    (reply,) = request(_GENL_ID_CTRL, query, protocol=_NETLINK_GENERIC)

    attributes = decode_attributes(reply[_GENERIC_HEADER.size :])
    return int(struct.unpack("=H", attributes[_CTRL_ATTR_FAMILY_ID])[0])
