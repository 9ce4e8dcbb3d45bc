"""The server side of Corosync's libcpg (closed process groups).

Local programs join groups, multicast messages to them, and are notified of membership changes.
`processes.py` keeps the groups consistent across nodes; this module translates to and from the
messages of Corosync's `ipc_cpg.h`. A *route* caches the receivers of one sender's messages, so that
later ones are delivered without being decoded.
"""

import struct
from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum
from typing import Final

from pcsx.common.lean import dataclass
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
from pcsx.corosync.service import CorosyncService, SendEvent, SendResponse, ServiceEffect
from pcsx.corosync.wire import (
    REQUEST_HEADER_SIZE,
    CsError,
    pack_aligned,
    pack_name,
    pack_numbers,
    pack_response,
    pack_ring,
    read_name,
    read_number,
)

DELIVER_INITIAL_RING_ID: Final = 1
"""The flag with which a joining process asks for the current ring id."""
UNSPLIT_SIZE_MAX: Final = 900 << 10
"""Longest message in one event, in bytes; longer ones are sent in fragments."""
_FRAGMENT_SIZE: Final = 512 << 10
_MEMBERSHIP_RESPONSE_SIZE: Final = 9248
_ITERATION_RESPONSE_SIZE: Final = 168
_RING_EVENT_SIZE: Final = 48

# The offsets of fields in requests.
_AFTER_GROUP_NAME: Final = 152
_PAYLOAD_LENGTH_AT = 32
_PAYLOAD_AT = 40
_FRAGMENT_LENGTH_AT = 40
_FRAGMENT_TYPE_AT = 48
_FRAGMENT_AT = 56

# the types of fragment
_FIRST = 1
_CONTINUED = 2
_LAST = 3
_ITERATE_NAMES = 1
_ITERATE_ONE_GROUP = 2
_ITERATE_ALL = 3

# Plain integers for the hot path, where access to enum members is too slow.
_OK: Final = int(CsError.OK)
_DELIVER_CALLBACK: Final = 5
_MCAST_PREFIX: Final = struct.pack("<i", 2)
"""The first bytes of a multicast request."""
_DELIVER: Final = struct.Struct("<i4xi4xi4xI4x128sI4xI4xI4x")
"""The header of a delivered message: id, size, error, group name, payload length, node and pid."""
_DELIVER_SIZE: Final = _DELIVER.size
_pack_deliver = _DELIVER.pack


class _Request(IntEnum):
    """Corosync's `req_cpg_types`, except for the multicast (`_MCAST_PREFIX`)."""

    JOIN = 0
    LEAVE = 1
    MEMBERSHIP = 3
    LOCAL_GET = 4
    ITERATION_INITIALIZE = 5
    ITERATION_NEXT = 6
    ITERATION_FINALIZE = 7
    FINALIZE = 8
    PARTIAL_MCAST = 12


class _Response(IntEnum):
    """Corosync's `res_cpg_types`, except for `_DELIVER_CALLBACK`."""

    JOIN = 0
    LEAVE = 1
    MEMBERSHIP = 3
    CONFCHG_CALLBACK = 4
    LOCAL_GET = 7
    ITERATION_INITIALIZE = 9
    ITERATION_NEXT = 10
    ITERATION_FINALIZE = 11
    FINALIZE = 12
    TOTEM_CONFCHG_CALLBACK = 13
    PARTIAL_DELIVER_CALLBACK = 17
    PARTIAL_SEND = 18


@dataclass(slots=True)
class _Connection:
    pid: int
    group: bytes | None = None
    joined: bool = False
    leaving: bool = False
    fragments: bytearray | None = None
    iterators: dict[int, list[tuple[bytes, Member]]] | None = None


type _Route = tuple[int, bytes, int, int, tuple[int, ...]]
"""A message's payload offset, group, node and pid, and the connections that receive it."""


