"""The witness's Raft role in one cluster: a voter without a log (docs/internals/ring.md 7.3).

Its `VoterState` holds its term, its vote and the last log position that it acknowledged. It does
not vote for a candidate with an older log. Like any voter, it answers each of the leader's
heartbeat *rounds* with a *promise* not to elect another leader for a while. That state must be on
disk before a response is sent.
"""

import json
from dataclasses import asdict, replace
from typing import Any, Final

from pcsx.common.lean import dataclass
from pcsx.ring.config import RingConfig
from pcsx.ring.log.lease import Promises
from pcsx.ring.messages import (
    App,
    AppResp,
    LogMessage,
    PreVote,
    PreVoteResp,
    Resigned,
    Vote,
    VoteResp,
)

COMPARE_MS: Final = 300
"""Time in ms for which candidates are collected before one of them gets a pre-vote."""
WITHHOLD_MS: Final = 1500
"""For how long a node gets no grants after the DC has asked about it. The DC asks more often."""


@dataclass(frozen=True, slots=True)
class VoterState:
    """A witness's durable state in one cluster. A witness that has lost it counts as a new one."""

    nonce: int
    """Identifies this registration. The cluster's configuration records it."""
    config: RingConfig
    """The cluster's configuration: its voters and their timers."""
    index: int = 0
    """Index of the log entry that has this configuration."""
    term: int = 0
    voted_for: int = 0
    last_term: int = 0
    last_index: int = 0
    """Index of the newest entry that was acknowledged."""

    def to_bytes(self) -> bytes:
        """Return the state as JSON."""
        fields = {**asdict(self), "config": self.config.to_bytes().decode()}
        return json.dumps(fields, sort_keys=True).encode()

    @classmethod
    def from_bytes(cls, data: bytes) -> VoterState:
        """Return the state that `to_bytes` wrote; raise ValueError, KeyError or TypeError."""
        fields: dict[str, Any] = json.loads(data)
        return cls(**{**fields, "config": RingConfig.from_bytes(fields["config"].encode())})


@dataclass(slots=True)
class _Candidate:
    log: tuple[int, int]
    heard_ms: int


