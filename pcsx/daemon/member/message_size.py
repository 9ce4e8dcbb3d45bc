"""Keeps messages to all members within the ring's size limit.

A long list of orders or changed attributes is split into several messages, because an oversized
message would crash the sending daemon. A node's status cannot be split, so the total size of its
attributes is limited.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import starmap
from typing import Final

from pcsx.cib.state.transient import Update
from pcsx.daemon.ports.member import require_sendable
from pcsx.daemon.state import messages
from pcsx.daemon.state.messages import AttributesChanged, Orders, ViewMessage
from pcsx.errors import Failed
from pcsx.ring.ring import PAYLOAD_MAX

ATTRIBUTES_MAX: Final = 512 << 10
"""Maximum total size of one node's transient attributes, because its status is one message."""
SMALL_ATTRIBUTE_BYTES: Final = 1024
SMALL_ATTRIBUTES_EXTRA: Final = 256 << 10
"""Extra room for small attributes, so that agents can still set their scores."""
_LENGTH_PREFIX_BYTES: Final = 4


def split_message(message: ViewMessage) -> Iterator[bytes]:
    """Yield *message* as payloads that fit. Raise `Failed` if a single item does not."""
    payload = messages.encode(message)
    if len(payload) > PAYLOAD_MAX:
        if isinstance(message, Orders) and len(message.orders) > 1:
            half = len(message.orders) // 2
            yield from split_message(replace(message, orders=message.orders[:half]))
            yield from split_message(replace(message, orders=message.orders[half:]))
            return
        if isinstance(message, AttributesChanged) and len(message.attributes) > 1:
            half = len(message.attributes) // 2
            yield from split_message(replace(message, attributes=message.attributes[:half]))
            yield from split_message(replace(message, attributes=message.attributes[half:]))
            return
    yield require_sendable(payload)


def check_attributes(node: str, current: Mapping[str, str], updates: Iterable[Update]) -> None:
    """Raise `Failed` if *updates* would make the attributes of *node* exceed their total limit."""
    sizes = {update.name: _size(update.name, update.value or "") for update in updates}
    growth = sum(size - _size(name, current.get(name, "")) for name, size in sizes.items())
    if growth <= 0:
        return
    name = max(sizes, key=sizes.__getitem__)
    limit = ATTRIBUTES_MAX + (SMALL_ATTRIBUTES_EXTRA if sizes[name] < SMALL_ATTRIBUTE_BYTES else 0)
    if growth + sum(starmap(_size, current.items())) > limit:
        text = f"the attributes of {node} would exceed "
        raise Failed(
            f"{text}{limit >> 10} KiB in total, so {name} was not set",
            "Store the text in a file on the node, and set the attribute to the file's path.",
        )


def _size(name: str, value: str) -> int:
    """Return the bytes of an attribute in a message; 0 if it has no value."""
    return len(name.encode()) + len(value.encode()) + _LENGTH_PREFIX_BYTES if value else 0
