"""The totally ordered messages of the group, store and lock services, and their encoding.

In every new view (agreed membership), each member first resends the messages that its previous view
did not order, then sends its complete `ServiceState`, and after that only changes. All members thus
build the same tables without having to request anything.
"""

import struct
from collections.abc import Mapping
from typing import Any, Final

from pcsx.common.lean import dataclass
from pcsx.ring.codec import Codec, Malformed


@dataclass(frozen=True, slots=True, order=True)
class Process:
    """A client process on *node*. *key* is unique until the node's daemon restarts."""

    node: int
    key: int
    pid: int


@dataclass(frozen=True, slots=True)
class Entered:
    """*process* joins *group*."""

    group: str
    process: Process


@dataclass(frozen=True, slots=True)
class Exited:
    """*process* leaves *group*. *died* means that it exited without leaving first."""

    group: str
    process: Process
    died: bool


@dataclass(frozen=True, slots=True)
class Sent:
    """The process with *key* on the sending node sends *payload* to *group*.

    The sending node recognises its message by *ticket*.
    """

    group: str
    key: int
    payload: bytes
    ticket: int


@dataclass(frozen=True, slots=True)
class Written:
    """Set *key* in the store to *value*, of the type *kind*. An empty *kind* deletes the key."""

    key: str
    kind: str
    value: str
    ticket: int


@dataclass(frozen=True, slots=True)
class Asked:
    """*process* requests the lock *name*, and waits for it in the order of these messages."""

    name: str
    process: Process


@dataclass(frozen=True, slots=True)
class Granted:
    """The arbiter grants the lock *name* to *process*, if it is free and still wanted."""

    name: str
    process: Process


@dataclass(frozen=True, slots=True)
class Freed:
    """*process* releases the lock *name*, or stops waiting for it."""

    name: str
    process: Process


@dataclass(frozen=True, slots=True)
class HolderEnded:
    """The arbiter releases the locks of *node*, whose daemon the log records as stopped."""

    node: int


@dataclass(frozen=True, slots=True)
class Holding:
    """A lock of *process*, with the fencing token (*epoch*, *place*), or (0, 0) if waiting."""

    name: str
    process: Process
    epoch: int
    place: int


@dataclass(frozen=True, slots=True)
class ServiceState:
    """The state of the sender's clients in groups, store and locks, and its copy of shared data."""

    quorate: bool
    """Whether the sender had quorum in the view that it comes from."""
    groups: tuple[tuple[str, Process], ...]
    own: tuple[tuple[str, str, str], ...]
    """(key, kind, value) of `view.node.NAME.*`, which only the sender writes."""
    shared: tuple[tuple[str, str, str], ...]
    """(key, kind, value) of `view.shared.*` in the sender's last view."""
    locks: tuple[Holding, ...]
    """Locks that the sender's clients hold or wait for."""
    others: tuple[Holding, ...]
    """Locks held by clients of nodes that are not in this view."""


SENT_MARK: Final = b"\x02"
"""First byte of a `Sent`, which has a faster fixed-width encoding because it is so frequent."""
SENT_HEAD: Final = struct.Struct(">cQQB")
"""The mark, the key of the sending process, its node's ticket, the length of the group's name."""


def is_sent(data: bytes) -> bool:
    """Return whether *data* is an encoded `Sent`."""
    return data.startswith(SENT_MARK)


def group_of(data: bytes) -> str | None:
    """Return the group of an encoded `Sent`, or None for another message."""
    if data[:1] != SENT_MARK:
        return None
    start = SENT_HEAD.size
    length = data[start - 1]  # the last field of the head
    return data[start : start + length].decode()


class ServiceCodec(Codec[Any]):
    """The messages of all services as bytes; *classes* has them by type id, without `Sent`."""

    def __init__(self, classes: Mapping[int, type]) -> None:
        super().__init__(1, classes)

    def encode(self, message: object) -> bytes:
        """Return *message* as bytes."""
        if message.__class__ is Sent:
            assert isinstance(message, Sent)
            group = message.group.encode()
            head = SENT_HEAD.pack(SENT_MARK, message.key, message.ticket, len(group))
            return b"".join((head, group, message.payload))
        return super().encode(message)

    def decode(self, data: bytes) -> Any:
        """Return the message in *data*, or raise `codec.Malformed`."""
        return read_sent(data) if is_sent(data) else super().decode(data)


def read_sent(data: bytes) -> Sent:
    """Return the `Sent` in *data*, or raise `codec.Malformed`."""
    try:
        _, key, ticket, length = SENT_HEAD.unpack_from(data)
        end = SENT_HEAD.size + length
        group = data[SENT_HEAD.size : end].decode()
    except (struct.error, UnicodeDecodeError) as error:
        raise Malformed(f"invalid group message: {error}") from None
    if end > len(data):
        raise Malformed("truncated group name")
    return Sent(group, key, data[end:], ticket)
