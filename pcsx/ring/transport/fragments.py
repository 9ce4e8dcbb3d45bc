"""Fragmentation and reassembly of large messages, and packing of small ones into shared packets.

If a fragment is lost, the whole message is lost, and the layer above retransmits it if necessary.
Incomplete messages are limited in total size and in age.
"""

import struct
from collections.abc import Iterable, Iterator
from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.transport.packets import OVERHEAD

MESSAGE_MAX: Final = 1 << 20
"""Largest message in bytes."""
MAX_REASSEMBLY_BYTES: Final = 4 * MESSAGE_MAX
"""Maximum total size of one peer's incomplete messages, in bytes."""
REASSEMBLY_TIMEOUT_MS: Final = 5000

_LENGTH: Final = struct.Struct(">H")
_FRAGMENT_HEADER: Final = struct.Struct(">IHH")
FRAGMENT_HEADER_SIZE: Final = _FRAGMENT_HEADER.size
"""Size of a fragment's header in bytes."""


def max_message_size(packet_size: int) -> int:
    """Return the size of the largest message that fits into one packet of this size."""
    return packet_size - OVERHEAD - _LENGTH.size


def pack_messages(messages: Iterable[bytes], packet_size: int) -> Iterator[bytes]:
    """Pack *messages*, in order, into as few WHOLE packets as possible, and yield their contents.

    No message may be longer than `max_message_size(packet_size)`.
    """
    chunks: list[bytes] = []
    space_left = limit = packet_size - OVERHEAD
    for message in messages:
        size = _LENGTH.size + len(message)
        if size > space_left and chunks:
            yield b"".join(chunks)
            chunks = []
            space_left = limit
        chunks += (_LENGTH.pack(len(message)), message)
        space_left -= size
    if chunks:
        yield b"".join(chunks)


def unpack_messages(plain: bytes) -> list[bytes] | None:
    """Return the messages in a WHOLE packet, or None if it is invalid."""
    messages = []
    offset = 0
    end = len(plain)
    while offset < end:
        if end - offset < _LENGTH.size:
            return None
        size = _LENGTH.unpack_from(plain, offset)[0]
        offset += _LENGTH.size
        if size > end - offset:
            return None
        messages.append(plain[offset : offset + size])
        offset += size
    return messages


def split_message(message: bytes, number: int, packet_size: int) -> list[bytes]:
    """Return the contents of the PART packets for *message*, whose id is *number*.

    All fragments except the last have the same size.
    """
    assert 0 < len(message) <= MESSAGE_MAX
    size = packet_size - OVERHEAD - _FRAGMENT_HEADER.size
    starts = range(0, len(message), size)
    return [
        _FRAGMENT_HEADER.pack(number & 0xFFFFFFFF, index, len(starts)) + message[at : at + size]
        for index, at in enumerate(starts)
    ]


@dataclass(slots=True)
class _PartialMessage:
    count: int
    since_ms: int
    size: int = 0
    parts: dict[int, bytes] = field(default_factory=dict)


class Reassembly:
    """The incomplete messages of one peer."""

    __slots__ = ("_messages", "_size", "lost")

    def __init__(self) -> None:
        self._messages: dict[int, _PartialMessage] = {}
        self._size = 0
        self.lost = 0
        """Number of messages dropped because a fragment was missing."""

    def __bool__(self) -> bool:
        return bool(self._messages)

    @property
    def size(self) -> int:
        """Return the size of the incomplete messages in bytes."""
        return self._size

    def take(self, plain: bytes, now_ms: int) -> bytes | None:
        """Return the message that the fragment *plain* completes, or None."""
        if len(plain) <= _FRAGMENT_HEADER.size:
            return None
        message_id, index, count = _FRAGMENT_HEADER.unpack_from(plain)
        if index >= count:
            return None

        message = self._messages.get(message_id)
        if message is None or message.count != count:
            if message is not None:
                self._discard(message_id)
            message = self._messages[message_id] = _PartialMessage(count, now_ms)
        if index in message.parts:
            return None

        part = plain[_FRAGMENT_HEADER.size :]
        message.parts[index] = part
        message.size += len(part)
        self._size += len(part)
        if message.size > MESSAGE_MAX:
            self._discard(message_id)
            return None

        if len(message.parts) == count:
            del self._messages[message_id]
            self._size -= message.size
            return b"".join(message.parts[index] for index in range(count))

        while self._size > MAX_REASSEMBLY_BYTES:
            self._discard(next(iter(self._messages)))
        return None

    def expire(self, now_ms: int) -> None:
        """Drop the incomplete messages that have timed out."""
        while self._messages:
            message_id, message = next(iter(self._messages.items()))
            if now_ms - message.since_ms < REASSEMBLY_TIMEOUT_MS:
                return
            self._discard(message_id)

    def _discard(self, message_id: int) -> None:
        self._size -= self._messages.pop(message_id).size
        self.lost += 1
