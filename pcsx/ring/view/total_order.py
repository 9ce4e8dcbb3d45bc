"""Totally ordered multicast within one *view* (membership): the base class of both roles.

A `TotalOrder` lives as long as its view. A member (`member_order.py`) sends its messages to the
coordinator until it sees them ordered. The coordinator (`coordinator_order.py`) numbers them and
sends them to all members. A member requests missing numbers, and any member may answer. AGREED
messages are delivered in order as they arrive, and SAFE messages once they are *stable*, that is,
held by all members. When the view ends, recovery uses `have`, `copy`, `store` and `finish`. An idle
view sends nothing.
"""

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterable, Sequence, Set
from typing import Final, Protocol

from pcsx.ring.fixed_format import OrderedMessage, UnorderedMessage
from pcsx.ring.messages import Ack, Nack, Ordered
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import Deliver, SendFrame, View, ViewId
from pcsx.ring.transport.frames import Transmit

BATCH_MESSAGES: Final = 64
BATCH_BYTES: Final = 256 * 1024
WINDOW_MESSAGES: Final = 64
WINDOW_BYTES: Final = 256 * 1024
"""Largest size of a sender's messages that are not ordered yet."""
REMINDER_MS: Final = (50, 400)

type Readers = Callable[[bytes], Set[int] | None]
"""Returns the nodes on which a client waits for a message, or None for all nodes."""


class Outlet(Protocol):
    """Receives the two most frequent outputs of a `TotalOrder`. The rest go to the `Outbox`."""

    def deliver(self, first: int, items: Sequence[OrderedMessage]) -> None:
        """Deliver *items*, which have the sequence numbers from *first* on."""

    def send_direct(self, nodes: Sequence[int], data: bytes) -> None:
        """Send *data* to *nodes*, on the direct path if there is one."""


class EffectOutlet:
    """The default outlet, which emits these outputs as effects too."""

    def __init__(self, view: ViewId, out: Outbox) -> None:
        self._view = view
        self._out = out

    def deliver(self, first: int, items: Sequence[OrderedMessage]) -> None:
        """Emit a `Deliver` for each of *items*."""
        for sequence, (sender, _, _, payload) in enumerate(items, first):
            self._out.emit(Deliver(self._view, sequence, sender, payload))

    def send_direct(self, nodes: Sequence[int], data: bytes) -> None:
        """Emit the frame that sends *data* to *nodes*."""
        self._out.emit(SendFrame(Transmit(tuple(nodes), data, True)))


