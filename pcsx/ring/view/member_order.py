"""An ordinary member's role in totally ordered multicast (see `total_order.py`).

The member sends its messages to the coordinator within a window, acknowledges the ordered messages
that it receives, and requests the ones that were lost. A message is *stable* once every member has
received it. As in Totem, SAFE messages are delivered only then, and AGREED ones immediately.

AGREED messages of process groups use the *direct path*, a fast path that bypasses the heartbeat
process and has its own encoding. That is safe because retransmissions always take the normal path.
"""

from collections.abc import Sequence
from typing import Final

from pcsx.ring.fixed_format import DATA, OrderedMessage, head_of, pack_data
from pcsx.ring.messages import Ack, Data, Nack
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import View
from pcsx.ring.retry import RetryTimer
from pcsx.ring.view.total_order import (
    BATCH_MESSAGES,
    REMINDER_MS,
    WINDOW_BYTES,
    WINDOW_MESSAGES,
    Readers,
    TotalOrder,
)

NACK_MS: Final = (10, 200)
"""Initial and maximum delay before missing messages are requested."""
NACK_RANGES: Final = 16
"""Largest number of missing ranges that are requested at a time."""
RESEND_MS: Final = (20, 200)
"""Initial and maximum delay before messages are sent to the coordinator again."""
ACK_MS: Final = 20
ACK_EVERY: Final = 256


