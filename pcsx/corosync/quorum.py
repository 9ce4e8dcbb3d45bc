"""The server side of Corosync's libquorum and libvotequorum: quorum state, members and votes.

Message ids and layouts are those of Corosync's `ipc_quorum.h` and `ipc_votequorum.h`. A *tracker*
is a connection that has subscribed to notifications.
"""

import struct
from enum import IntEnum
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.corosync.facts import ClusterFacts
from pcsx.corosync.service import (
    CallDaemon,
    CorosyncService,
    SendEvent,
    SendResponse,
    ServiceEffect,
)
from pcsx.corosync.wire import (
    REQUEST_HEADER_SIZE,
    CsError,
    pack_aligned,
    pack_numbers,
    pack_response,
    pack_ring,
    read_number,
)

_TRACK_CURRENT: Final = 1
_TRACK_CHANGES: Final = 2
_TRACK_CHANGES_ONLY: Final = 4
_TRACK_ANY_CHANGES: Final = _TRACK_CHANGES | _TRACK_CHANGES_ONLY
"""The tracking flags that subscribe to later changes."""

_NODESTATE_MEMBER: Final = 1
_NODESTATE_DEAD: Final = 2
_INFO_QUORATE: Final = 2
_INFO_FLAGS: Final = {
    "two_node": 1,
    "wait_for_all": 4,
    "last_man_standing": 8,
    "auto_tie_breaker": 16,
    "allow_downscale": 32,
}
_QDEVICE_REGISTERED = 64
_QDEVICE_ALIVE = 128
_QDEVICE_CAST_VOTE = 256
_INFO_WITNESS: Final = _QDEVICE_REGISTERED | _QDEVICE_ALIVE | _QDEVICE_CAST_VOTE
_QUORUM_SET: Final = 1
"""The quorum type which means that a quorum provider is configured."""
_MODEL_V1: Final = 1

# The offsets of fields in requests of libvotequorum.
_SETVOTES_NODE_AT: Final = 20
_TRACKSTART_FLAGS_AT: Final = 24

# The sizes of the C structs. Each node id in a notification adds 4 bytes.
_INFO_SIZE: Final = 320
_GETTYPE_SIZE: Final = 32
_NOTIFICATION_SIZE: Final = 48
_V1_QUORUM_SIZE: Final = 56
_V1_NODELIST_SIZE: Final = 64


class _Request(IntEnum):
    """Corosync's `req_quorum_types`."""

    GETQUORATE = 0
    TRACKSTART = 1
    TRACKSTOP = 2
    GETTYPE = 3
    MODEL_GETTYPE = 4


class _Response(IntEnum):
    """Corosync's `res_quorum_types`."""

    GETQUORATE = 0
    TRACKSTART = 1
    TRACKSTOP = 2
    NOTIFICATION = 3
    GETTYPE = 4
    MODEL_GETTYPE = 5
    V1_QUORUM_NOTIFICATION = 6
    V1_NODELIST_NOTIFICATION = 7


class _VoteRequest(IntEnum):
    """Corosync's `req_votequorum_types`."""

    GETINFO = 0
    SETEXPECTED = 1
    SETVOTES = 2
    TRACKSTART = 3
    TRACKSTOP = 4


class _VoteResponse(IntEnum):
    """Corosync's `res_votequorum_types`."""

    STATUS = 0
    GETINFO = 1
    QUORUM_NOTIFICATION = 3
    EXPECTEDVOTES_NOTIFICATION = 4
    NODELIST_NOTIFICATION = 5


@dataclass(slots=True)
class _Tracker:
    flags: int
    context: int = 0


