"""The fast path for process group (CPG) messages, used by `shortcut.py`.

Such a message only needs to be totally ordered and handed to the local members of its group. A
`GroupShortcut` does that on raw bytes, bypassing the node's other components, and caches its
lookups. The caches cannot go stale, because the object is closed at the first event that it cannot
handle itself.

A message is `SENT_HEAD`, the group's name, and the client's bytes. The header has a *mark* (the
kind of message), a *key* (the sending client), a *ticket* (for its reply) and the name's length.

A member offers its messages to the coordinator in `Data`, and the coordinator sends them to all
members in `Ordered`. *more* means that another event is queued, so outgoing messages are batched.
"""

import struct
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from pcsx.daemon import events
from pcsx.daemon.effects import Effect, PackedReplies, Reply
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.dispatch import group_reply_callback, surely_may_send
from pcsx.daemon.services.interface import ServiceReplyCallback
from pcsx.daemon.state.compression import PACK_FROM
from pcsx.group_wire import NO_ANSWER, Placed, pack_reply
from pcsx.protocol import HEADER, GroupSend
from pcsx.ring.codec import Malformed
from pcsx.ring.fixed_format import DATA, ORDERED, OrderedMessage, head_of, read_data, read_ordered
from pcsx.ring.messages import MESSAGES, Ack, Data, Ordered
from pcsx.ring.port import FromHeart, SendFrame
from pcsx.ring.services.service_messages import SENT_HEAD, SENT_MARK, is_sent
from pcsx.ring.transport.frames import Boot, PeerMessage, Transmit
from pcsx.ring.view.total_order import TotalOrder
from pcsx.values import Tick, earlier

_ORDER_HEADERS: Final = tuple(MESSAGES.head(kind) for kind in (Ordered, Data, Ack))
_NAME_AT: Final = SENT_HEAD.size
_GROUP_AT: Final = _NAME_AT - 1
"""Offset of the byte with the length of the group's name."""
_LARGE_FROM: Final = PACK_FROM - SENT_HEAD.size
"""The size of name plus message from which the regular path compresses them."""
_LENGTH_SIZE: Final = HEADER.size
_pack_length = HEADER.pack
_pack_sent = SENT_HEAD.pack
_read_sent = SENT_HEAD.unpack_from


