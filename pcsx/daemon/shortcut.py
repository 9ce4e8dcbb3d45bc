"""The short way of groups' messages through a node on which nothing else happens.

Such a message concerns only the total order and the members of its group. A `Shortcut` passes it
between the two as bytes, and remembers what it has looked up on the way. That stays true because
the node closes the shortcut at the first event that it does not take.

`step` is for events and effects. `io/short_turns.py` saves those too: it calls `hear`, `send` and
`tick`, and takes `packets` and `replies` itself.
"""

from __future__ import annotations

import struct
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from pcsx.daemon import events
from pcsx.daemon.effects import Effect, PackedReplies, Reply, TellHeart
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.dispatch import answerer_of, require_right_to_send
from pcsx.daemon.services.interface import Answerer
from pcsx.daemon.state.compression import PACK_FROM
from pcsx.errors import NotAuthorised
from pcsx.group_wire import NO_ANSWER, SEND, SEND_START, Placed, pack_reply, pack_send
from pcsx.protocol import HEADER, GroupSend
from pcsx.ring.codec import Malformed
from pcsx.ring.fixed_format import DATA, ORDERED, OrderedMessage, head_of, read_data, read_ordered
from pcsx.ring.messages import MESSAGES, Ack, Data, Ordered
from pcsx.ring.services.service_messages import SENT_HEAD, SENT_MARK, is_sent
from pcsx.ring.transport.frames import Boot, PeerMessage, Transmit
from pcsx.ring.view.total_order import TotalOrder
from pcsx.values import Tick

_OF_THE_ORDER: Final = tuple(MESSAGES.head(kind) for kind in (Ordered, Data, Ack))
_NAME_AT: Final = SENT_HEAD.size
_GROUP_AT: Final = _NAME_AT - 1
"""Offset of the byte with the length of the group's name."""
_LARGE_FROM: Final = PACK_FROM - SENT_HEAD.size
"""Size of name and message from which the long way compresses them."""
_LENGTH_SIZE: Final = HEADER.size
_SEND_SIZE: Final = SEND_START.size
_pack_length, _read_send = HEADER.pack, SEND_START.unpack_from
_pack_sent, _read_sent = SENT_HEAD.pack, SENT_HEAD.unpack_from


