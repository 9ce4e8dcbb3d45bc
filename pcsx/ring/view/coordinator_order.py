"""The coordinator's role in totally ordered multicast (see `total_order.py`).

The coordinator assigns sequence numbers to the members' messages, distributes them, and works out
from the acknowledgements which are *stable*, that is, held by every member. As in Totem, SAFE
messages are delivered only once they are stable.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from pcsx.ring.fixed_format import ORDERED, UnorderedMessage, head_of, pack_ordered
from pcsx.ring.messages import Ack, Ordered
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import View
from pcsx.ring.retry import RetryTimer
from pcsx.ring.view.batches import Batches, Sends
from pcsx.ring.view.total_order import (
    BATCH_MESSAGES,
    REMINDER_MS,
    WINDOW_MESSAGES,
    Readers,
    TotalOrder,
)

LAG_MAX: Final = 1024
"""The coordinator pauses when the slowest member is this many messages behind."""
STABLE_EVERY: Final = 256


class CoordinatorOrder(TotalOrder):
    """Total ordering on the member that is the coordinator."""

    def __init__(self, me: int, view: View, out: Outbox, readers: Readers) -> None:
        super().__init__(me, view, out, readers)
        self._others = tuple(node for node in view.nodes if node != me)
        self._head = head_of(ORDERED, view.id)
        self._next_numbers = dict.fromkeys(self._others, 1)
        self._out_of_order: dict[tuple[int, int], UnorderedMessage] = {}
        """Messages that arrived before an earlier one from the same sender, by sender and number.
        """
        self._batches = Batches(self._others)
        self._acks = dict.fromkeys(self._others, 0)
        self._reminder = RetryTimer(*REMINDER_MS)
        self._paused_ms: int | None = None
        self._stable_sent = 0
        self._highest_safe = 0

    @property
    def deadline_ms(self) -> int | None:
        """Return when `tick` is due."""
        earliest_ms = self._batches.deadline_ms
        for due_ms in (self._reminder.due_ms, self._queue_due_ms):
            if due_ms is not None and (earliest_ms is None or due_ms < earliest_ms):
                earliest_ms = due_ms
        return earliest_ms

    def tick(self, now_ms: int) -> None:
        """Handle expired timers."""
        if self._queue_due_ms is not None and now_ms >= self._queue_due_ms:
            self._send_waiting(now_ms)
        if self._batches.deadline_ms is not None and now_ms >= self._batches.deadline_ms:
            self._send(self._batches.overdue(now_ms), now_ms)
        if self._reminder.is_due(now_ms):
            self._remind_lagging_members(now_ms)

    @property
    def is_settled(self) -> bool:
        """Whether no message is waiting to be numbered or delivered."""
        return super().is_settled and not self._out_of_order

    # --- numbering --------------------------------------------------------------------------------

    def _send_waiting(self, now_ms: int) -> None:
        """Number the waiting messages of this node, as many as the slowest member allows."""
        queue = self._queue

        # While more events are queued, defer numbering to the next tick, so that their messages
        # share one batch. A full batch is numbered at once.
        if queue and self._out.batching and len(queue) < BATCH_MESSAGES:
            self._queue_due_ms = now_ms
            return
        self._queue_due_ms = None

        while queue and (room := self._free_window(now_ms)):
            first = self._next_send_number
            messages = [queue.popleft()]
            while queue and len(messages) < room:
                messages.append(queue.popleft())
            self._next_send_number += len(messages)
            self._assign_sequence_numbers(self._me, first, messages, now_ms)

    def on_data(
        self, sender: int, first: int, messages: Sequence[UnorderedMessage], now_ms: int
    ) -> None:
        """Number the messages of a member: each once, in the order of its sender."""
        expected = self._next_numbers.get(sender)
        if expected is None or not self._free_window(now_ms):
            return
        if first != expected or self._out_of_order:
            messages = self._reorder(sender, first, messages)
        if messages:
            self._next_numbers[sender] = expected + len(messages)
            self._batches.heard(sender, now_ms)
            self._assign_sequence_numbers(sender, expected, messages, now_ms)

    def _reorder(
        self, sender: int, first: int, messages: Sequence[UnorderedMessage]
    ) -> list[UnorderedMessage]:
        """Buffer the new *messages*, and return those from *sender* that are now in sequence."""
        buffered = self._out_of_order
        expected = self._next_numbers[sender]
        for number, message in enumerate(messages, first):
            if expected <= number < expected + WINDOW_MESSAGES:
                buffered[sender, number] = message
        ready: list[UnorderedMessage] = []
        while (sender, expected + len(ready)) in buffered:
            ready.append(buffered.pop((sender, expected + len(ready))))
        return ready

    def _assign_sequence_numbers(
        self, sender: int, number: int, messages: Sequence[UnorderedMessage], now_ms: int
    ) -> None:
        """Assign the next sequence numbers to *messages*, and deliver and send those that are
        ready.
        """
        batches = self._batches
        is_own = sender == self._me
        previous = sequence = self._received_upto

        items = []
        for safe, payload in messages:
            sequence += 1
            self._items[sequence] = item = (sender, number, safe, payload)
            items.append(item)
            if safe:
                self._highest_safe = sequence
                batches.add(len(payload), None, True)
            else:
                batches.add(len(payload), self._readers(payload), not is_own)
            if is_own and self._highest_safe > self._delivered:
                self._undelivered[number] = safe, payload
            number += 1
        self._received_upto = sequence

        # Unless a SAFE message is waiting to become stable, the new ones are delivered at once.
        if self._highest_safe <= self._delivered:
            self._delivered = sequence
            self.outlet.deliver(previous + 1, items)
        else:
            self._deliver()

        if sends := batches.take(now_ms, self._out.batching):
            self._send(sends, now_ms)
        if not self._others:  # otherwise acknowledgements make messages stable
            self._update_stable()

    def _send(self, sends: Sends, now_ms: int) -> None:
        items = self._items
        last = self._received_upto
        for (first, is_direct), nodes in sends.items():
            if is_direct:
                new = map(items.__getitem__, range(first, last + 1))
                self.outlet.send_direct(nodes, pack_ordered(self._head, first, self._stable, new))
            else:
                self._send_items(nodes, first, last)
            self._stable_sent = self._stable
            self._reminder.start(now_ms)

    # --- stability --------------------------------------------------------------------------------

    def on_ack(self, sender: int, message: Ack, now_ms: int) -> None:
        """Record how many messages a member has."""
        if sender not in self._acks:
            return
        if message.asks:
            self._send_stable((sender,))
        if message.upto <= self._acks[sender]:
            return
        self._acks[sender] = min(message.upto, self._batches.sent(sender))
        self._reminder.stop()
        if self._lagging_members():
            self._reminder.start(now_ms)
        self._update_stable()
        self._send_waiting(now_ms)

    def _update_stable(self) -> None:
        """Advance the stable sequence number, and announce it if a member is waiting for it."""
        stable = min(self._acks.values(), default=self._received_upto)
        if stable <= self._stable:
            return
        should_announce = (
            self._is_safe_waited_for(stable) or stable - self._stable_sent >= STABLE_EVERY
        )
        self._stable = stable
        if self._others and should_announce:
            self._stable_sent = stable
            self._send_stable(self._others)
        self._deliver()
        self._discard_stable()

    def _is_safe_waited_for(self, stable: int) -> bool:
        """Return whether members wait to deliver a SAFE message up to *stable*."""
        if self._highest_safe <= self._stable_sent:
            return False
        sequences = range(self._stable_sent + 1, stable + 1)
        items = (self._items[sequence] for sequence in sequences if sequence in self._items)
        return any(safe for _, _, safe, _ in items)

    def _send_stable(self, nodes: Iterable[int]) -> None:
        """Tell *nodes* what is stable, and with it the highest sequence number each was sent."""
        by_sent: dict[int, list[int]] = {}
        for node in nodes:
            by_sent.setdefault(self._batches.sent(node), []).append(node)
        for sent, targets in by_sent.items():
            self._out.send(targets, Ordered(self.view.id, sent + 1, self._stable, ()))

    def _lagging_members(self) -> list[int]:
        """Return the members that have not acknowledged all that they were sent."""
        return [node for node, upto in self._acks.items() if upto < self._batches.sent(node)]

    def _remind_lagging_members(self, now_ms: int) -> None:
        """Send the highest sequence number to the members that are behind."""
        if behind := self._lagging_members():
            self._send_stable(behind)
            self._reminder.back_off(now_ms)
        else:
            self._reminder.stop()

    # --- flow control -----------------------------------------------------------------------------

    def _free_window(self, now_ms: int) -> int:
        """Return how many messages may be numbered now. If none, start or continue a pause."""
        room = LAG_MAX - self._received_upto + self._stable
        if room > 0:
            self._paused_ms = None
            return room
        if self._paused_ms is None:
            self._paused_ms = now_ms
        return 0

    @property
    def has_paused(self) -> bool:
        """Whether the coordinator is waiting for a member that is far behind."""
        return self._paused_ms is not None

    def slow(self, now_ms: int, patience_ms: int) -> tuple[int, ...]:
        """Return the members that have kept all others waiting for *patience_ms*."""
        if (
            self._paused_ms is None
            or self._free_window(now_ms)
            or now_ms - self._paused_ms < patience_ms
        ):
            return ()
        last = self._received_upto
        return tuple(node for node, upto in self._acks.items() if last - upto >= LAG_MAX)
