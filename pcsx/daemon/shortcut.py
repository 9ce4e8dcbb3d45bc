"""The short way of groups' messages through a node on which nothing else happens.

Such a message concerns only the total order and the members of its group. A `Shortcut` passes it
between the two, and remembers what it has looked up on the way. That stays true because the node
drops the shortcut at the first event that it does not take.
"""

from __future__ import annotations

from typing import Final

from pcsx.daemon import events
from pcsx.daemon.cluster.member import Member
from pcsx.daemon.cluster.packing import PACK_FROM
from pcsx.daemon.effects import Effect, PackedReply, Reply
from pcsx.daemon.requests.dispatch import answerer_of, require_right_to_send
from pcsx.errors import NotAuthorised
from pcsx.group_wire import Placed, pack_reply
from pcsx.protocol import HEADER, GroupSend
from pcsx.ring.codec import Malformed
from pcsx.ring.messages import MESSAGES, Ack, Data, Ordered
from pcsx.ring.port import Deliver
from pcsx.ring.services.service_messages import SENT_HEAD, SENT_MARK
from pcsx.ring.transport.frames import Boot, PeerMessage
from pcsx.ring.view.total_order import TotalOrder
from pcsx.values import Tick, earlier

_OF_THE_ORDER: Final = tuple(MESSAGES.head(kind) for kind in (Ordered, Data, Ack))
_NAME_AT: Final = SENT_HEAD.size


class Shortcut:
    """Takes the events of *member* that concern only messages of groups.

    *order* holds no message that is still to be delivered.
    """

    def __init__(self, member: Member, order: TotalOrder) -> None:
        self._member, self._order = member, order
        self._me, self._view = member.me, order.view.id
        self._views, self._out = member.machine.views, member.machine.out
        self._groups, self._place = member.services.groups, member.services.place
        self._others_ms = member.other_deadline_ms
        self._boots: dict[int, Boot] = {}
        """The boots that were found in the view, by node."""
        self._senders: dict[tuple[int, str], bytes] = {}
        """The clients and groups that may be sent to, with the group's encoded name."""
        self._readers: dict[tuple[int, int, bytes], list[tuple[int, bytes]]] = {}
        """By a sender's node, key and group: the clients here, and how their message begins."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the node needs a `Tick`."""
        return earlier(self._order.deadline_ms, self._others_ms)

    def step(self, event: events.Event, now_ms: int, more: bool) -> list[Effect] | None:
        """Return the effects of *event*, as `Brain.step`; None if it must go the long way."""
        self._out.batching = more
        if type(event) is events.HeartSays:
            if type(event.frame) is not PeerMessage or not self._hear(event.frame, now_ms):
                return None
        elif type(event) is events.Requested:
            if type(event.request) is not GroupSend or not self._send(event, now_ms):
                return None
        elif type(event) is not Tick or not self._tick(now_ms):
            return None
        effects: list[Effect] = []
        for effect in self._out.take():
            if type(effect) is not Deliver:
                effects.append(effect)  # type: ignore[arg-type]
                continue
            data, sender = effect.payload, effect.sender
            _, key, ticket, length = SENT_HEAD.unpack_from(data)
            end = _NAME_AT + length
            readers = self._readers.get((sender, key, data[_NAME_AT:end]))
            if readers is None:
                readers = self._find_readers(sender, key, data[_NAME_AT:end])
            for client, head in readers:
                size = HEADER.pack(len(head) + len(data) - end)
                effects.append(PackedReply(client, size + head + data[end:]))
            if sender == self._me and (answer := self._place.delivered(sender, ticket)):
                effects += answer(Placed(self._place.epoch, effect.gseq), True)
        return effects

    def _hear(self, frame: PeerMessage, now_ms: int) -> bool:
        """Give *frame* to the total order, unless it has anything but plain messages of groups."""
        node = frame.node
        if not frame.payload.startswith(_OF_THE_ORDER):
            return False
        if self._boots.get(node) is not frame.boot:
            if self._views.members.get(node) != frame.boot:
                return False
            self._boots[node] = frame.boot
        try:
            message = MESSAGES.decode(frame.payload)
        except Malformed:
            return False
        assert isinstance(message, (Ordered, Data, Ack))
        view = message.view
        if view.epoch != self._view.epoch or view.coordinator != self._view.coordinator:
            return False
        if isinstance(message, Ack):
            self._order.on_ack(node, message, now_ms)
            return True
        for each in message.items if isinstance(message, Ordered) else message.offers:
            data = each.payload
            is_whole = len(data) >= _NAME_AT and len(data) >= _NAME_AT + data[_NAME_AT - 1]
            if each.safe or not is_whole or data[:1] != SENT_MARK:
                return False
        if isinstance(message, Ordered):
            self._order.on_ordered(message, now_ms)
        else:
            self._order.on_data(node, message, now_ms)
        return True

    def _send(self, event: events.Requested, now_ms: int) -> bool:
        """Give a client's message to the total order, unless it is safe, large or to be refused."""
        request, client = event.request, event.client
        assert isinstance(request, GroupSend)
        group = self._senders.get((client, request.group))
        if group is None:
            if not self._may_send(event, request.group):
                return False
            group = self._senders[client, request.group] = request.group.encode()
        is_large = _NAME_AT + len(group) + len(request.message) >= PACK_FROM
        if request.safe or is_large or self._place.is_full:
            return False
        ticket = self._place.wait(answerer_of(event))
        head = SENT_HEAD.pack(SENT_MARK, client, ticket, len(group))
        self._views.multicast(head + group + request.message, safe=False, now_ms=now_ms)
        return True

    def _tick(self, now_ms: int) -> bool:
        """Handle the timers of the total order, unless another part needs the time too."""
        if self._order.has_paused or (self._others_ms is not None and self._others_ms <= now_ms):
            return False
        self._out.batching = False
        self._order.tick(now_ms)
        return True

    def _may_send(self, event: events.Requested, group: str) -> bool:
        try:
            require_right_to_send(self._member, event.caller)
        except NotAuthorised:
            return False
        return self._groups.has_joined(event.client, group)

    def _find_readers(self, sender: int, key: int, name: bytes) -> list[tuple[int, bytes]]:
        """Return the replies that the long way makes of an empty message without a ticket."""
        empty = SENT_HEAD.pack(SENT_MARK, key, 0, len(name)) + name
        found = self._readers[sender, key, name] = [
            (effect.client, pack_reply(effect.id, effect.reply)[HEADER.size :])
            for effect in self._member.services.receive(sender, empty, 0)
            if isinstance(effect, Reply)
        ]
        return found