class QuorumService(CorosyncService):
    """Handles the requests of libquorum's clients: whether this node's partition has quorum."""

    def __init__(self, me: int) -> None:
        self.facts = ClusterFacts(me)
        self._trackers: dict[int, _Tracker] = {}
        self._api_model_by_connection: dict[int, int] = {}

    def closed(self, connection: int) -> list[ServiceEffect]:
        """Remove a connection."""
        self._trackers.pop(connection, None)
        self._api_model_by_connection.pop(connection, None)
        return []

    def request(self, connection: int, message: bytes) -> list[ServiceEffect]:
        """Handle a request of libquorum."""

        def reply(
            id: int, error: int = CsError.OK, body: bytes = b"", size: int = 0
        ) -> SendResponse:
            return SendResponse(connection, pack_response(id, error, body, size=size))

        match read_number(message, 0, "i"):
            case _Request.GETQUORATE:
                return [reply(_Response.GETQUORATE, body=pack_aligned(self.facts.quorate))]
            case _Request.TRACKSTART:
                flags = read_number(message, REQUEST_HEADER_SIZE)
                if connection in self._trackers:
                    return [reply(_Response.TRACKSTART, CsError.EXISTS)]
                if flags & _TRACK_ANY_CHANGES:
                    self._trackers[connection] = _Tracker(flags)
                events = (
                    []
                    if flags == _TRACK_CHANGES_ONLY
                    else self._build_notifications(connection, (), ())
                )
                return [*events, reply(_Response.TRACKSTART)]
            case _Request.TRACKSTOP:
                self._trackers.pop(connection, None)
                return [reply(_Response.TRACKSTOP)]
            case _Request.GETTYPE:
                return [reply(_Response.GETTYPE, body=pack_aligned(_QUORUM_SET))]
            case _Request.MODEL_GETTYPE:
                model = read_number(message, REQUEST_HEADER_SIZE)
                if model > _MODEL_V1:
                    return [reply(_Response.MODEL_GETTYPE, CsError.INVALID, size=_GETTYPE_SIZE)]
                self._api_model_by_connection[connection] = model
                return [reply(_Response.MODEL_GETTYPE, body=pack_aligned(_QUORUM_SET))]
            case id:
                return [reply(id, CsError.UNSUPPORTED)]

    def changed(
        self, facts: ClusterFacts, joined: tuple[int, ...], left: tuple[int, ...]
    ) -> list[ServiceEffect]:
        """Notify trackers of a new membership or quorum state.

        A node that restarted is in both *joined* and *left*.
        """
        self.facts = facts
        return [
            event
            for connection in self._trackers
            for event in self._build_notifications(connection, joined, left)
        ]

    def _build_notifications(
        self, connection: int, joined: tuple[int, ...], left: tuple[int, ...]
    ) -> list[ServiceEffect]:
        facts = self.facts
        members = self.facts.members
        count = len(members)
        quorate = pack_aligned(facts.quorate)

        if not self._api_model_by_connection.get(connection):
            body = quorate + struct.pack("<Q", facts.epoch) + pack_numbers((count, *members))
            return [
                SendEvent(
                    connection,
                    pack_response(
                        _Response.NOTIFICATION, body=body, size=_NOTIFICATION_SIZE + 4 * count
                    ),
                )
            ]

        ring = pack_ring(facts.coordinator, facts.epoch)
        node_ids = (*members, *joined, *left)
        counts = struct.pack("<I4xI4xI", count, len(joined), len(left))
        nodelist_event = pack_response(
            7,
            body=ring + counts + pack_numbers(node_ids),
            size=_V1_NODELIST_SIZE + 4 * len(node_ids),
        )

        body = quorate + ring + pack_numbers((count, *members))
        quorum_event = pack_response(
            _Response.V1_QUORUM_NOTIFICATION, body=body, size=_V1_QUORUM_SIZE + 4 * count
        )
        return [SendEvent(connection, nodelist_event), SendEvent(connection, quorum_event)]