class CpgService(CorosyncService):
    """Handles the requests of libcpg's clients, and builds the events for each of them."""

    def __init__(self, groups: ProcessGroups) -> None:
        self.groups = groups
        self._connections: dict[int, _Connection] = {}
        self._last_handle = 0
        self.is_used = False
        """Whether a program of this node is in a group, or is joining or leaving one."""
        self._routes: dict[bytes, _Route] = {}
        """Cached routes, keyed by the bytes that precede a message's payload."""
        self._header_sizes: set[int] = set()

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
        if message.startswith(_MCAST_PREFIX):  # the most frequent request; it has no response
            if client.group is None or client.leaving:
                return []
            payload = message[_PAYLOAD_AT : _PAYLOAD_AT + read_number(message, _PAYLOAD_LENGTH_AT)]
            return self.groups.send(client.group, client.pid, payload)
        effects = self._handle_request(client, connection, read_number(message, 0, "i"), message)
        self._connections_changed()
        return effects

    def _connections_changed(self) -> None:
        self.is_used = any(client.group is not None for client in self._connections.values())
        self.forget_routes()

    def _handle_request(
        self, client: _Connection, connection: int, id: int, message: bytes
    ) -> list[ServiceEffect]:
        def reply(
            response_id: int, error: int = CsError.OK, body: bytes = b"", size: int = 0
        ) -> SendResponse:
            return SendResponse(connection, pack_response(response_id, error, body, size=size))

        match id:
            case _Request.JOIN:
                error, effects = self._join(client, connection, message)
                return [reply(_Response.JOIN, error), *effects]
            case _Request.LEAVE:
                if client.group is None or client.leaving:
                    return [reply(_Response.LEAVE, CsError.UNKNOWN)]
                if not client.joined:
                    return [reply(_Response.LEAVE, CsError.BUSY)]
                client.leaving = True
                return [
                    reply(_Response.LEAVE),
                    *self.groups.leave(client.group, client.pid, died=False),
                ]
            case _Request.MEMBERSHIP:
                members = sorted(
                    self.groups.groups.get(read_name(message, REQUEST_HEADER_SIZE), ())
                )
                body = pack_aligned(len(members)) + _pack_members(members)
                return [reply(_Response.MEMBERSHIP, body=body, size=_MEMBERSHIP_RESPONSE_SIZE)]
            case _Request.LOCAL_GET:
                return [reply(_Response.LOCAL_GET, body=pack_aligned(self.groups.me))]
            case _Request.ITERATION_INITIALIZE:
                return [
                    reply(
                        _Response.ITERATION_INITIALIZE,
                        body=struct.pack("<Q", self._start_iteration(client, message)),
                    )
                ]
            case _Request.ITERATION_NEXT:
                rows = (client.iterators or {}).get(read_number(message, REQUEST_HEADER_SIZE, "Q"))
                if rows is None:
                    return [
                        reply(
                            _Response.ITERATION_NEXT,
                            CsError.BAD_HANDLE,
                            size=_ITERATION_RESPONSE_SIZE,
                        )
                    ]
                if not rows:
                    return [
                        reply(
                            _Response.ITERATION_NEXT, CsError.NO_MORE, size=_ITERATION_RESPONSE_SIZE
                        )
                    ]
                name, (node, pid) = rows.pop(0)
                return [
                    reply(
                        _Response.ITERATION_NEXT,
                        body=pack_name(name) + struct.pack("<II", node, pid),
                        size=_ITERATION_RESPONSE_SIZE,
                    )
                ]
            case _Request.ITERATION_FINALIZE:
                rows = (client.iterators or {}).pop(
                    read_number(message, REQUEST_HEADER_SIZE, "Q"), None
                )
                return [
                    reply(
                        _Response.ITERATION_FINALIZE,
                        CsError.OK if rows is not None else CsError.BAD_HANDLE,
                    )
                ]
            case _Request.FINALIZE:
                return [
                    *self.closed(connection),
                    *self.opened(connection, client.pid),
                    reply(_Response.FINALIZE),
                ]
            case _Request.PARTIAL_MCAST:
                return self._receive_fragment(client, reply, message)
        return [reply(id, CsError.UNSUPPORTED)]

    def _join(
        self, client: _Connection, connection: int, message: bytes
    ) -> tuple[int, list[ServiceEffect]]:
        group = read_name(message, REQUEST_HEADER_SIZE)
        pid = read_number(message, _AFTER_GROUP_NAME)
        flags = read_number(message, _AFTER_GROUP_NAME + 8)

        same_process = [
            other
            for other in self._connections.values()
            if other.group == group and other.pid == pid
        ]
        if client.leaving:
            return CsError.BUSY, []
        if client.group is not None or any(not other.leaving for other in same_process):
            return CsError.EXISTS, []
        if same_process:
            return CsError.TRY_AGAIN, []

        client.group = group
        client.pid = pid
        effects: list[ServiceEffect] = [*self.groups.join(group, pid)]
        if flags & DELIVER_INITIAL_RING_ID and self.groups.active is not None:
            effects.append(SendEvent(connection, _pack_ring_event(self.groups.active)))
        return CsError.OK, effects

    def _receive_fragment(
        self, client: _Connection, reply: object, message: bytes
    ) -> list[ServiceEffect]:
        assert callable(reply)
        length = read_number(message, _FRAGMENT_LENGTH_AT)
        fragment_type = read_number(message, _FRAGMENT_TYPE_AT)
        if client.group is None or client.leaving:
            return [reply(_Response.PARTIAL_SEND, CsError.UNKNOWN)]
        if fragment_type == _FIRST or client.fragments is None:
            client.fragments = bytearray()
        client.fragments += message[_FRAGMENT_AT : _FRAGMENT_AT + length]
        if fragment_type != _LAST:
            return [reply(_Response.PARTIAL_SEND)]
        payload = bytes(client.fragments)
        client.fragments = None
        return [reply(_Response.PARTIAL_SEND), *self.groups.send(client.group, client.pid, payload)]

    def _start_iteration(self, client: _Connection, message: bytes) -> int:
        iteration_type = read_number(message, _AFTER_GROUP_NAME)
        wanted = (
            read_name(message, REQUEST_HEADER_SIZE) if iteration_type == _ITERATE_ONE_GROUP else b""
        )
        rows: list[tuple[bytes, Member]] = []
        for group, members in sorted(self.groups.groups.items()):
            if iteration_type == _ITERATE_NAMES:
                rows.append((group, (0, 0)))
            elif iteration_type == _ITERATE_ALL or group == wanted:
                rows += [(group, member) for member in sorted(members)]
        self._last_handle += 1
        client.iterators = {**(client.iterators or {}), self._last_handle: rows}
        return self._last_handle

    # --- events of the groups ---------------------------------------------------------------------

    def events_of(self, effect: ProcessEffect) -> list[ServiceEffect]:
        """Return the events that *effect* causes for the programs of this node."""
        match effect:
            case MembersChanged(group, members, joined, left, reason):
                event = _pack_change(group, members, joined, left, reason)
                return self._notify_members(effect, event)
            case Activated(configuration):
                event = _pack_ring_event(configuration)
                return [SendEvent(id, event) for id in self._connections]
        return []

    def deliver(self, message: Delivered, send: Callable[[int, bytes], None]) -> None:
        """Deliver *message* to the local members, calling *send* for each of their events."""
        if receivers := self._receivers(message.group):
            events = _pack_deliveries(message.group, message.sender, message.payload)
            for id in receivers:
                for event in events:
                    send(id, event)

    def _receivers(self, group: bytes) -> tuple[int, ...]:
        clients = self._connections.items()
        return tuple(id for id, client in clients if client.group == group and client.joined)

    def learn_route(self, body: bytes, message: Delivered) -> None:
        """Cache the route of *message*, which was decoded from the daemon's *body*.

        The payload ends the body. The bytes before it determine sender, configuration and group.
        """
        size = len(body) - len(message.payload)
        route = (size, message.group, *message.sender, self._receivers(message.group))
        self._routes[body[:size]] = route
        self._header_sizes.add(size)

    def forget_routes(self) -> None:
        """Clear the route cache, because the groups may have changed."""
        self._routes.clear()
        self._header_sizes.clear()

    def deliver_routed(self, body: bytes, send: Callable[[int, bytes], None]) -> int | None:
        """Deliver the daemon's *body* if its route is cached; return the sending node, or None."""
        for size in self._header_sizes:
            if (route := self._routes.get(body[:size])) is not None:
                break
        else:
            return None
        start, group, node, pid, receivers = route
        size = len(body) - start
        header = _pack_deliver(
            _DELIVER_CALLBACK, _DELIVER_SIZE + size, _OK, len(group), group, size, node, pid
        )
        for id in receivers:
            send(id, header + body[start:])
        return node

    def _notify_members(self, change: MembersChanged, event: bytes) -> list[ServiceEffect]:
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
                client.group = None
                client.joined = False
                client.leaving = False
        self._connections_changed()
        return effects


