"""Total order of a view's messages, by its coordinator.

`TotalOrder` lives as long as its view. A sender sends its messages to the coordinator until it sees
them ordered. The coordinator numbers them and sends them to all members. A member asks for missing
numbers, and any member may answer. AGREED messages are delivered in order as they come, SAFE
messages once all members hold them. When the view ends, recovery uses `have`, `copy`, `store` and
`finish`. An idle view sends nothing.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Set
from typing import Final

from pcsx.ring.messages import Ack, Data, Nack, Ordered, OrderedMessage, UnorderedMessage
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import Deliver, View
from pcsx.ring.retry import RetryTimer
from pcsx.ring.view.busy_senders import BusySenders

BATCH_MESSAGES: Final = 64
BATCH_BYTES: Final = 256 * 1024
BATCH_MS: Final = 1
"""Longest time for which the coordinator collects messages before it sends them."""
LOCAL_BATCH_MS: Final = 2
"""The same time for several messages to groups all from the coordinator's own clients."""
BATCH_FROM: Final = 4
"""Collect messages only if other nodes waited for at least this many in the previous batch."""
UNREAD_MS: Final = 10
"""Longest time for which a member whose programs get none of the new messages waits for them."""
UNREAD_MESSAGES: Final = 8
UNREAD_BYTES: Final = 5000
"""A member waits for no more than this: a larger batch would hold up the next messages."""
WINDOW_MESSAGES: Final = 64
WINDOW_BYTES: Final = 256 * 1024
"""Largest size of a sender's messages that are not ordered yet."""
LAG_MAX: Final = 1024
"""The coordinator pauses when the slowest member is this many messages behind."""
NACK_MS: Final = (10, 200)
NACK_RANGES: Final = 16
"""Largest number of missing ranges that are requested at a time."""
RESEND_MS: Final = (20, 200)
REMINDER_MS: Final = (50, 400)
ACK_MS: Final = 20
ACK_EVERY: Final = 256
STABLE_EVERY: Final = 256


Readers = Callable[[bytes], Set[int] | None]
"""Returns the nodes where somebody waits for a message; None: all of them."""