class VotequorumService(CorosyncService):
    """Handles the requests of libvotequorum's clients. The witness appears as a quorum device."""

    def __init__(self, me: int) -> None:
        self.facts = ClusterFacts(me)
        self._trackers: dict[int, _Tracker] = {}

    def closed(self, connection: int) -> list[ServiceEffect]:
        """Remove a connection."""
        self._trackers.pop(connection, None)
        return []

    def request(self, connection: int, message: bytes) -> list[ServiceEffect]:
        """Handle a request of libvotequorum."""

        def reply(error: int = CsError.OK) -> SendResponse:
            return SendResponse(connection, pack_response(_VoteResponse.STATUS, error))

        match read_number(message, 0, "i"):
            case _VoteRequest.GETINFO:
                return [
                    SendResponse(
                        connection, self._pack_info(read_number(message, REQUEST_HEADER_SIZE))
                    )
                ]
            case _VoteRequest.SETEXPECTED:
                votes = read_number(message, REQUEST_HEADER_SIZE)
                if not 1 <= votes <= sum(node.votes for node in self.facts.nodes):
                    return [reply(CsError.INVALID)]
                return [CallDaemon("expected-votes", votes), reply()]
            case _VoteRequest.SETVOTES:
                node = self.facts.node(read_number(message, _SETVOTES_NODE_AT))
                if node is None:
                    return [reply(CsError.UNKNOWN)]
                return [
                    CallDaemon("votes", read_number(message, REQUEST_HEADER_SIZE), node.name),
                    reply(),
                ]
            case _VoteRequest.TRACKSTART:
                if connection in self._trackers:
                    return [reply(CsError.EXISTS)]
                tracker = _Tracker(
                    read_number(message, _TRACKSTART_FLAGS_AT),
                    read_number(message, REQUEST_HEADER_SIZE, "Q"),
                )
                if tracker.flags & _TRACK_ANY_CHANGES:
                    self._trackers[connection] = tracker
                events = (
                    self._build_notifications(connection, tracker)
                    if tracker.flags & (_TRACK_CURRENT | _TRACK_CHANGES)
                    else []
                )
                return [*events, reply()]
            case _VoteRequest.TRACKSTOP:
                removed = self._trackers.pop(connection, None)
                return [reply(CsError.OK if removed else CsError.UNKNOWN)]
        return [reply(CsError.UNSUPPORTED)]

    def changed(self, facts: ClusterFacts) -> list[ServiceEffect]:
        """Notify trackers of a new membership, quorum state or number of expected votes."""
        has_new_expected_votes = facts.expected != self.facts.expected
        self.facts = facts
        effects: list[ServiceEffect] = []
        for connection, tracker in self._trackers.items():
            effects += self._build_notifications(connection, tracker)
            if has_new_expected_votes:
                body = struct.pack("<QI4x", tracker.context, facts.expected)
                effects.append(
                    SendEvent(
                        connection,
                        pack_response(_VoteResponse.EXPECTEDVOTES_NOTIFICATION, body=body),
                    )
                )
        return effects

    def _pack_info(self, id: int) -> bytes:
        facts = self.facts
        node = self.facts.node(id)
        if node is None:
            return pack_response(_VoteResponse.GETINFO, CsError.UNKNOWN, size=_INFO_SIZE)

        flags = sum(bit for name, bit in _INFO_FLAGS.items() if name in facts.flags)
        flags |= _INFO_QUORATE * facts.quorate | _INFO_WITNESS * facts.witness
        quorum_votes = 1 if "two_node" in facts.flags else facts.needed
        state = _NODESTATE_MEMBER if node.id in facts.members else _NODESTATE_DEAD

        body = pack_numbers(
            (
                node.id,
                state,
                node.votes,
                facts.expected,
                facts.expected,
                facts.votes,
                quorum_votes,
                flags,
            )
        )
        device = pack_numbers((int(facts.witness),)) + (b"pcsx" if facts.witness else b"")
        return pack_response(_VoteResponse.GETINFO, body=body + device, size=_INFO_SIZE)

    def _build_notifications(self, connection: int, tracker: _Tracker) -> list[ServiceEffect]:
        facts = self.facts
        members = self.facts.members
        ring = pack_ring(facts.coordinator, facts.epoch)
        context = struct.pack("<Q", tracker.context)
        nodelist_event = context + ring + pack_aligned(len(members)) + pack_numbers(members)

        node_states = [
            (node.id, _NODESTATE_MEMBER if node.id in members else _NODESTATE_DEAD)
            for node in facts.nodes
        ]
        states = pack_numbers(value for pair in node_states for value in pair)
        quorum_event = (
            pack_aligned(facts.quorate) + context + pack_aligned(len(node_states)) + states
        )

        return [
            SendEvent(
                connection, pack_response(_VoteResponse.NODELIST_NOTIFICATION, body=nodelist_event)
            ),
            SendEvent(
                connection, pack_response(_VoteResponse.QUORUM_NOTIFICATION, body=quorum_event)
            ),
        ]