class Witness:
    """Answers the voters of one cluster. Write `state` to disk before an answer is sent."""

    def __init__(self, state: VoterState, now_ms: int) -> None:
        """Start with *state*. Earlier promises are forgotten, so do not vote until they expire.

        A voter that has never been used has made no promises.
        """
        self.state = state
        self._promises = Promises()
        # Promises are not stored. A vote right after a restart could break one.
        if state.term:
            self._promises.startup_hold_until_ms = now_ms + state.config.longest_down_ms
        self._candidates: dict[int, _Candidate] = {}
        self._compare_from_ms = 0
        self._supported_ms = now_ms
        """The latest time at which this witness may have answered a leader."""

        self._began_ms = now_ms
        self._granted_ms: dict[int, int] = {}
        """When each node's lease was last renewed here (docs/internals/leases.md)."""
        self._withheld_until_ms: dict[int, int] = {}

    @property
    def _down_ms(self) -> int:
        return self.state.config.timers.down_ms

    def configure(self, config: RingConfig, index: int) -> None:
        """Use *config*, committed at *index*, if it is newer."""
        # A node that lags behind must not bring back removed nodes or old timers.
        if index > self.state.index and config.lineage == self.state.config.lineage:
            self.state = replace(self.state, config=config, index=index)

    def reenroll(self, config: RingConfig, index: int) -> None:
        """Use *config* after the cluster has enrolled again, possibly after `force-new`."""
        self.state = replace(self.state, config=config, index=index)

    def grant_lease(self, node: int, now_ms: int) -> bool:
        """Renew the lease of *node*, unless the DC is waiting for its end; return whether it is."""
        if now_ms < self._withheld_until_ms.get(node, 0):
            return False
        self._granted_ms[node] = now_ms
        return True

    def withhold_lease(self, node: int, now_ms: int) -> int:
        """Stop renewing the lease of *node* for a while; return the last renewal's age in ms."""
        self._withheld_until_ms[node] = now_ms + WITHHOLD_MS

        # Grants are not stored, so one may have been given just before a restart.
        return now_ms - self._granted_ms.get(node, self._began_ms)

    def receive(
        self, sender: int, boot: int, message: LogMessage, now_ms: int
    ) -> LogMessage | None:
        """Return the answer to *message* from the voter *sender* in its *boot*, or None."""
        match message:
            case PreVote():
                return self._on_pre_vote(sender, message, now_ms)
            case Vote():
                return self._on_vote(sender, message, now_ms)
            case App():
                return self._on_app(sender, boot, message, now_ms)
            case Resigned(term):
                if self._promises.leader == sender:
                    self._promises.void_term(term)
        return None

    def _is_up_to_date(self, message: PreVote | Vote) -> bool:
        state = self.state
        # The witness may be half of the quorum that committed an entry. A leader without that entry
        # would erase it.
        return (message.last_term, message.last_index) >= (state.last_term, state.last_index)

    def _promise_remaining_ms(self, message: PreVote | Vote, now_ms: int) -> int:
        if message.resigned:
            self._promises.void_term(message.resigned)
        return self._promises.remaining_ms(now_ms)

    def _on_pre_vote(self, sender: int, message: PreVote, now_ms: int) -> PreVoteResp:
        wait_ms = self._promise_remaining_ms(message, now_ms)
        granted = not wait_ms and message.term > self.state.term and self._is_up_to_date(message)
        if granted:
            wait_ms = self._compare_candidates(sender, message, now_ms)
            granted = not wait_ms
        term = message.term if granted else self.state.term
        return PreVoteResp(term, granted, wait_ms, now_ms)

    def _compare_candidates(self, sender: int, message: PreVote, now_ms: int) -> int:
        """Return the time in ms that *sender* must wait for candidates with a newer log."""
        candidates = {
            node: candidate
            for node, candidate in self._candidates.items()
            if now_ms - candidate.heard_ms <= 2 * COMPARE_MS
        }
        if not candidates:
            self._compare_from_ms = now_ms
        candidates[sender] = _Candidate((message.last_term, message.last_index), now_ms)
        self._candidates = candidates

        # Collect candidates for `COMPARE_MS`. Then only the best log, or the lowest id, may go on.
        remaining_ms = self._compare_from_ms + COMPARE_MS - now_ms
        if remaining_ms > 0:
            return remaining_ms
        best = max(candidates, key=lambda node: (candidates[node].log, -node))
        return 0 if best == sender else COMPARE_MS

    def _on_vote(self, sender: int, message: Vote, now_ms: int) -> VoteResp:
        wait_ms = self._promise_remaining_ms(message, now_ms)
        state = self.state
        # A vote during a promise would elect a second leader while the first still has its lease.
        if wait_ms or message.term < state.term:
            return VoteResp(state.term, False, wait_ms, now_ms)
        if message.term > state.term:
            state = replace(state, term=message.term, voted_for=0)
        # A second vote in one term could elect two leaders.
        granted = state.voted_for in (0, sender) and self._is_up_to_date(message)
        if granted:
            state = replace(state, voted_for=sender)
            self._candidates = {}
        self.state = state

        leaderless_ms = now_ms - self._supported_ms if granted else 0
        return VoteResp(state.term, granted, leaderless_ms, now_ms)

    def _on_app(self, sender: int, boot: int, message: App, now_ms: int) -> AppResp:
        state = self.state
        # Refuse a deposed leader, which would otherwise renew its lease.
        if message.term < state.term:
            return AppResp(state.term, False, 0, message.round, 0, now_ms)
        if message.term > state.term:
            state = replace(state, term=message.term, voted_for=0)

        self._supported_ms = now_ms
        if message.round:
            until_ms = now_ms + self._down_ms
            self._promises.give(sender, message.term, until_ms, boot=boot)
        position = (message.prev_term, message.prev_index)
        # If the position could go back, the witness would forget an entry that it helped to commit.
        if position > (state.last_term, state.last_index):
            state = replace(state, last_term=message.prev_term, last_index=message.prev_index)
        self.state = state
        return AppResp(state.term, True, message.prev_index, message.round, self._down_ms, now_ms)