class MemberOrder(TotalOrder):
    """Total ordering on a member that is not the coordinator."""

    def __init__(self, me: int, view: View, out: Outbox, readers: Readers) -> None:
        super().__init__(me, view, out, readers)
        self._coordinator = (view.id.coordinator,)
        self._head = head_of(DATA, view.id)
        # as a sender
        self._ordered_upto = 0
        """Highest number of this node's own messages that has come back ordered."""
        self._window_bytes = 0
        self._resend = RetryTimer(*RESEND_MS)
        # as a receiver
        self._highest_seq = 0
        """Highest sequence number that the coordinator is known to have assigned."""
        self._acked = 0
        self._ack_due_ms: int | None = None
        self._nack = RetryTimer(*NACK_MS)
        self._nack_count = 0
        self._stable_poll = RetryTimer(*REMINDER_MS)

    @property
    def deadline_ms(self) -> int | None:
        """Return when `tick` is due."""
        earliest_ms = self._ack_due_ms
        for due_ms in (
            self._resend.due_ms,
            self._nack.due_ms,
            self._stable_poll.due_ms,
            self._queue_due_ms,
        ):
            if due_ms is not None and (earliest_ms is None or due_ms < earliest_ms):
                earliest_ms = due_ms
        return earliest_ms

    def tick(self, now_ms: int) -> None:
        """Handle expired timers."""
        if self._queue_due_ms is not None and now_ms >= self._queue_due_ms:
            self._send_waiting(now_ms)
        if self._resend.is_due(now_ms):
            self._resend_unordered(now_ms)
        if self._ack_due_ms is not None and now_ms >= self._ack_due_ms:
            last = self._items.get(self._received_upto)
            self._send_ack(direct=last is not None and self._is_group_message(last[-1]))
        if self._stable_poll.is_due(now_ms):
            self._send_ack(asks=True)
            self._stable_poll.back_off(now_ms)
        if self._nack.is_due(now_ms):
            self._request_missing(now_ms)

    # --- sending ----------------------------------------------------------------------------------

    def _send_waiting(self, now_ms: int) -> None:
        """Send the waiting messages, as many as the window allows."""
        queue = self._queue

        # While more events are queued, defer sending to the next tick, so that their messages
        # share one batch. A full batch is sent at once.
        if queue and self._out.batching and len(queue) < BATCH_MESSAGES:
            self._queue_due_ms = now_ms
            return
        self._queue_due_ms = None

        first = number = self._next_send_number
        batch = []
        is_direct = True
        while queue:
            safe, payload = message = queue[0]
            window_bytes = self._window_bytes + len(payload)
            in_flight = number - 1 - self._ordered_upto
            # Stop at a full window. An empty one admits a message of any size.
            if in_flight and (in_flight >= WINDOW_MESSAGES or window_bytes > WINDOW_BYTES):
                break

            self._undelivered[number] = queue.popleft()
            self._window_bytes = window_bytes
            number += 1
            batch.append(message)
            if is_direct and (safe or not self._is_group_message(payload)):
                is_direct = False

        if not batch:
            return
        self._next_send_number = number
        if is_direct:
            self.outlet.send_direct(self._coordinator, pack_data(self._head, first, batch))
        else:
            self._out.send(self._coordinator, Data(self.view.id, first, tuple(batch)))
        self._resend.start(now_ms)

    def _is_group_message(self, payload: bytes) -> bool:
        """Return whether *payload* is for a process group, and so may take the direct path."""
        return self._readers(payload) is not None

    def _resend_unordered(self, now_ms: int) -> None:
        first = self._ordered_upto + 1
        batch = tuple(self._undelivered[number] for number in range(first, self._next_send_number))
        if batch:
            self._out.send(self._coordinator, Data(self.view.id, first, batch))
            self._resend.back_off(now_ms)
        else:
            self._resend.stop()

    def _mark_ordered(self, number: int) -> None:
        """Advance the send window past this node's messages up to *number*."""
        while self._ordered_upto < number:
            self._ordered_upto += 1
            _, payload = self._undelivered[self._ordered_upto]
            self._window_bytes -= len(payload)
            self._resend.stop()

    # --- receiving --------------------------------------------------------------------------------

    def on_ordered(
        self, first: int, stable: int, items: Sequence[OrderedMessage], now_ms: int
    ) -> None:
        """Store ordered messages, deliver the next ones, and schedule requests for missing ones."""
        # The coordinator reminds a member to acknowledge by sending no items. The same message
        # announces stability, so it counts as a reminder only if it makes nothing newly stable,
        # and some messages held here are not stable yet.
        is_reminder = not items and stable <= self._stable and self._stable < self._received_upto
        old_acked = self._acked
        old_received_upto = self._received_upto

        self.store(first, items)
        self._highest_seq = max(self._highest_seq, first + len(items) - 1)
        for sender, number, _, _ in items:
            if sender == self._me and number < self._next_send_number:
                self._mark_ordered(number)
        if self._ordered_upto < self._next_send_number - 1:
            self._resend.start(now_ms)

        self._stable = max(self._stable, min(stable, self._highest_seq))
        self._deliver()
        self._discard_stable()
        self._schedule_nack(now_ms, filled=self._received_upto > old_received_upto)
        self._schedule_ack(now_ms)

        # Repeat the last acknowledgement if it already covered all that the coordinator has sent
        # (up to `first - 1`), because then it was lost. In the other cases, a new acknowledgement
        # or a request for the missing messages has been sent or scheduled above.
        if is_reminder:
            had_acked_all = old_acked == self._acked == self._received_upto
            is_nothing_missing = self._received_upto == first - 1
            if had_acked_all and is_nothing_missing:
                self._send_ack()

        if self._queue:
            self._send_waiting(now_ms)

    def on_agreed(
        self, first: int, stable: int, items: Sequence[OrderedMessage], now_ms: int
    ) -> None:
        """A faster version of `on_ordered`, for *items* that are all AGREED."""
        sequence = self._delivered
        # The fast path requires that nothing is missing or waiting to be delivered.
        if not (items and first - 1 == sequence == self._highest_seq):
            self.on_ordered(first, stable, items, now_ms)
            return

        stored = self._items
        me = self._me
        for item in items:
            sequence += 1
            stored[sequence] = item
            sender, number, _, _ = item
            if sender == me and number < self._next_send_number:
                self._mark_ordered(number)
                self._undelivered.pop(number, None)
        self._received_upto = self._highest_seq = self._delivered = sequence
        self.outlet.deliver(first, items)

        if self._ordered_upto < self._next_send_number - 1:
            self._resend.start(now_ms)
        if stable > self._stable:
            self._stable = min(stable, sequence)
            self._discard_stable()
        if self._ack_due_ms is None or sequence - self._acked >= ACK_EVERY:
            self._schedule_ack(now_ms)
        if self._queue:
            self._send_waiting(now_ms)

    def _schedule_nack(self, now_ms: int, *, filled: bool) -> None:
        """Schedule requests for missing messages. *filled* means that some have just arrived."""
        if filled or self._received_upto == self._highest_seq:
            self._nack.stop()
            self._nack_count = 0
        if self._received_upto < self._highest_seq:
            self._nack.start(now_ms)

    def _request_missing(self, now_ms: int) -> None:
        """Request missing messages: from the coordinator first, then from each member in turn."""
        others = (node for node in self.view.nodes if node not in (self._me, *self._coordinator))
        holders = (*self._coordinator, *others)
        holder = holders[self._nack_count % len(holders)]
        first = self._received_upto + 1
        for _ in range(NACK_RANGES):
            last = first
            while last < self._highest_seq and last + 1 not in self._items:
                last += 1
            self._out.send((holder,), Nack(self.view.id, first, last))
            first = last + 1
            while first in self._items:
                first += 1
            if first > self._highest_seq:
                break
        self._nack_count += 1
        self._nack.back_off(now_ms)

    def _schedule_ack(self, now_ms: int) -> None:
        """Acknowledge immediately if a SAFE message is waiting, and otherwise a little later."""
        unacked = self._received_upto - self._acked
        is_safe_pending = self._delivered < self._received_upto
        if unacked and (is_safe_pending or unacked >= ACK_EVERY):
            self._send_ack()
        elif unacked and self._ack_due_ms is None:
            self._ack_due_ms = now_ms + ACK_MS
        if is_safe_pending:
            self._stable_poll.start(now_ms)
        else:
            self._stable_poll.stop()

    def _send_ack(self, *, asks: bool = False, direct: bool = False) -> None:
        """Acknowledge all that was received. *asks* requests the stable sequence number."""
        self._acked = self._received_upto
        self._ack_due_ms = None
        self._out.send(self._coordinator, Ack(self.view.id, self._acked, asks), direct=direct)