class TotalOrder(ABC):
    """The ordered messages of one view, as seen by the member *me*.

    The coordinator sends a message immediately only to the nodes that *readers* returns. Such
    messages belong to process groups. Unless they are SAFE, they are first sent on the *direct
    path*, which bypasses the heart (the heartbeat process).
    """

    def __init__(self, me: int, view: View, out: Outbox, readers: Readers) -> None:
        assert me in view.nodes
        self.view = view
        self.outlet: Outlet = EffectOutlet(view.id, out)
        self._me = me
        self._out = out
        self._readers = readers

        self._queue: deque[UnorderedMessage] = deque()
        self._queue_due_ms: int | None = None
        """When to send the queue, if that was deferred to collect a batch."""
        self._next_send_number = 1
        self._undelivered: dict[int, UnorderedMessage] = {}
        """This node's messages by their number, from when they are sent until they are delivered.
        """

        self._items: dict[int, OrderedMessage] = {}
        self._kept_from = 1
        """Messages before this sequence number were stable and delivered, and are discarded."""
        self._received_upto = 0
        """Every message up to this sequence number was received."""
        self._delivered = 0
        self._stable = 0

    @property
    @abstractmethod
    def deadline_ms(self) -> int | None:
        """Return when `tick` is due."""

    @abstractmethod
    def tick(self, now_ms: int) -> None:
        """Handle expired timers."""

    def multicast(self, payload: bytes, *, safe: bool, now_ms: int) -> None:
        """Send *payload* in total order."""
        self._queue.append((safe, payload))
        self._send_waiting(now_ms)

    @abstractmethod
    def _send_waiting(self, now_ms: int) -> None:
        """Send as many of this node's waiting messages as may be sent now."""

    @property
    def is_settled(self) -> bool:
        """Whether no message is waiting to be sent or delivered."""
        delivered_and_kept = self._delivered - self._kept_from + 1
        return len(self._items) == delivered_and_kept and not self._queue

    @property
    def has_paused(self) -> bool:
        """Whether the coordinator is waiting for a member that is far behind."""
        return False

    def slow(self, now_ms: int, patience_ms: int) -> tuple[int, ...]:
        """Return the members that have kept all others waiting for *patience_ms*."""
        return ()

    # --- messages: a node ignores those that are not for its role ---------------------------------

    def on_data(
        self, sender: int, first: int, messages: Sequence[UnorderedMessage], now_ms: int
    ) -> None:
        """Number the messages of a member: each once, in the order of its sender."""
        return

    def on_ack(self, sender: int, message: Ack, now_ms: int) -> None:
        """Record how many messages a member has."""
        return

    def on_ordered(
        self, first: int, stable: int, items: Sequence[OrderedMessage], now_ms: int
    ) -> None:
        """Store ordered messages, deliver the next ones, and plan requests for missing ones."""
        return

    def on_agreed(
        self, first: int, stable: int, items: Sequence[OrderedMessage], now_ms: int
    ) -> None:
        """A faster version of `on_ordered`, for *items* that are all AGREED."""
        return

    def on_nack(self, sender: int, message: Nack) -> None:
        """Send the requested messages that are held here."""
        self.copy((sender,), message.first, min(message.last, message.first + 4 * BATCH_MESSAGES))

    # --- held messages ----------------------------------------------------------------------------

    def _deliver(self) -> None:
        """Deliver up to the first message that is missing, or is SAFE and not stable."""
        first = self._delivered + 1
        ready = []
        for sequence in range(first, self._received_upto + 1):
            sender, number, safe, _ = item = self._items[sequence]
            if safe and sequence > self._stable:
                break
            if sender == self._me:
                self._undelivered.pop(number, None)
            ready.append(item)
        if ready:
            self._delivered += len(ready)
            self.outlet.deliver(first, ready)

    def _discard_stable(self) -> None:
        """Drop the messages that all members hold and this one has delivered."""
        items = self._items
        end = min(self._stable, self._delivered) + 1
        for sequence in range(self._kept_from, end):
            del items[sequence]
        self._kept_from = max(self._kept_from, end)

    def _send_items(self, nodes: Iterable[int], first: int, last: int) -> None:
        """Send the messages from *first* to *last* through the heart, in pieces of limited size."""
        targets = tuple(nodes)
        chunk: list[OrderedMessage] = []
        size = 0
        for item in [self._items[sequence] for sequence in range(first, last + 1)]:
            *_, payload = item
            if chunk and (len(chunk) >= BATCH_MESSAGES or size + len(payload) > BATCH_BYTES):
                self._out.send(targets, Ordered(self.view.id, first, self._stable, tuple(chunk)))
                first += len(chunk)
                chunk = []
                size = 0
            chunk.append(item)
            size += len(payload)
        self._out.send(targets, Ordered(self.view.id, first, self._stable, tuple(chunk)))

    # --- the end of the view ----------------------------------------------------------------------

    @property
    def upto(self) -> int:
        """Return the last sequence number up to which nothing is missing."""
        return self._received_upto

    @property
    def stable(self) -> int:
        """Return the last sequence number up to which all members hold every message."""
        return self._stable

    def have(self) -> tuple[tuple[int, int], ...]:
        """Return the ranges of sequence numbers whose messages are held here."""
        return tuple(self._ranges(self._kept_from, max(self._items, default=0)))

    def _ranges(self, first: int, last: int) -> list[tuple[int, int]]:
        """Return the unbroken ranges of the messages from *first* to *last* that are held here."""
        ranges: list[tuple[int, int]] = []
        for sequence in sorted(number for number in self._items if first <= number <= last):
            if ranges and ranges[-1][1] == sequence - 1:
                ranges[-1] = (ranges[-1][0], sequence)
            else:
                ranges.append((sequence, sequence))
        return ranges

    def copy(self, nodes: Iterable[int], first: int, last: int) -> None:
        """Send the messages from *first* to *last* that are held here to *nodes*."""
        for start, end in self._ranges(first, last):
            self._send_items(nodes, start, end)

    def store(self, first: int, items: Sequence[OrderedMessage]) -> None:
        """Store *items*, numbered from *first* on, without delivering them."""
        for sequence, item in enumerate(items, first):
            if sequence > self._received_upto:
                self._items.setdefault(sequence, item)
        while self._received_upto + 1 in self._items:
            self._received_upto += 1

    def finish(self, cut: int, safe: int) -> list[Deliver]:
        """Deliver the messages up to *cut*, except those that must follow the transitional view.

        Return these instead. They start at the first SAFE message that not every member is known to
        hold; all members hold the messages up to *safe*.
        """
        assert self.upto >= cut, f"the view ends at {cut}, but {self.upto + 1} is missing"
        late: list[Deliver] = []
        while self._delivered < cut:
            self._delivered += 1
            sender, number, is_safe, payload = self._items[self._delivered]
            if sender == self._me:
                self._undelivered.pop(number, None)
            deliver = Deliver(self.view.id, self._delivered, sender, payload)
            if late or (is_safe and self._delivered > max(safe, self._stable)):
                late.append(deliver)
            else:
                self._out.emit(deliver)
        return late

    def unsent(self) -> list[UnorderedMessage]:
        """Return this node's undelivered messages, in order."""
        return [*(self._undelivered[number] for number in sorted(self._undelivered)), *self._queue]