class Shortcut:
    """Takes the events of *member* that concern only messages of groups.

    *order* holds no message that is still to be delivered. Until `close`, this is its outlet.
    """

    def __init__(self, member: Member, order: TotalOrder) -> None:
        self.order = order
        self.packets: list[tuple[Sequence[int], bytes]] = []
        """Messages for the direct path, each after its receivers."""
        self.replies: defaultdict[int, bytearray] = defaultdict(bytearray)
        """By client, in the format of `group_wire.py`."""
        self.other_deadline_ms = member.other_deadline_ms
        """When the node needs a `Tick` for anything but *order*."""
        self._member, self._me = member, member.me
        self._views, self._out = member.ring.views, member.ring.out
        self._place = member.services.place
        self._data_head = head_of(DATA, order.view.id)
        self._ordered_head = head_of(ORDERED, order.view.id)
        self._boots: dict[int, Boot] = {}
        """The boots that were found in the view, by node."""
        self._senders: dict[tuple[int, bytes], Answerer] = {}
        """The clients and groups that may be sent to, with the answerer for `NO_ANSWER`."""
        self._silent: set[Answerer | None] = {None}
        """Those answerers again. They say nothing at a delivery."""
        self._readers: dict[tuple[int, bytes, int, bytes], list[tuple[int, bytes]]] = {}
        """By node, mark, key and group of a message: the clients here, and their replies' head."""
        self._effects: list[Effect] = []
        self._usual_outlet, order.outlet = order.outlet, self

    def close(self) -> None:
        """Give the order its usual outlet again."""
        self.order.outlet = self._usual_outlet

    def step(self, event: events.Event, now_ms: int, more: bool) -> list[Effect] | None:
        """Return the effects of *event*, as `Brain.step`; None if it must go the long way."""
        match event:
            case events.HeartSays(PeerMessage() as message):
                is_taken = self.hear(message, now_ms, more)
            case events.Requested(client, id, GroupSend() as request, caller):
                is_taken = not self.send(client, caller, pack_send(id, request), now_ms, more)
            case _:
                is_taken = isinstance(event, Tick) and self.tick(now_ms)
        if not is_taken:
            return None
        effects: list[Effect] = [
            *(TellHeart(Transmit(tuple(nodes), data, True)) for nodes, data in self.packets),
            *(PackedReplies(client, bytes(data)) for client, data in self.replies.items()),
        ]
        self.packets.clear()
        self.replies.clear()
        return effects + self.take_effects()

    @property
    def has_effects(self) -> bool:
        """Return whether there are results beside `packets` and `replies`."""
        return bool(self._out.effects or self._effects)

    def take_effects(self) -> list[Effect]:
        """Return those results."""
        effects, self._effects = self._effects, []
        return [*self._out.take(), *effects]  # type: ignore[list-item]

    # --- input ------------------------------------------------------------------------------------

    def hear(self, message: PeerMessage, now_ms: int, more: bool = False) -> bool:
        """Give *message* to the total order, unless it has anything but messages of groups."""
        node, data = message.node, message.payload
        if self._boots.get(node) is not message.boot:
            if self._views.members.get(node) != message.boot:
                return False
            self._boots[node] = message.boot
        self._out.batching = more
        try:
            if data.startswith(self._ordered_head):
                first, stable, items = read_ordered(data)
                self.order.on_agreed(first, stable, items, now_ms)
            elif data.startswith(self._data_head):
                first, offers = read_data(data)
                self.order.on_data(node, first, offers, now_ms)
            else:
                return data.startswith(_OF_THE_ORDER) and self._hear_coded(node, data, now_ms)
        except Malformed:
            return False
        return True

    def _hear_coded(self, node: int, data: bytes, now_ms: int) -> bool:
        message = MESSAGES.decode(data)
        assert isinstance(message, Ordered | Data | Ack)
        if message.view != self.order.view.id:
            return False
        if isinstance(message, Ack):
            self.order.on_ack(node, message, now_ms)
            return True
        contents = message.items if isinstance(message, Ordered) else message.offers
        if any(each[-2] or not is_sent(each[-1]) for each in contents):
            return False
        if isinstance(message, Ordered):
            self.order.on_agreed(message.first, message.stable, message.items, now_ms)
        else:
            self.order.on_data(node, message.first, message.offers, now_ms)
        return True

    def send(
        self, client: int, caller: events.Caller, data: bytes, now_ms: int, more: bool = False
    ) -> bytes:
        """Give the order the messages to groups with which a client's requests *data* begin.

        Return the rest, from the first that is incomplete, safe, large or to be refused.
        """
        at, size, place = 0, len(data), self._place
        while at + _SEND_SIZE <= size:
            length, kind, id, safe, name_length = _read_send(data, at)
            start, end = at + _SEND_SIZE, at + _LENGTH_SIZE + length
            if kind != SEND or safe or not start + name_length <= end <= size:
                break
            group = data[start : start + name_length]
            answer = self._senders.get((client, group)) or self._admit(client, caller, group)
            if answer is None or end - start >= _LARGE_FROM or place.is_full:
                break
            if id != NO_ANSWER:
                answer = _answerer(client, id, caller, group.decode())
            sent = _pack_sent(SENT_MARK, client, place.wait(answer), name_length) + data[start:end]
            at = end
            self._out.batching = more or at < size
            self._views.multicast(sent, safe=False, now_ms=now_ms)
        return data[at:]

    def _admit(self, client: int, caller: events.Caller, group: bytes) -> Answerer | None:
        """Return the answerer for `NO_ANSWER`, if the *client* may send to *group*."""
        try:
            name = group.decode()
            require_right_to_send(self._member, caller)
        except (NotAuthorised, UnicodeDecodeError):
            return None
        if not self._member.services.groups.has_joined(client, name):
            return None
        answer = self._senders[client, group] = _answerer(client, NO_ANSWER, caller, name)
        self._silent.add(answer)
        return answer

    def tick(self, now_ms: int) -> bool:
        """Handle the timers of the total order, unless another part needs the time too."""
        other_ms = self.other_deadline_ms
        if self.order.has_paused or (other_ms is not None and other_ms <= now_ms):
            return False
        self._out.batching = False
        self.order.tick(now_ms)
        return True

    # --- the outlet of the order ------------------------------------------------------------------

    def send_direct(self, nodes: Sequence[int], data: bytes) -> None:
        """Add *data* for *nodes* to `packets`."""
        self.packets.append((nodes, data))

    def deliver(self, first: int, items: Sequence[OrderedMessage]) -> None:
        """Add to `replies` what clients get of *items*, which have the places from *first* on."""
        place = first - 1
        for sender, _, _, data in items:
            place += 1
            try:
                mark, key, ticket, length = _read_sent(data)
                end = _NAME_AT + length
                readers = self._readers[sender, mark, key, data[_GROUP_AT:end]]
            except (struct.error, KeyError):
                self._deliver_first(sender, data, place)
                continue
            message = data[end:]
            for client, head in readers:
                self.replies[client] += _pack_length(len(head) + len(message)) + head + message
            if sender == self._me:
                answer = self._place.delivered(sender, ticket)
                if answer not in self._silent:
                    assert answer is not None
                    self._keep(answer(Placed(self._place.epoch, place), True))

    def _deliver_first(self, sender: int, data: bytes, place: int) -> None:
        """Deliver a sender's first message to a group the long way, and learn who gets such."""
        services = self._member.services
        self._keep(services.receive(sender, data, place))
        if services.readers_of(data) is None:  # it is not valid
            return
        mark, key, _, length = _read_sent(data)
        end = _NAME_AT + length
        empty = _pack_sent(mark, key, 0, length) + data[_NAME_AT:end]
        self._readers[sender, mark, key, data[_GROUP_AT:end]] = [
            (effect.client, pack_reply(effect.id, effect.reply)[_LENGTH_SIZE:])
            for effect in services.receive(sender, empty, 0)
            if isinstance(effect, Reply)
        ]

    def _keep(self, effects: list[Effect]) -> None:
        for effect in effects:
            if isinstance(effect, Reply):
                self.replies[effect.client] += pack_reply(effect.id, effect.reply)
            else:
                self._effects.append(effect)


def _answerer(client: int, id: int, caller: events.Caller, group: str) -> Answerer:
    return answerer_of(events.Requested(client, id, GroupSend(group, b""), caller))