def _pack_members(members: Iterable[Member], reason: int = 0) -> bytes:
    return b"".join(pack_aligned(node, pid, reason) for node, pid in members)


def _pack_change(
    group: bytes,
    members: Sequence[Member],
    joined: Sequence[Member],
    left: Sequence[Member],
    reason: ProcessChange,
) -> bytes:
    counts = pack_aligned(len(members), len(joined), len(left))
    lists = _pack_members(members) + _pack_members(left, reason) + _pack_members(joined, reason)
    return pack_response(_Response.CONFCHG_CALLBACK, body=pack_name(group) + counts + lists)


def _pack_deliveries(group: bytes, sender: Member, payload: bytes) -> list[bytes]:
    size = len(payload)
    if size <= UNSPLIT_SIZE_MAX:
        length = _DELIVER.size + size
        header = _DELIVER.pack(
            _DELIVER_CALLBACK, length, _OK, len(group), group, size, sender[0], sender[1]
        )
        return [header + payload]

    name = pack_name(group)
    events = []
    for offset in range(0, len(payload), _FRAGMENT_SIZE):
        fragment = payload[offset : offset + _FRAGMENT_SIZE]
        if offset == 0:
            fragment_type = _FIRST
        elif offset + _FRAGMENT_SIZE >= len(payload):
            fragment_type = _LAST
        else:
            fragment_type = _CONTINUED

        header = pack_aligned(len(payload), len(fragment), *sender, fragment_type)
        events.append(
            pack_response(_Response.PARTIAL_DELIVER_CALLBACK, body=name + header + fragment)
        )
    return events


def _pack_ring_event(configuration: Configuration) -> bytes:
    ring = pack_ring(configuration.coordinator, configuration.epoch)
    nodes = configuration.nodes
    body = ring + pack_numbers((len(nodes), *nodes))
    return pack_response(
        _Response.TOTEM_CONFCHG_CALLBACK, body=body, size=_RING_EVENT_SIZE + 4 * len(nodes)
    )
