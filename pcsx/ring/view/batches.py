"""Batching at the coordinator, the node that assigns the total order of messages.

This module decides when each member is sent the newly ordered messages. A member on which a client
is waiting for a message gets it immediately, or under load together with a few more. A member
without readers gets several messages at once, later.

A member is *busy* if it sends so often that group messages can be held until the reply to its next
message, so that its processes wake up only once. If that next message does not come, the member may
itself be waiting for the held messages, so nothing is held for it for a while.
"""

from collections.abc import Iterable, Sequence, Set
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.view.total_order import BATCH_BYTES, BATCH_MESSAGES

BATCH_MS: Final = 1
"""Longest time for which the coordinator collects messages before it sends them."""
LOCAL_BATCH_MS: Final = 2
"""The same limit for a batch of group messages that all come from the coordinator's own clients."""
BATCH_FROM: Final = 4
"""Collect messages only if other nodes waited for at least this many in the previous batch."""
UNREAD_MS: Final = 10
"""Longest delay for a member on which no client reads any of the new messages."""
UNREAD_MESSAGES: Final = 8
UNREAD_BYTES: Final = 5000
"""Limits on what is held for such a member. A larger batch would delay the next messages."""
BUSY_MS: Final = 4
"""A member is busy if it sends again within this time. Messages wait no longer for it."""
NO_HOLD_MIN_MS: Final = 10
NO_HOLD_MAX_MS: Final = 1000
"""Minimum and maximum time for which holding is suspended after a hold has timed out."""

type Sends = dict[tuple[int, bool], list[int]]
"""Recipients, keyed by the first sequence number they lack and whether to use the fast path."""


@dataclass(slots=True, eq=False)
class _MemberProgress:
    node: int
    sent: int = 0
    """Highest sequence number that it was sent."""
    sent_size: int = 0
    """Bytes of all messages up to that one."""
    heard_ms: int = -BUSY_MS
    expected_ms: int = 0
    """By when it will send again; 0 if it is not busy."""
    is_answered: bool = True
    """Whether its last message has been sent back to it with a sequence number."""
    held_until_ms: int | None = None
    """Until when messages are held in expectation of its next one."""
    no_hold_ms: int = NO_HOLD_MIN_MS
    no_hold_until_ms: int = 0


