"""The binary format of Corosync's messages: little endian, with C alignment for 64-bit machines.

A request begins with its type and size (16 bytes), an answer or event with type, size and error (24
bytes). Offsets in the services' modules count from the start of the message.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable
from enum import IntEnum
from typing import Final

HEAD: Final = 16
ANSWER_HEAD: Final = 24
NAME_MAX: Final = 128
KEY_MAX: Final = 255

_ANSWER: Final = struct.Struct("<i4xi4xi4x")
_NAME: Final = struct.Struct("<I4x128s")
_ONE: Final = {kind: struct.Struct(f"<{kind}") for kind in "bBhHiIqQ"}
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


class Invalid(Exception):
    """A client's message is shorter than its fields."""


def answer(id: int, error: int = CsError.OK, body: bytes = b"", *, size: int = 0) -> bytes:
    """Return an answer or event; *size* is the minimum length of those with a fixed size."""
    length = max(ANSWER_HEAD + len(body), size)
    return (_ANSWER.pack(id, length, error) + body).ljust(length, b"\0")


def number(data: bytes, at: int, kind: str = "I") -> int:
    """Return the number at offset *at*; *kind* is its `struct` format."""
    try:
        found: int = _ONE[kind].unpack_from(data, at)[0]
    except struct.error as error:
        raise Invalid(str(error)) from None
    return found


def read_name(data: bytes, at: int) -> bytes:
    """Return the group name at offset *at*."""
    length = number(data, at)
    if length > NAME_MAX or len(data) < at + _NAME.size:
        raise Invalid("a group's name is too long")
    return data[at + 8 : at + 8 + length]


def pack_name(name: bytes) -> bytes:
    """Return the group name *name* in the format of messages."""
    return _NAME.pack(len(name), name)


def read_key(data: bytes, at: int) -> str:
    """Return the configuration key at offset *at*."""
    length = number(data, at, "H")
    if length > KEY_MAX or len(data) < at + _KEY.size:
        raise Invalid("a key is too long")
    return data[at + 8 : at + 8 + length].decode("utf-8", "replace")


def pack_key(key: str) -> bytes:
    """Return *key* in the format of messages."""
    text = key.encode()
    return _KEY.pack(len(text), text)


def pack_ring(node: int, seq: int) -> bytes:
    """Return a ring id: the node that formed the view, and the view's number."""
    return struct.pack("<I4xQ", node, seq)


def pack_numbers(values: Iterable[int]) -> bytes:
    """Return *values* as unsigned 32-bit numbers, one directly after another."""
    listed = tuple(values)
    return struct.pack(f"<{len(listed)}I", *listed)


def spaced(*values: int) -> bytes:
    """Return *values* as unsigned 32-bit numbers, each in eight bytes."""
    return b"".join(struct.pack("<I4x", value) for value in values)
