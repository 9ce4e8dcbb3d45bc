"""The Raft leader's lease, the voters' promises behind it, and read barriers (ReadIndex).

The leader periodically sends a numbered *round*. A voter that answers it *promises* not to elect
another node for a while. Once a quorum has answered, the leader holds a lease, which is 20 %
shorter than the promises to allow for clock drift.

Clocks are never compared between nodes. Only durations cross the network, along with *stamps*:
clock readings that are echoed back to the node that took them. A *boot* is one incarnation of a
node's daemon.
"""

from collections.abc import Mapping
from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.config import WITNESS
from pcsx.ring.messages import LogState, ReadIndex, ReadIndexResp
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import ReadBarrierResult
from pcsx.ring.quorum import Voters
from pcsx.ring.transport.frames import Boot

LEASE_PERCENT: Final = 80
"""Length of a lease, as a percentage of the shortest promise behind it."""


@dataclass(slots=True)
class Promises:
    """A voter's promise to a leader.

    While the promise lasts, the voter does not vote, pre-vote or campaign.
    """

    startup_hold_until_ms: int = 0
    """Until when a restarted voter acts as if bound, because it has forgotten its promises."""
    listen_until_ms: int = 0
    """Until when a restarted voter waits for handshakes from nodes that it does not know."""
    leader: int = 0
    term: int = 0
    until_ms: int = 0
    leader_boot: int = 0
    """Boot counter of the leader that holds the promise."""

    def remaining_ms(self, now_ms: int) -> int:
        """Return the time in ms for which this voter is still bound."""
        return max(0, self.startup_hold_until_ms - now_ms, self.until_ms - now_ms)

    def give(self, leader: int, term: int, until_ms: int, *, boot: int = 0) -> None:
        """Promise *leader*, in its current *boot*, not to elect another node before *until_ms*."""
        # A delayed round must not shorten a promise that a newer lease depends on.
        if (term, until_ms) >= (self.term, self.until_ms):
            self.leader = leader
            self.term = term
            self.until_ms = until_ms
            self.leader_boot = boot

    def holds_later_boot(self, node: int, boot: int, now_ms: int) -> bool:
        """Return whether a boot of *node* later than *boot* holds an unexpired promise."""
        return self.leader == node and self.leader_boot > boot and self.until_ms > now_ms

    def void_term(self, term: int) -> None:
        """Cancel promises to the leaders of terms up to *term*, which have resigned."""
        # The resignation of an earlier leader says nothing about the current leader's lease.
        if self.term <= term:
            self.until_ms = 0
        if self.leader and self.term == term:
            self._end_startup_hold()

    def void_boot(self, node: int) -> None:
        """Cancel the promise to *node*, whose daemon has exited."""
        if self.leader == node:
            self.until_ms = 0
            self._end_startup_hold()

    def _end_startup_hold(self) -> None:
        """Cancel the promises from before the restart, once the latest leader is gone.

        They were given to that leader, or to an earlier one whose lease had ended by its election.
        """
        # Nodes that joined while this one was down are unknown here, and one may be the leader.
        self.startup_hold_until_ms = min(self.startup_hold_until_ms, self.listen_until_ms)

    def void_if_leaderless(self, voters: Voters, reports: Mapping[int, LogState]) -> None:
        """Cancel all promises if every voter has reported that it is not the leader.

        A report from before the promise proves nothing, so the holder's report must be from at
        least the promise's term.
        """
        nodes = [node for node in voters.ids if node != WITNESS]
        # A voter that has not reported may be the leader, and still hold a lease.
        if any(node not in reports or reports[node].leading for node in nodes):
            return
        leader = reports.get(self.leader)
        if self.until_ms and (leader is None or leader.term < self.term):
            return
        self.until_ms = 0
        self._end_startup_hold()


@dataclass(frozen=True, slots=True)
class _Round:
    sent_ms: int
    stamps: dict[int, int]
    """Newest clock stamp of each node that had arrived before the round began."""