class GroupShortcut:
    """Handles the events of *member* that concern only group messages.

    *order* must hold no undelivered message; until `close`, it delivers to this object.
    *other_deadline_ms* is when the node needs a `Tick` for anything but *order*.
    """

    def __init__(self, member: Member, order: TotalOrder, other_deadline_ms: int | None) -> None:
        self.order = order
        self._replies: defaultdict[int, bytearray] = defaultdict(bytearray)
        """Pending replies by client, in the format of `group_wire.py`."""
        self._other_deadline_ms = other_deadline_ms

        self._member = member
        self._me = member.me
        self._views = member.ring.views
        self._out = member.ring.out
        self._service_context = member.services.context

        self._data_header = head_of(DATA, order.view.id)
        self._ordered_header = head_of(ORDERED, order.view.id)
        self._boots: dict[int, Boot] = {}
        """By node, the incarnation that is known to be in the current membership."""
        self._senders: dict[tuple[int, bytes], ServiceReplyCallback] = {}
        """Each authorized (client, group), with its callback for messages that need no reply."""
        self._silent_callbacks: set[ServiceReplyCallback | None] = {None}
        """The same callbacks as a set. They send no reply when a message is delivered."""
        self._receivers: dict[tuple[int, bytes, int, bytes], list[tuple[int, bytes]]] = {}
        """The local receivers and their reply headers, by a message's node, mark, key and group."""

        self._effects: list[Effect] = []
        self._regular_outlet = order.outlet
        order.outlet = self

    @property
    def deadline_ms(self) -> int | None:
        """Return when the node needs its next `Tick`."""
        return earlier(self.order.deadline_ms, self._other_deadline_ms)

    def close(self) -> None:
        """Make the total order deliver to its regular receiver again."""
        self.order.outlet = self._regular_outlet

    def step(self, event: events.Event, now_ms: int, more: bool) -> list[Effect] | None:
        """Return the effects of *event*, like `Brain.step`; None if it needs the regular path."""
        if event.__class__ is FromHeart and event.frame.__class__ is PeerMessage:
            is_handled = self._receive(event.frame, now_ms, more)
        elif event.__class__ is events.Requested and event.request.__class__ is GroupSend:
            is_handled = self._send(event, event.request, now_ms, more)
        else:
            is_handled = event.__class__ is Tick and self._tick(now_ms)
        if not is_handled:
            return None
        effects = self._effects
        self._effects = []
        if self._replies:
            effects += [
                PackedReplies(client, bytes(data)) for client, data in self._replies.items()
            ]
            self._replies.clear()
        if self._out.effects:
            effects += self._out.take()  # type: ignore[arg-type]
        return effects

    # --- input ------------------------------------------------------------------------------------

    def _receive(self, message: PeerMessage, now_ms: int, more: bool) -> bool:
        """Pass *message* to the total order; return False if it needs the regular path."""
        node = message.node
        data = message.payload
        if self._boots.get(node) is not message.boot:
            if self._views.members.get(node) != message.boot:
                return False
            self._boots[node] = message.boot
        self._out.batching = more
        try:
            if data.startswith(self._ordered_header):
                first, stable, items = read_ordered(data)
                self.order.on_agreed(first, stable, items, now_ms)
            elif data.startswith(self._data_header):
                first, offers = read_data(data)
                self.order.on_data(node, first, offers, now_ms)
            else:
                return data.startswith(_ORDER_HEADERS) and self._receive_encoded(node, data, now_ms)
        except Malformed:
            return False
        return True

    def _receive_encoded(self, node: int, data: bytes, now_ms: int) -> bool:
        message = MESSAGES.decode(data)
        assert isinstance(message, Ordered | Data | Ack)
        if message.view != self.order.view.id:
            return False
        if isinstance(message, Ack):
            self.order.on_ack(node, message, now_ms)
            return True
        contents = message.items if isinstance(message, Ordered) else message.offers
        # Each item ends with its SAFE flag and its payload.
        if any(item[-2] or not is_sent(item[-1]) for item in contents):
            return False
        if isinstance(message, Ordered):
            self.order.on_agreed(message.first, message.stable, message.items, now_ms)
        else:
            self.order.on_data(node, message.first, message.offers, now_ms)
        return True

    def _send(self, event: events.Requested, request: GroupSend, now_ms: int, more: bool) -> bool:
        """Multicast a client's message; return False if it is SAFE, large, or must be rejected."""
        client = event.client
        name = request.group.encode()
        message = request.message
        if request.safe or len(name) + len(message) >= _LARGE_FROM or self._service_context.is_full:
            return False
        if (client, name) not in self._senders and not self._authorize_sender(event, request.group):
            return False
        answer = (
            self._senders[client, name] if event.id == NO_ANSWER else group_reply_callback(event)
        )
        header = _pack_sent(
            SENT_MARK, client, self._service_context.register_reply(answer), len(name)
        )
        self._out.batching = more
        self._views.multicast(header + name + message, safe=False, now_ms=now_ms)
        return True

    def _authorize_sender(self, event: events.Requested, group: str) -> bool:
        """Return whether the client of *event* may send to *group*, and remember if it may."""
        if not surely_may_send(self._member, event.caller):
            return False
        if not self._member.services.groups.has_joined(event.client, group):
            return False
        answer = group_reply_callback(replace(event, id=NO_ANSWER, request=GroupSend(group, b"")))
        self._senders[event.client, group.encode()] = answer
        self._silent_callbacks.add(answer)
        return True

    def _tick(self, now_ms: int) -> bool:
        """Run the timers of the total order; return False if another component is also due."""
        other_ms = self._other_deadline_ms
        if self.order.has_paused or (other_ms is not None and other_ms <= now_ms):
            return False
        self._out.batching = False
        self.order.tick(now_ms)
        return True

    # --- callbacks of the total order ---

    def send_direct(self, nodes: Sequence[int], data: bytes) -> None:
        """Send *data* to *nodes* on the direct path."""
        self._effects.append(SendFrame(Transmit(tuple(nodes), data, direct=True)))

    def deliver(self, first: int, items: Sequence[OrderedMessage]) -> None:
        """Collect the replies to clients for *items*, whose sequence numbers begin at *first*."""
        sequence = first - 1
        for sender, _, _, data in items:
            sequence += 1
            try:
                mark, key, ticket, length = _read_sent(data)
                end = _NAME_AT + length
                receivers = self._receivers[sender, mark, key, data[_GROUP_AT:end]]
            except struct.error, KeyError:
                self._deliver_first(sender, data, sequence)
                continue

            message = data[end:]
            for client, head in receivers:
                self._replies[client] += _pack_length(len(head) + len(message)) + head + message

            if sender == self._me:
                answer = self._service_context.pop_reply(sender, ticket)
                if answer not in self._silent_callbacks:
                    assert answer is not None
                    self._collect_effects(
                        answer(Placed(self._service_context.epoch, sequence), True)
                    )

    def _deliver_first(self, sender: int, data: bytes, sequence: int) -> None:
        """Deliver a sender's first message by the regular path, and cache its receivers."""
        services = self._member.services
        self._collect_effects(services.receive(sender, data, sequence))
        if services.readers_of(data) is None:  # the message is invalid
            return
        mark, key, _, length = _read_sent(data)
        end = _NAME_AT + length
        # The replies to an empty message consist of just the headers, which are what is cached.
        empty = _pack_sent(mark, key, 0, length) + data[_NAME_AT:end]
        self._receivers[sender, mark, key, data[_GROUP_AT:end]] = [
            (effect.client, pack_reply(effect.id, effect.reply)[_LENGTH_SIZE:])
            for effect in services.receive(sender, empty, 0)
            if isinstance(effect, Reply)
        ]

    def _collect_effects(self, effects: list[Effect]) -> None:
        for effect in effects:
            if isinstance(effect, Reply):
                self._replies[effect.client] += pack_reply(effect.id, effect.reply)
            else:
                self._effects.append(effect)
