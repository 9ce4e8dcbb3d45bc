"""A fast, fixed-width encoding of the `Data` and `Ordered` messages.

It is used for AGREED messages on the direct path, which runs from brain to brain and bypasses the
heart process. The general codec is slower, but it is the format that every release can read, so a
message that has to go through the heart after all is converted (`messages.for_heart`).

Layout: a header with the kind and the view id, the sequence numbers, then the length-prefixed
payloads.
"""

import struct
from collections.abc import Iterable
from typing import Final

from pcsx.ring.codec import Malformed
from pcsx.ring.port import ViewId

UnorderedMessage = tuple[bool, bytes]
"""Whether the message is SAFE, and its payload."""
OrderedMessage = tuple[int, int, bool, bytes]
"""The sender, the sender's number of the message, whether it is SAFE, and its payload."""

DATA: Final = b"\x80"
ORDERED: Final = b"\x81"
"""The first byte of each kind. Messages of the general codec start with their version instead."""

_HEAD: Final = struct.Struct(">cQQ")
_FIRST: Final = struct.Struct(">Q")
_FIRST_AND_STABLE: Final = struct.Struct(">QQ")
_OFFER: Final = struct.Struct(">I")
_ITEM: Final = struct.Struct(">QQI")
_NUMBERS_OFFSET: Final = _HEAD.size
_OFFERS_OFFSET: Final = _HEAD.size + _FIRST.size
_ITEMS_OFFSET: Final = _HEAD.size + _FIRST_AND_STABLE.size
_OFFER_SIZE: Final = _OFFER.size
_ITEM_SIZE: Final = _ITEM.size
# Bound once, to save an attribute lookup per call.
_pack_offer = _OFFER.pack
_read_offer = _OFFER.unpack_from
_pack_item = _ITEM.pack
_read_item = _ITEM.unpack_from


def head_of(kind: bytes, view: ViewId) -> bytes:
    """Return the header shared by all messages of this *kind* in *view*."""
    return _HEAD.pack(kind, view.epoch, view.coordinator)


def view_of(data: bytes) -> ViewId:
    """Return the view id of *data*, which `read_data` or `read_ordered` has already validated."""
    _, epoch, coordinator = _HEAD.unpack_from(data)
    return ViewId(epoch, coordinator)


def pack_data(head: bytes, first: int, offers: Iterable[UnorderedMessage]) -> bytes:
    """Encode a `Data` message. The sender numbers *offers* consecutively, starting at *first*."""
    parts = [head, _FIRST.pack(first)]
    for _, payload in offers:
        parts += (_pack_offer(len(payload)), payload)
    return b"".join(parts)


def read_data(data: bytes) -> tuple[int, list[UnorderedMessage]]:
    """Return the first number and the offers in *data*, or raise `Malformed`."""
    offers = []
    offset = _OFFERS_OFFSET
    size = len(data)
    try:
        (first,) = _FIRST.unpack_from(data, _NUMBERS_OFFSET)
        while offset < size:
            start = offset + _OFFER_SIZE
            offset = start + _read_offer(data, offset)[0]
            offers.append((False, data[start:offset]))
    except struct.error:
        raise Malformed("truncated message") from None
    if offset != size:
        raise Malformed("truncated message")
    return first, offers


def pack_ordered(head: bytes, first: int, stable: int, items: Iterable[OrderedMessage]) -> bytes:
    """Return the message with *items*, which have the sequence numbers from *first* on."""
    parts = [head, _FIRST_AND_STABLE.pack(first, stable)]
    for sender, number, _, payload in items:
        parts += (_pack_item(sender, number, len(payload)), payload)
    return b"".join(parts)


def read_ordered(data: bytes) -> tuple[int, int, list[OrderedMessage]]:
    """Return the first and the stable sequence number and the items, or raise `Malformed`."""
    items = []
    offset = _ITEMS_OFFSET
    size = len(data)
    try:
        first, stable = _FIRST_AND_STABLE.unpack_from(data, _NUMBERS_OFFSET)
        while offset < size:
            sender, number, length = _read_item(data, offset)
            start = offset + _ITEM_SIZE
            offset = start + length
            items.append((sender, number, False, data[start:offset]))
    except struct.error:
        raise Malformed("truncated message") from None
    if offset != size:
        raise Malformed("truncated message")
    return first, stable, items