@dataclass(slots=True)
class Rounds:
    """A leader's rounds, the responses to them, and the resulting lease."""

    number: int = 0
    """Number of the newest round."""
    stamps: dict[int, int] = field(default_factory=dict)
    """Newest clock stamp of each node."""
    lease_until_ms: int = 0
    confirmed: int = 0
    """Number of the newest round that a quorum has answered."""
    confirmed_ms: int = 0
    """When the round `confirmed` was sent, in ms."""
    lease_ms: int = 0
    lease_from: dict[int, int] = field(default_factory=dict)
    """When the lease began, as a reading of each node's own clock."""
    _answers: dict[int, tuple[int, int]] = field(default_factory=dict)
    """Newest round that each node has answered, and its promise in ms."""
    _open_rounds: dict[int, _Round] = field(default_factory=dict)

    def begin(self, now_ms: int) -> int:
        """Return the number of a new round that is sent now."""
        self.number += 1
        self._open_rounds[self.number] = _Round(now_ms, dict(self.stamps))
        return self.number

    def stamp(self, node: int, stamp: int) -> None:
        """Record the clock stamp that came with an answer of *node*."""
        if stamp > self.stamps.get(node, 0):
            self.stamps[node] = stamp

    def forget(self, node: int) -> None:
        """Forget *node*, which has restarted and may have a different clock."""
        # A stamp of the old clock could lie in the new clock's future, and extend the lease there.
        self.stamps.pop(node, None)
        self.lease_from.pop(node, None)
        self._answers.pop(node, None)
        for round_ in self._open_rounds.values():
            round_.stamps.pop(node, None)

    def answer(self, me: int, node: int, round_: int, promise_ms: int, voters: Voters) -> bool:
        """Count a promise from *node*, and return whether it completes a quorum for a new round."""
        # An answer to a round that was never sent would confirm this leader in advance.
        if round_ > self.number or round_ <= self._answers.get(node, (0, 0))[0]:
            return False
        self._answers[node] = (round_, promise_ms)
        return self.count(me, voters)

    def count(self, me: int, voters: Voters) -> bool:
        """Renew the lease from the newest round that a quorum has answered; return True if new."""
        answered = {node: number for node, (number, _) in self._answers.items()}
        answered[me] = self.number
        newest = voters.agreed(answered)
        if newest <= self.confirmed or newest not in self._open_rounds:
            return False

        shortest_ms = min(
            (promise for number, promise in self._answers.values() if number >= newest),
            default=None,
        )
        sent = self._open_rounds[newest]
        self.confirmed = newest
        self.confirmed_ms = sent.sent_ms
        if shortest_ms is not None:
            self.lease_ms = shortest_ms * LEASE_PERCENT // 100

        # The lease counts from when the round was sent. Counted from the answer, a delay in the
        # network would let it outlast the promises.
        self.lease_until_ms = max(self.lease_until_ms, sent.sent_ms + self.lease_ms)
        self.lease_from = sent.stamps

        self._open_rounds = {
            number: open_round
            for number, open_round in self._open_rounds.items()
            if number >= newest
        }
        return True


@dataclass(slots=True)
class SeenLease:
    """The leader's lease as seen by a follower, on the follower's clock."""

    term: int = 0
    until_ms: int = 0
    confirmed_ms: int = 0
    """The newest stamp of this node from before a round that a quorum has answered."""

    def see(self, term: int, stamp: int, lease_ms: int) -> None:
        """Record that the lease in *term* lasts for *lease_ms* from this node's *stamp*."""
        # A lease belongs to one leader. Carried over, it would validate a leader without a quorum.
        if term > self.term:
            self.term = term
            self.until_ms = 0
        if term == self.term:
            self.until_ms = max(self.until_ms, stamp + lease_ms)
            self.confirmed_ms = max(self.confirmed_ms, stamp)


class ReadBarriers:
    """This node's pending linearizable reads.

    Each barrier asks the leader for its commit index, and passes once this node has applied the
    entries up to it. A *ticket* identifies the barrier to its caller.
    """

    def __init__(self, boot: Boot, out: Outbox) -> None:
        self._out = out
        # Each boot numbers its requests from its own starting point. Otherwise a late answer to an
        # earlier boot could pass a barrier with an old commit index.
        self._last_request_number = boot.first_request
        self._requests: dict[int, tuple[int, int]] = {}
        """The ticket and deadline of each request to the leader, by request number."""
        self._waiting: list[tuple[int, int]] = []
        """The index that must be applied first, and the ticket."""

    @property
    def deadline_ms(self) -> int | None:
        """When the first request times out."""
        return min((due_ms for _, due_ms in self._requests.values()), default=None)

    def ask(self, leader: int, ticket: int, give_up_ms: int) -> None:
        """Request the commit index of *leader* for the barrier *ticket*."""
        self._last_request_number += 1
        self._requests[self._last_request_number] = (ticket, give_up_ms)
        self._out.send((leader,), ReadIndex(self._last_request_number))

    def answer(self, asker: int, number: int, *, index: int | None) -> None:
        """Answer *asker* (0 for this node) with the commit index, or None if not the leader."""
        if asker:
            self._out.send((asker,), ReadIndexResp(number, index is not None, index or 0))
        else:
            refusal = "" if index is not None else "this node is not the leader"
            self._out.emit(ReadBarrierResult(number, refusal))

    def answered(self, message: ReadIndexResp, applied: int) -> None:
        """Handle the leader's response. This node has applied the entries up to *applied*."""
        if message.number not in self._requests:
            return
        ticket, _ = self._requests.pop(message.number)
        if not message.known:
            self._out.emit(ReadBarrierResult(ticket, "the node that was queried is not the leader"))
        # A read before the entries are applied here would miss acknowledged changes.
        elif message.index <= applied:
            self._out.emit(ReadBarrierResult(ticket))
        else:
            self._waiting.append((message.index, ticket))

    def applied(self, index: int) -> None:
        """Pass the barriers that waited for *index*."""
        for required_index, ticket in [item for item in self._waiting if item[0] <= index]:
            self._waiting.remove((required_index, ticket))
            self._out.emit(ReadBarrierResult(ticket))

    def give_up(self, now_ms: int) -> None:
        """Fail the barriers whose request has timed out."""
        for number in [n for n, (_, due_ms) in self._requests.items() if now_ms >= due_ms]:
            self._out.emit(
                ReadBarrierResult(self._requests.pop(number)[0], "the leader is not responding")
            )

    def refuse(self, reason: str) -> None:
        """Fail all barriers that are waiting for the leader's response."""
        for ticket, _ in self._requests.values():
            self._out.emit(ReadBarrierResult(ticket, reason))
        self._requests.clear()

    def refuse_all(self, reason: str) -> None:
        """Fail all barriers, including those that are waiting for entries to be applied."""
        self.refuse(reason)
        for _, ticket in self._waiting:
            self._out.emit(ReadBarrierResult(ticket, reason))
        self._waiting.clear()
