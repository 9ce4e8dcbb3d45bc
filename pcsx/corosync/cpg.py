"""libcpg: programs join process groups, send messages to them, and learn about their members."""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from pcsx.corosync.processes import (
    Activated,
    Configuration,
    Delivered,
    Member,
    MembersChanged,
    ProcessChange,
    ProcessEffect,
    ProcessGroups,
)
from pcsx.corosync.service import SendAnswer, SendEvent, ServiceEffect
from pcsx.corosync.wire import (
    CsError,
    answer,
    number,
    pack_name,
    pack_numbers,
    pack_ring,
    read_name,
    spaced,
)
from pcsx.lean import dataclass

SENDS_RING: Final = 1
"""The flag of a joining process that wants to receive ring ids, too."""
WHOLE_MAX: Final = 900 << 10
"""Longest message in one event, in bytes; longer ones are sent in parts."""
_PART: Final = 512 << 10
_MEMBERS_SIZE: Final = 9248
_OK: Final = int(CsError.OK)
_SEND: Final = struct.pack("<i", 2)
"""How a request to send a message begins."""
_DELIVER: Final = struct.Struct("<i4xi4xi4xI4x128sI4xI4xI4x")
"""The event of a message: id, size and error; the group's name; the payload's length, node, pid."""
_DELIVER_SIZE: Final = _DELIVER.size
_pack_deliver = _DELIVER.pack


@dataclass(slots=True)
class _Connection:
    pid: int
    group: bytes | None = None
    joined: bool = False
    leaving: bool = False
    parts: bytearray | None = None
    handles: dict[int, list[tuple[bytes, Member]]] | None = None


_Route = tuple[int, bytes, int, int, tuple[int, ...]]
"""A message's payload offset, group, node and pid, and the connections that get it."""


