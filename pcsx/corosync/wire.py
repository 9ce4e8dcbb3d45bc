"""The binary format of Corosync's messages: little endian, with C alignment for 64-bit machines.

A request begins with its type and size (16 bytes), a response or event with type, size and error
(24 bytes). Offsets in the services' modules count from the start of the message.
"""

import struct
from collections.abc import Iterable
from enum import IntEnum
from typing import Final

REQUEST_HEADER_SIZE: Final = 16
RESPONSE_HEADER_SIZE: Final = 24
NAME_MAX: Final = 128
KEY_MAX: Final = 255

_RESPONSE: Final = struct.Struct("<i4xi4xi4x")
_NAME: Final = struct.Struct("<I4x128s")
_NUMBER_FORMATS: Final = {kind: struct.Struct(f"<{kind}") for kind in "bBhHiIqQ"}
_KEY: Final = struct.Struct("<H6x256s")


class CsError(IntEnum):
    """Corosync's result codes (`cs_error_t`)."""

    OK = 1
    LIBRARY = 2
    TRY_AGAIN = 6
    INVALID = 7
    BAD_HANDLE = 9
    BUSY = 10
    ACCESS = 11
    UNKNOWN = 12
    EXISTS = 14
    INTERRUPTED = 16
    UNSUPPORTED = 19
    FAILED = 21
    NO_MORE = 27


class MalformedRequest(Exception):
    """A client's message is shorter than its fields."""


def pack_response(id: int, error: int = CsError.OK, body: bytes = b"", *, size: int = 0) -> bytes:
    """Return a response or event, padded to at least *size* bytes."""
    length = max(RESPONSE_HEADER_SIZE + len(body), size)
    return (_RESPONSE.pack(id, length, error) + body).ljust(length, b"\0")


def read_number(data: bytes, offset: int, kind: str = "I") -> int:
    """Return the number at *offset*; *kind* is its `struct` format."""
    try:
        value: int = _NUMBER_FORMATS[kind].unpack_from(data, offset)[0]
    except struct.error as error:
        raise MalformedRequest(str(error)) from None
    return value


def read_name(data: bytes, offset: int) -> bytes:
    """Return the group name at *offset*."""
    length = read_number(data, offset)
    if length > NAME_MAX or len(data) < offset + _NAME.size:
        raise MalformedRequest("a group name is too long")
    return data[offset + 8 : offset + 8 + length]


def pack_name(name: bytes) -> bytes:
    """Return the group name *name* in the format of messages."""
    return _NAME.pack(len(name), name)


def read_key(data: bytes, offset: int) -> str:
    """Return the configuration key at *offset*."""
    length = read_number(data, offset, "H")
    if length > KEY_MAX or len(data) < offset + _KEY.size:
        raise MalformedRequest("a key is too long")
    return data[offset + 8 : offset + 8 + length].decode("utf-8", "replace")


def pack_key(key: str) -> bytes:
    """Return *key* in the format of messages."""
    text = key.encode()
    return _KEY.pack(len(text), text)


def pack_ring(node: int, seq: int) -> bytes:
    """Return a ring id: the node that formed the view, and the view's number."""
    return struct.pack("<I4xQ", node, seq)


def pack_numbers(values: Iterable[int]) -> bytes:
    """Return *values* as unsigned 32-bit numbers, without padding."""
    numbers = tuple(values)
    return struct.pack(f"<{len(numbers)}I", *numbers)


def pack_aligned(*values: int) -> bytes:
    """Return *values* as unsigned 32-bit numbers, each padded to eight bytes."""
    return b"".join(struct.pack("<I4x", value) for value in values)