class Batches:
    """Tracks what each of *nodes* has been sent.

    The *batch* is what no member has been sent yet.
    """

    def __init__(self, nodes: Iterable[int]) -> None:
        self._by_node = {node: _MemberProgress(node) for node in nodes}
        self._members = tuple(self._by_node.values())
        self._last_seq = 0
        self._size = 0
        """Bytes of all numbered messages."""
        self._last_broadcast_seq = 0
        """Highest sequence number of a message that all members need."""

        self._batch_count = 0
        """Number of messages in the batch."""
        self._awaited_count = 0
        """Number of messages in the batch whose ordering another node is waiting for."""
        self._waiting_nodes: set[int] = set()
        """Nodes on which a client is waiting for the batch."""

        self._flushed_ms = -BATCH_MS
        self._was_large = False
        """Whether the last batch was so large that it is worth collecting the next one."""
        self._unread_due_ms: int | None = None
        """When to send the outstanding messages to the members without readers."""
        self.deadline_ms: int | None = None
        """When to call `overdue`."""

    def sent(self, node: int) -> int:
        """Return the highest sequence number that *node* was sent."""
        return self._by_node[node].sent

    def heard(self, node: int, now_ms: int) -> None:
        """Record that *node* has sent new messages, and is waiting for them to be ordered."""
        member = self._by_node[node]
        is_busy = now_ms - member.heard_ms < BUSY_MS and now_ms >= member.no_hold_until_ms
        member.heard_ms = now_ms
        member.is_answered = False
        member.expected_ms = now_ms + BUSY_MS if is_busy else 0
        if member.held_until_ms is not None:
            member.no_hold_ms = NO_HOLD_MIN_MS
        self._waiting_nodes.add(node)

    def add(self, size: int, readers: Set[int] | None, is_awaited: bool) -> None:
        """Add a message for *readers*, or for all. *is_awaited*: others wait for its order."""
        self._last_seq += 1
        self._size += size
        self._batch_count += 1
        self._awaited_count += is_awaited
        if readers is None:
            self._last_broadcast_seq = self._last_seq
            readers = self._by_node.keys()
        self._waiting_nodes.update(readers)

    def take(self, now_ms: int, more: bool) -> Sends:
        """Return what to send now; keep collecting under load or while *more* events are queued.

        Collecting also pays off while only local clients are waiting, because their messages have
        already been delivered.
        """
        count = self._batch_count
        last = self._last_seq
        only_group_messages = self._last_broadcast_seq <= last - count
        is_full = count >= BATCH_MESSAGES

        ready = []
        for member in self._members:
            if last - member.sent >= BATCH_MESSAGES or self._size - member.sent_size >= BATCH_BYTES:
                is_full = True
            if member.node not in self._waiting_nodes:
                continue

            # Hold group messages for a busy member until its next message, which is expected soon.
            if only_group_messages and member.is_answered and now_ms < member.expected_ms:
                if member.held_until_ms is None:
                    member.held_until_ms = member.expected_ms
            else:
                ready.append(member)

        if is_full:
            return self._flush(self._members, now_ms)

        # Under load, or if no other node awaits the order, keep a minimum gap between batches.
        send_at_ms = now_ms
        if ready and (self._was_large or not self._awaited_count):
            is_local = only_group_messages and not self._awaited_count and count > 1
            send_at_ms = max(now_ms, self._flushed_ms + (LOCAL_BATCH_MS if is_local else BATCH_MS))
        if not more and now_ms == send_at_ms:
            return self._flush(ready, now_ms)

        hold_deadlines = [peer.held_until_ms for peer in self._members]
        self.deadline_ms = min(
            ms for ms in (send_at_ms, self._unread_due_ms, *hold_deadlines) if ms is not None
        )
        return {}

    def overdue(self, now_ms: int) -> Sends:
        """Return the sends whose deadline has passed."""
        late = []
        for member in self._members:
            if member.held_until_ms is not None and member.held_until_ms <= now_ms:
                # The expected message has not come, so suspend holding, for longer each time.
                member.expected_ms = 0
                member.no_hold_until_ms = now_ms + member.no_hold_ms
                member.no_hold_ms = min(4 * member.no_hold_ms, NO_HOLD_MAX_MS)
                late.append(member.node)
        if self._unread_due_ms is not None and self._unread_due_ms <= now_ms:
            return self._flush(self._members, now_ms)
        if not late:
            return self.take(now_ms, False)
        self._waiting_nodes.update(late)
        return self._flush(
            [peer for peer in self._members if peer.node in self._waiting_nodes], now_ms
        )

    def _flush(self, ready: Sequence[_MemberProgress], now_ms: int) -> Sends:
        """Return the sends that bring the members in *ready* up to date, and schedule the rest."""
        last = self._last_seq
        size = self._size
        sends: Sends = {}
        for member in ready:
            if (sent := member.sent) < last:
                is_small = last - sent <= BATCH_MESSAGES and size - member.sent_size <= BATCH_BYTES
                is_direct = is_small and sent >= self._last_broadcast_seq
                sends.setdefault((sent + 1, is_direct), []).append(member.node)
                member.sent = last
                member.sent_size = size
            member.is_answered = True
            member.held_until_ms = None

        if ready and self._batch_count:
            self._was_large = self._awaited_count >= BATCH_FROM
            self._flushed_ms = now_ms
        self._batch_count = self._awaited_count = 0
        self._waiting_nodes.clear()

        # The next deadline is the earliest end of a hold, or the time for the members without
        # readers that are still behind.
        due_ms = unread_ms = None
        for member in self._members:
            if (until_ms := member.held_until_ms) is None:
                if member.sent == last:
                    continue
                if last - member.sent >= UNREAD_MESSAGES or size - member.sent_size >= UNREAD_BYTES:
                    self._unread_due_ms = now_ms  # after the answers of this step
                elif self._unread_due_ms is None:
                    self._unread_due_ms = now_ms + UNREAD_MS
                until_ms = unread_ms = self._unread_due_ms
            if due_ms is None or until_ms < due_ms:
                due_ms = until_ms
        self._unread_due_ms = unread_ms
        self.deadline_ms = due_ms
        return sends