class TotalOrder:
    """The ordered messages of one view, as its member *me* sees them.

    The coordinator sends a message at once only to those that *readers* names. Such messages, those
    of groups, take the direct path the first time.
    """

    def __init__(
        self, me: int, view: View, out: Outbox, readers: Readers = lambda _payload: None
    ) -> None:
        assert me in view.nodes
        self.view = view
        self.coordinator = view.id.coordinator
        self._me = me
        self._out = out
        self._readers = readers
        self._others = tuple(node for node in view.nodes if node != me)
        # as a sender
        self._queue: deque[UnorderedMessage] = deque()
        self._unordered: dict[int, UnorderedMessage] = {}
        """Own messages by sender's number, from sending to delivery."""
        self._number = 1
        self._ordered_upto = 0
        """Highest own number that was seen ordered."""
        self._window_bytes = 0
        self._resend = RetryTimer(*RESEND_MS)
        # as a receiver
        self._items: dict[int, OrderedMessage] = {}
        self._kept_from = 1
        self._received_upto = 0
        """Every message up to this sequence number was received."""
        self._highest = 0
        """Highest sequence number in use, as far as the coordinator has told."""
        self._delivered = 0
        self._stable = 0
        self._acked = 0
        self._safe_waiting = False
        self._ack_due_ms: int | None = None
        self._nack = RetryTimer(*NACK_MS)
        self._nack_count = 0
        self._ask_stable = RetryTimer(*REMINDER_MS)
        # as the coordinator
        self._next_numbers = dict.fromkeys(view.nodes, 1)
        self._early: dict[tuple[int, int], UnorderedMessage] = {}
        """Messages that have passed an earlier one of their sender, by sender and number."""
        self._busy = BusySenders({*self._others})
        self._highest_for_all = 0
        """Highest sequence number of a message that all members need."""
        self._acks = dict.fromkeys(self._others, 0)
        self._next = 1
        self._sent = dict.fromkeys(self._others, 0)
        """Highest sequence number that was sent to each member."""
        self._batch = 0
        """Number of messages that nobody was sent yet."""
        self._batch_for: set[int] = set()
        """Other members where somebody waits for the batch."""
        self._batch_due_ms: int | None = None
        self._batch_sent_ms = -BATCH_MS
        self._batch_awaited = 0
        """Number of messages in the batch for whose order another node than this one waits."""
        self._batch_was_large = False
        """Whether the last batch was so large that it is worth collecting the next one."""
        self._size = 0
        """Bytes of all numbered messages."""
        self._sent_size = dict.fromkeys(self._others, 0)
        """Bytes of those that were sent to each member."""
        self._unread_due_ms: int | None = None
        """When members that nobody's waiting concerns are sent what they lack."""
        self._reminder = RetryTimer(*REMINDER_MS)
        self._paused_ms: int | None = None
        self._stable_sent = 0
        self._highest_safe = 0

    @property
    def deadline_ms(self) -> int | None:
        """Return when `tick` is due."""
        found: int | None = None
        for due_ms in (
            self._resend.due_ms,
            self._nack.due_ms,
            self._reminder.due_ms,
            self._ask_stable.due_ms,
            self._ack_due_ms,
            self._batch_due_ms,
            self._unread_due_ms,
            self._busy.deadline_ms,
        ):
            if due_ms is not None and (found is None or due_ms < found):
                found = due_ms
        return found

    @property
    def is_settled(self) -> bool:
        """Return whether no message waits here, to be sent or to be delivered."""
        is_whole = len(self._items) == self._delivered - self._kept_from + 1
        return is_whole and not self._queue and not self._early

    # --- sending ----------------------------------------------------------------------------------

    def multicast(self, payload: bytes, *, safe: bool, now_ms: int) -> None:
        """Send *payload* in total order."""
        self._queue.append(UnorderedMessage(safe, payload))
        self._send_waiting(now_ms)

    def _send_waiting(self, now_ms: int) -> None:
        """Send the waiting messages, as many as the window allows."""
        if not self._queue:
            return
        if self._out.batching and len(self._queue) < BATCH_MESSAGES:
            self._batch_due_ms = now_ms
            return
        if self._me == self.coordinator:
            while self._queue and not self._is_paused(now_ms):
                offer = self._queue.popleft()
                self._unordered[self._number] = offer
                self._order(self._me, self._number, offer)
                self._number += 1
            self._deliver()
            self._send_batch(now_ms)
            return
        first, batch, direct = self._number, [], True
        while self._queue and self._has_room(len(self._queue[0].payload)):
            offer = self._queue.popleft()
            self._unordered[self._number] = offer
            self._window_bytes += len(offer.payload)
            self._number += 1
            batch.append(offer)
            direct = direct and self._readers(offer.payload) is not None
        if batch:
            data = Data(self.view.id, first, tuple(batch))
            self._out.send((self.coordinator,), data, direct=direct)
            self._resend.start(now_ms)

    def _has_room(self, size: int) -> bool:
        waiting = self._number - 1 - self._ordered_upto
        if waiting == 0:
            return True
        return waiting < WINDOW_MESSAGES and self._window_bytes + size <= WINDOW_BYTES

    def _resend_unordered(self, now_ms: int) -> None:
        first = self._ordered_upto + 1
        offers = tuple(self._unordered[number] for number in range(first, self._number))
        if offers:
            self._out.send((self.coordinator,), Data(self.view.id, first, offers))
            self._resend.back_off(now_ms)
        else:
            self._resend.stop()

    # --- the coordinator --------------------------------------------------------------------------

    def on_data(self, sender: int, message: Data, now_ms: int) -> None:
        """Number the messages of a member: each once, in the order of its sender."""
        if self._me != self.coordinator or sender not in self._sent:
            return
        if self._is_paused(now_ms):
            return
        early, wanted = self._early, self._next_numbers[sender]
        for number, offer in enumerate(message.offers, message.first):
            if wanted <= number < wanted + WINDOW_MESSAGES:
                early[sender, number] = offer
        while (sender, wanted) in early:
            self._order(sender, wanted, early.pop((sender, wanted)))
            wanted += 1
        self._next_numbers[sender] = wanted
        self._busy.heard(sender, now_ms)
        self._deliver()
        self._send_batch(now_ms)

    def _order(self, sender: int, number: int, offer: UnorderedMessage) -> None:
        item = OrderedMessage(sender, number, offer.safe, offer.payload)
        self._items[self._next] = item
        if offer.safe:
            self._highest_safe = self._next
        self._batch += 1
        self._size += len(offer.payload)
        if sender != self._me:
            self._batch_for.add(sender)
        self._batch_awaited += offer.safe or sender != self._me
        readers = None if offer.safe else self._readers(offer.payload)
        if readers is None:
            self._highest_for_all = self._next
        if len(self._batch_for) < len(self._others):
            others = self._sent.keys()
            self._batch_for |= others if readers is None else others & readers
        self._received_upto = self._next
        self._next += 1

    def _send_batch(self, now_ms: int) -> None:
        """Send the numbered messages to those that wait for them, or collect more first under load.

        Collecting is also worth it while only clients of this node wait, which have their messages
        by now. Members without a reader get them later, several together, and so do busy senders.
        """
        if not self._batch:
            return
        of_groups = self._highest_for_all < self._next - self._batch
        if of_groups and self._batch_for:
            self._batch_for = self._busy.hold(self._batch_for, now_ms)
        count, size = self._lag(self._sent)
        full = max(count, self._batch) >= BATCH_MESSAGES or size >= BATCH_BYTES
        from_ms = now_ms
        if self._batch_for and (self._batch_was_large or not self._batch_awaited):
            is_local = of_groups and not self._batch_awaited
            wait_ms = LOCAL_BATCH_MS if is_local and self._batch > 1 else BATCH_MS
            from_ms = max(now_ms, self._batch_sent_ms + wait_ms)
        if not full and (self._out.batching or now_ms < from_ms):
            self._batch_due_ms = from_ms
            return
        self._end_batch(self._sent.keys() if full else self._batch_for, now_ms)

    def _end_batch(self, nodes: Set[int], now_ms: int) -> None:
        """Send *nodes* what they lack, and plan when the other members get it."""
        self._send_new(nodes, now_ms)
        count, size = self._lag(self._sent.keys() - self._busy.held.keys())
        if not count:
            self._unread_due_ms = None
        elif count >= UNREAD_MESSAGES or size >= UNREAD_BYTES:
            self._unread_due_ms = now_ms  # after the answers of this step
        elif self._unread_due_ms is None:
            self._unread_due_ms = now_ms + UNREAD_MS
        if not self._others:  # else acknowledgements make messages stable
            self._update_stable(now_ms)
            self._deliver()
            self._forget()

    def _lag(self, nodes: Iterable[int]) -> tuple[int, int]:
        """Return number and size of the messages that one of *nodes* was not sent yet."""
        sent, size = self._next - 1, self._size
        for node in nodes:
            if self._sent[node] < sent:
                sent, size = self._sent[node], self._sent_size[node]
        return self._next - 1 - sent, self._size - size

    def _send_new(self, nodes: Set[int], now_ms: int) -> None:
        """Send each of *nodes* the messages that it was not sent yet; they end the batch."""
        last = self._next - 1
        by_sent: dict[int, list[int]] = {}
        for node, sent in self._sent.items():
            if sent < last and node in nodes:
                by_sent.setdefault(sent, []).append(node)
                self._sent[node], self._sent_size[node] = last, self._size
                self._busy.served(node)
        for sent, targets in by_sent.items():
            items = [self._items[place] for place in range(sent + 1, last + 1)]
            self._send_items(targets, sent + 1, items, direct=sent >= self._highest_for_all)
        if nodes and self._batch:
            self._stable_sent = self._stable
            self._batch_was_large = self._batch_awaited >= BATCH_FROM
            self._batch_sent_ms = now_ms
            self._reminder.start(now_ms)
        self._batch = 0
        self._batch_for.clear()
        self._batch_due_ms = None
        self._batch_awaited = 0

    def _tell_stable(self, nodes: Iterable[int]) -> None:
        """Tell *nodes* what is stable, and with it the highest sequence number each was sent."""
        by_sent: dict[int, list[int]] = {}
        for node in nodes:
            by_sent.setdefault(self._sent[node], []).append(node)
        for sent, targets in by_sent.items():
            self._out.send(targets, Ordered(self.view.id, sent + 1, self._stable, ()))

    def _send_items(
        self, nodes: Iterable[int], first: int, items: list[OrderedMessage], *, direct: bool = False
    ) -> None:
        """Send *items*, numbered from *first* on, in messages of limited size."""
        targets = tuple(nodes)
        piece: list[OrderedMessage] = []
        size = 0
        for item in items:
            if piece and (len(piece) >= BATCH_MESSAGES or size + len(item.payload) > BATCH_BYTES):
                self._out.send(targets, Ordered(self.view.id, first, self._stable, tuple(piece)))
                first += len(piece)
                piece, size = [], 0
            piece.append(item)
            size += len(item.payload)
        last = Ordered(self.view.id, first, self._stable, tuple(piece))
        self._out.send(targets, last, direct=direct)

    def on_ack(self, sender: int, message: Ack, now_ms: int) -> None:
        """Record how many messages a member has."""
        if self._me != self.coordinator or sender not in self._acks:
            return
        if message.asks:
            self._tell_stable((sender,))
        if message.upto <= self._acks[sender]:
            return
        self._acks[sender] = min(message.upto, self._sent[sender])
        self._reminder.stop()
        if any(upto < self._sent[node] for node, upto in self._acks.items()):
            self._reminder.start(now_ms)
        self._update_stable(now_ms)
        self._deliver()
        self._forget()
        self._send_waiting(now_ms)

    def _update_stable(self, now_ms: int) -> None:
        """Find the messages that all members hold, and report that if a member waits for it."""
        stable = min(self._acks.values(), default=self._received_upto)
        if stable <= self._stable:
            return
        wanted = self._is_safe_waited_for(stable) or stable - self._stable_sent >= STABLE_EVERY
        self._stable = stable
        if self._others and wanted:
            self._stable_sent = stable
            self._tell_stable(self._others)

    def _is_safe_waited_for(self, stable: int) -> bool:
        """Return whether members wait to deliver a SAFE message up to *stable*."""
        if self._highest_safe <= self._stable_sent:
            return False
        items, places = self._items, range(self._stable_sent + 1, stable + 1)
        return any(items[place].safe for place in places if place in items)

    def _is_paused(self, now_ms: int) -> bool:
        paused = self._next - 1 - self._stable >= LAG_MAX and bool(self._others)
        if not paused:
            self._paused_ms = None
        elif self._paused_ms is None:
            self._paused_ms = now_ms
        return paused

    @property
    def has_paused(self) -> bool:
        """Return whether the coordinator waits for a member that is far behind."""
        return self._paused_ms is not None

    def slow(self, now_ms: int, patience_ms: int) -> tuple[int, ...]:
        """Return the members that have kept all others waiting for *patience_ms*."""
        if self._paused_ms is None or not self._is_paused(now_ms):
            return ()
        if now_ms - self._paused_ms < patience_ms:
            return ()
        return tuple(node for node, upto in self._acks.items() if self._next - 1 - upto >= LAG_MAX)

    # --- receiving --------------------------------------------------------------------------------

    def on_ordered(self, message: Ordered, now_ms: int) -> None:
        """Store ordered messages, deliver the next ones, and plan requests for missing ones."""
        if self._me == self.coordinator:
            return
        is_next = message.first - 1 == self._delivered == self._highest
        if is_next and message.items and self._take_next(message, now_ms):
            return
        is_poke = not message.items and message.stable <= self._stable < self._received_upto
        placed, acked, upto = self._ordered_upto, self._acked, self._received_upto
        self._store_items(message)
        if self._ordered_upto > placed:
            self._resend.stop()
        if self._ordered_upto < self._number - 1:
            self._resend.start(now_ms)
        self._stable = max(self._stable, min(message.stable, self._highest))
        self._deliver()
        self._forget()
        self._plan_nack(now_ms, filled=self._received_upto > upto)
        self._plan_ack(now_ms)
        if (
            is_poke
            and self._acked == acked == self._received_upto
            and message.first == self._received_upto + 1
        ):
            self._ack()
        self._send_waiting(now_ms)

    def _take_next(self, message: Ordered, now_ms: int) -> bool:
        """Do all of `on_ordered` when nothing is missing; return False for a SAFE message."""
        for item in message.items:
            if item.safe:
                return False
        place, items, emit, view = self._delivered, self._items, self._out.emit, self.view.id
        for item in message.items:
            place += 1
            items[place] = item
            if item.sender == self._me:
                if item.number > self._ordered_upto:
                    self._mark_ordered(item.number)
                    self._resend.stop()
                self._unordered.pop(item.number, None)
            emit(Deliver(view, place, item.sender, item.payload))
        self._received_upto = self._highest = self._delivered = place
        if self._ordered_upto < self._number - 1:
            self._resend.start(now_ms)
        if message.stable > self._stable:
            self._stable = min(message.stable, place)
            self._forget()
        if self._ack_due_ms is None or place - self._acked >= ACK_EVERY:
            self._plan_ack(now_ms)
        if self._queue:
            self._send_waiting(now_ms)
        return True

    def _store_items(self, message: Ordered) -> None:
        items = self._items
        for place, item in enumerate(message.items, message.first):
            if place > self._received_upto and place not in items:
                items[place] = item
                if item.sender == self._me and item.number > self._ordered_upto:
                    self._mark_ordered(item.number)
        self._highest = max(self._highest, message.first + len(message.items) - 1)
        while self._received_upto + 1 in items:
            self._received_upto += 1

    def _mark_ordered(self, number: int) -> None:
        for own in range(self._ordered_upto + 1, number + 1):
            if own in self._unordered:
                self._window_bytes -= len(self._unordered[own].payload)
        self._ordered_upto = number

    def _deliver(self) -> None:
        while self._delivered < self._received_upto:
            item = self._items[self._delivered + 1]
            if item.safe and self._delivered + 1 > self._stable:
                self._safe_waiting = True
                return
            self._delivered += 1
            if item.sender == self._me:
                self._unordered.pop(item.number, None)
            self._out.emit(Deliver(self.view.id, self._delivered, item.sender, item.payload))
        self._safe_waiting = False

    def _forget(self) -> None:
        """Drop the messages that all members hold and this one has delivered."""
        last = min(self._stable, self._delivered)
        while self._kept_from <= last:
            del self._items[self._kept_from]
            self._kept_from += 1

    def _plan_nack(self, now_ms: int, *, filled: bool) -> None:
        """Start the timer of requests for missing messages; *filled*: some have just come."""
        if filled or self._received_upto == self._highest:
            self._nack.stop()
            self._nack_count = 0
        if self._received_upto < self._highest:
            self._nack.start(now_ms)

    def _plan_ack(self, now_ms: int) -> None:
        """Acknowledge at once if a member waits for it, else a little later."""
        news = self._received_upto - self._acked
        if news and (self._safe_waiting or news >= ACK_EVERY):
            self._ack()
        elif news and self._ack_due_ms is None:
            self._ack_due_ms = now_ms + ACK_MS
        if self._safe_waiting:
            self._ask_stable.start(now_ms)
        else:
            self._ask_stable.stop()

    def _ack(self, *, asks: bool = False, direct: bool = False) -> None:
        self._acked = self._received_upto
        self._ack_due_ms = None
        ack = Ack(self.view.id, self._received_upto, asks)
        self._out.send((self.coordinator,), ack, direct=direct)

    def on_nack(self, sender: int, message: Nack) -> None:
        """Send the requested messages that are held here."""
        last = min(message.last, message.first + 4 * BATCH_MESSAGES)
        for first, end in self._ranges(message.first, last):
            items = [self._items[place] for place in range(first, end + 1)]
            self._send_items((sender,), first, items)

    # --- time -------------------------------------------------------------------------------------

    def tick(self, now_ms: int) -> None:
        """Handle expired timers."""
        if self._batch_due_ms is not None and now_ms >= self._batch_due_ms:
            self._batch_due_ms = None
            self._send_waiting(now_ms)
            self._send_batch(now_ms)
        if self._unread_due_ms is not None and now_ms >= self._unread_due_ms:
            self._unread_due_ms = None
            self._send_new(self._sent.keys(), now_ms)
        if late := self._busy.overdue(now_ms):
            self._end_batch(late | self._batch_for, now_ms)
        if self._resend.is_due(now_ms):
            self._resend_unordered(now_ms)
        if self._ack_due_ms is not None and now_ms >= self._ack_due_ms:
            last = self._items.get(self._received_upto)
            self._ack(direct=last is not None and self._readers(last.payload) is not None)
        if self._ask_stable.is_due(now_ms):
            self._ack(asks=True)
            self._ask_stable.back_off(now_ms)
        if self._nack.is_due(now_ms):
            self._request_missing(now_ms)
        if self._reminder.is_due(now_ms):
            self._remind_slow(now_ms)

    def _request_missing(self, now_ms: int) -> None:
        """Request missing messages: from the coordinator first, then from each member in turn."""
        holders = (self.coordinator, *(n for n in self._others if n != self.coordinator))
        holder = holders[self._nack_count % len(holders)]
        first = self._received_upto + 1
        for _ in range(NACK_RANGES):
            last = first
            while last < self._highest and last + 1 not in self._items:
                last += 1
            self._out.send((holder,), Nack(self.view.id, first, last))
            first = last + 1
            while first in self._items:
                first += 1
            if first > self._highest:
                break
        self._nack_count += 1
        self._nack.back_off(now_ms)

    def _remind_slow(self, now_ms: int) -> None:
        """Send the highest sequence number to the members that are behind."""
        behind = [node for node, upto in self._acks.items() if upto < self._sent[node]]
        if not behind:
            self._reminder.stop()
            return
        self._tell_stable(behind)
        self._reminder.back_off(now_ms)

    # --- the end of the view ----------------------------------------------------------------------

    @property
    def upto(self) -> int:
        """Return the last sequence number up to which nothing is missing."""
        while (
            self._received_upto + 1 in self._items
        ):  # a coordinator may hold messages that it has not sent yet
            self._received_upto += 1
        return self._received_upto

    @property
    def stable(self) -> int:
        """Return the last sequence number up to which all members hold every message."""
        return self._stable

    def have(self) -> tuple[tuple[int, int], ...]:
        """Return the ranges of sequence numbers whose messages are held here."""
        return tuple(self._ranges(self._kept_from, max(self._items, default=0)))

    def _ranges(self, first: int, last: int) -> list[tuple[int, int]]:
        ranges: list[tuple[int, int]] = []
        for place in sorted(p for p in self._items if first <= p <= last):
            if ranges and ranges[-1][1] == place - 1:
                ranges[-1] = (ranges[-1][0], place)
            else:
                ranges.append((place, place))
        return ranges

    def copy(self, nodes: Iterable[int], first: int, last: int) -> None:
        """Send the messages from *first* to *last* that are held here to *nodes*, for recovery."""
        for start, end in self._ranges(first, last):
            items = [self._items[place] for place in range(start, end + 1)]
            self._send_items(nodes, start, items)

    def store(self, message: Ordered) -> None:
        """Store messages copied by recovery, without delivering them."""
        self._store_items(message)

    def finish(self, cut: int, safe: int) -> list[Deliver]:
        """Deliver the messages up to *cut*; return those for after the transitional configuration.

        They begin with the first SAFE message that not all members are known to hold; all hold
        those up to *safe*.
        """
        assert self.upto >= cut, f"the view ends at {cut}, but {self.upto + 1} is missing"
        late: list[Deliver] = []
        while self._delivered < cut:
            self._delivered += 1
            item = self._items[self._delivered]
            if item.sender == self._me:
                self._unordered.pop(item.number, None)
            deliver = Deliver(self.view.id, self._delivered, item.sender, item.payload)
            if late or (item.safe and self._delivered > max(safe, self._stable)):
                late.append(deliver)
            else:
                self._out.emit(deliver)
        return late

    def unsent(self) -> list[UnorderedMessage]:
        """Return the own messages that were not delivered, in order."""
        return [*(self._unordered[number] for number in sorted(self._unordered)), *self._queue]