class CpgService:
    """The connections of libcpg, and the events for each of them."""

    def __init__(self, groups: ProcessGroups) -> None:
        self.groups = groups
        self._connections: dict[int, _Connection] = {}
        self._handle = 0
        self.is_used = False
        """Whether a program of this node is in a group, joins one or leaves one."""
        self._routes: dict[bytes, _Route] = {}
        """By the bytes before a message's payload."""
        self._head_sizes: set[int] = set()

    def opened(self, connection: int, pid: int) -> list[ServiceEffect]:
        """Accept a new connection of the process *pid*."""
        self._connections[connection] = _Connection(pid)
        return []

    def closed(self, connection: int) -> list[ServiceEffect]:
        """Remove the process from its group, as if it had died."""
        client = self._connections.pop(connection, None)
        self._connections_changed()
        if client is None or client.group is None or client.leaving:
            return []
        return [*self.groups.leave(client.group, client.pid, died=True)]

    def request(self, connection: int, message: bytes) -> Sequence[ServiceEffect]:
        """Handle a request of libcpg."""
        client = self._connections[connection]
        if message.startswith(_SEND):  # by far the most frequent one, and it has no answer
            if client.group is None or client.leaving:
                return []
            payload = message[40 : 40 + number(message, 32)]
            return self.groups.send(client.group, client.pid, payload)
        effects = self._answer(client, connection, number(message, 0, "i"), message)
        self._connections_changed()
        return effects

    def _connections_changed(self) -> None:
        self.is_used = any(client.group is not None for client in self._connections.values())
        self.forget_routes()

    def _answer(
        self, client: _Connection, connection: int, id: int, message: bytes
    ) -> list[ServiceEffect]:
        def done(
            number: int, error: int = CsError.OK, body: bytes = b"", size: int = 0
        ) -> SendAnswer:
            return SendAnswer(connection, answer(number, error, body, size=size))

        match id:
            case 0:
                error, effects = self._join(client, connection, message)
                return [done(0, error), *effects]
            case 1:
                if client.group is None or client.leaving:
                    return [done(1, CsError.UNKNOWN)]
                if not client.joined:
                    return [done(1, CsError.BUSY)]
                client.leaving = True
                return [done(1), *self.groups.leave(client.group, client.pid, died=False)]
            case 3:
                members = sorted(self.groups.groups.get(read_name(message, 16), ()))
                body = spaced(len(members)) + _people(members)
                return [done(3, body=body, size=_MEMBERS_SIZE)]
            case 4:
                return [done(7, body=spaced(self.groups.me))]
            case 5:
                return [done(9, body=struct.pack("<Q", self._iterate(client, message)))]
            case 6:
                rows = (client.handles or {}).get(number(message, 16, "Q"))
                if rows is None:
                    return [done(10, CsError.BAD_HANDLE, size=168)]
                if not rows:
                    return [done(10, CsError.NO_MORE, size=168)]
                name, (node, pid) = rows.pop(0)
                return [done(10, body=pack_name(name) + struct.pack("<II", node, pid), size=168)]
            case 7:
                known = (client.handles or {}).pop(number(message, 16, "Q"), None)
                return [done(11, CsError.OK if known is not None else CsError.BAD_HANDLE)]
            case 8:
                return [*self.closed(connection), *self.opened(connection, client.pid), done(12)]
            case 12:
                return self._part(client, done, message)
        return [done(id, CsError.UNSUPPORTED)]

    def _join(
        self, client: _Connection, connection: int, message: bytes
    ) -> tuple[int, list[ServiceEffect]]:
        group, pid, flags = read_name(message, 16), number(message, 152), number(message, 160)
        others = [c for c in self._connections.values() if c.group == group and c.pid == pid]
        if client.leaving:
            return CsError.BUSY, []
        if client.group is not None or any(not other.leaving for other in others):
            return CsError.EXISTS, []
        if others:
            return CsError.TRY_AGAIN, []
        client.group, client.pid = group, pid
        effects: list[ServiceEffect] = [*self.groups.join(group, pid)]
        if flags & SENDS_RING and self.groups.active is not None:
            effects.append(SendEvent(connection, _ring(self.groups.active)))
        return CsError.OK, effects

    def _part(self, client: _Connection, done: object, message: bytes) -> list[ServiceEffect]:
        assert callable(done)
        length, kind = number(message, 40), number(message, 48)
        if client.group is None or client.leaving:
            return [done(18, CsError.UNKNOWN)]
        if kind == 1 or client.parts is None:
            client.parts = bytearray()
        client.parts += message[56 : 56 + length]
        if kind != 3:
            return [done(18)]
        whole, client.parts = bytes(client.parts), None
        return [done(18), *self.groups.send(client.group, client.pid, whole)]

    def _iterate(self, client: _Connection, message: bytes) -> int:
        kind = number(message, 152)
        wanted = read_name(message, 16) if kind == 2 else b""
        rows: list[tuple[bytes, Member]] = []
        for group, members in sorted(self.groups.groups.items()):
            if kind == 1:
                rows.append((group, (0, 0)))
            elif kind == 3 or group == wanted:
                rows += [(group, member) for member in sorted(members)]
        self._handle += 1
        client.handles = {**(client.handles or {}), self._handle: rows}
        return self._handle

    # --- events of the groups ---------------------------------------------------------------------

    def events_of(self, effect: ProcessEffect) -> list[ServiceEffect]:
        """Return the events that *effect* causes for the programs of this node."""
        match effect:
            case MembersChanged(group, members, joined, left, reason):
                event = _changed(group, members, joined, left, reason)
                return self._of_change(effect, event)
            case Activated(configuration):
                event = _ring(configuration)
                return [SendEvent(id, event) for id in self._connections]
        return []

    def deliver(self, message: Delivered, send: Callable[[int, bytes], None]) -> None:
        """Call *send* with each connection and event that bring *message* to a member here."""
        if readers := self._readers(message.group):
            events = _messages(message.group, message.sender, message.payload)
            for id in readers:
                for event in events:
                    send(id, event)

    def _readers(self, group: bytes) -> tuple[int, ...]:
        clients = self._connections.items()
        return tuple(id for id, client in clients if client.group == group and client.joined)

    def learn_route(self, body: bytes, message: Delivered) -> None:
        """Remember that the daemon's *body* came to be *message*, whose payload is its end.

        The bytes before the payload name sender, configuration and group, and their own length.
        """
        size = len(body) - len(message.payload)
        route = (size, message.group, *message.sender, self._readers(message.group))
        self._routes[body[:size]] = route
        self._head_sizes.add(size)

    def forget_routes(self) -> None:
        """Forget all routes, because the groups may have changed."""
        self._routes.clear()
        self._head_sizes.clear()

    def deliver_routed(self, body: bytes, send: Callable[[int, bytes], None]) -> int | None:
        """Deliver the daemon's *body* if it begins like a learned one; return its sender's node."""
        for size in self._head_sizes:
            if (route := self._routes.get(body[:size])) is not None:
                break
        else:
            return None
        start, group, node, pid, readers = route
        size = len(body) - start
        head = _pack_deliver(5, _DELIVER_SIZE + size, _OK, len(group), group, size, node, pid)
        for id in readers:
            send(id, head + body[start:])
        return node

    def _of_change(self, change: MembersChanged, event: bytes) -> list[ServiceEffect]:
        effects: list[ServiceEffect] = []
        for id, client in self._connections.items():
            if client.group != change.group:
                continue
            me = self.groups.me, client.pid
            if me in change.joined:
                client.joined = True
            if client.joined:
                effects.append(SendEvent(id, event))
            if me in change.left:
                client.group, client.joined, client.leaving = None, False, False
        self._connections_changed()
        return effects


def _people(members: Iterable[Member], reason: int = 0) -> bytes:
    return b"".join(spaced(node, pid, reason) for node, pid in members)


def _changed(
    group: bytes,
    members: Sequence[Member],
    joined: Sequence[Member],
    left: Sequence[Member],
    reason: ProcessChange,
) -> bytes:
    counts = spaced(len(members), len(joined), len(left))
    lists = _people(members) + _people(left, reason) + _people(joined, reason)
    return answer(4, body=pack_name(group) + counts + lists)


def _messages(group: bytes, sender: Member, payload: bytes) -> list[bytes]:
    size = len(payload)
    if size <= WHOLE_MAX:
        length = _DELIVER.size + size
        head = _DELIVER.pack(5, length, _OK, len(group), group, size, sender[0], sender[1])
        return [head + payload]
    name, events = pack_name(group), []
    for at in range(0, len(payload), _PART):
        part = payload[at : at + _PART]
        kind = 1 if at == 0 else 3 if at + _PART >= len(payload) else 2
        head = spaced(len(payload), len(part), *sender, kind)
        events.append(answer(17, body=name + head + part))
    return events


def _ring(configuration: Configuration) -> bytes:
    ring = pack_ring(configuration.coordinator, configuration.epoch)
    nodes = configuration.nodes
    body = ring + pack_numbers((len(nodes), *nodes))
    return answer(13, body=body, size=48 + 4 * len(nodes))
