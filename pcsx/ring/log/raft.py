"""The Raft state machine.

`Log` implements Raft with PreVote, CheckQuorum, leases, learners, snapshots, ReadIndex, leadership
transfer and joint consensus. It accepts messages only from the members of its node's *view* (the
current membership). Data that other nodes rely on is written to disk before any message that
depends on it is sent. After each event, call `settle` to send the messages that are due.

The work is split into modules, each of which builds on the previous ones: `replication`,
`elections`, `reconfiguration`, `applying`, `append_entries` and `solo_rule`.

A *boot* is one incarnation of a node's daemon. A *promise* is a voter's commitment not to elect
another leader for a while (`lease.py`). An *amnesiac* has lost acknowledged entries.
"""

from collections.abc import Callable, Mapping
from random import Random
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.config import RingConfig
from pcsx.ring.feature_levels import FEATURES, Range
from pcsx.ring.log.append_entries import Follower, Leader
from pcsx.ring.log.applying import Applier, Snapshots
from pcsx.ring.log.elections import Elections
from pcsx.ring.log.reconfiguration import Reconfiguration
from pcsx.ring.log.replication import Replication
from pcsx.ring.log.solo_rule import SoloRule
from pcsx.ring.log.state import Candidate, Following, Leading, RaftState
from pcsx.ring.messages import (
    App,
    AppResp,
    InstallSnap,
    LogMessage,
    LogState,
    PreVote,
    PreVoteResp,
    ReadIndex,
    ReadIndexResp,
    Resigned,
    SnapResp,
    TimeoutNow,
    Vote,
    VoteResp,
)
from pcsx.ring.outbox import Durable, Outbox
from pcsx.ring.port import (
    ConfigCommitted,
    Leadership,
    Proposed,
    ReadBarrierResult,
    Recovered,
    Restore,
)
from pcsx.ring.quorum import waits_for_all, weights
from pcsx.ring.transport.frames import Boot, FeatureOffer
from pcsx.values import Now, earlier

_NOT_APPLYING = (
    "this node is not applying changes, because its disk failed or its state has diverged from "
    "the replicated log"
)


@dataclass(frozen=True, slots=True)
class LogStatus:
    """State of a node's log, as `pcsx ring status` shows it."""

    role: str
    term: int
    leader: int
    commit: int
    lease_ms: int
    """Remaining time in ms of the leader's lease, as this node sees it."""


LISTEN_MS: Final = 1200
"""How long a restarted node refrains from electing a leader.

Nodes that joined while it was down retry their handshakes every second, so it learns of them within
this time.
"""


class Log(RaftState):
    """The replicated log of node *me* in the boot *boot*."""

    def __init__(
        self,
        me: int,
        boot: Boot,
        recovered: Recovered,
        random: Random,
        out: Outbox,
        on_config: Callable[[RingConfig, bool], None],
        features: Range = FEATURES,
    ) -> None:
        super().__init__(me, boot, recovered, random, out, on_config, features)
        self._replication = replication = Replication(self)
        self._elections = elections = Elections(self, replication)
        self.reconfiguration = reconfiguration = Reconfiguration(self, replication)
        self.snapshots = Snapshots(self, elections)
        self._applier = applier = Applier(
            self, replication, elections, reconfiguration, self.snapshots
        )
        self._leader = Leader(self, replication, elections, reconfiguration, applier)
        self._follower = Follower(self, elections, applier)
        self.solo = SoloRule(self, elections)
        self._reported: tuple[int, int, bool] | None = None
        """Term, leader and `is_leading` of the last report."""

    # --- queries ----------------------------------------------------------------------------------

    @property
    def report(self) -> LogState:
        """The facts about this log that other nodes need to elect a leader."""
        leading = isinstance(self.role, Leading)
        if isinstance(self.role, Candidate):
            leading = not self.role.pre
        return LogState(
            term=self.term,
            last_term=self.entries.last_term,
            last_index=self.last_index,
            commit=self.commit_index,
            leading=leading,
            amnesiac=not self.can_vote,
            blocked=self.blocked or self.diverged,
        )

    def sees_lease(self, term: int, now: Now) -> bool:
        """Return whether the leader of *term* has a valid lease, by this node's clock.

        Only then may this node execute that leader's orders.
        """
        role = self.role
        seen = self.seen_lease
        if isinstance(role, Leading):
            # Orders without a lease could start a service that a newer leader starts elsewhere.
            return role.noop_committed and term == self.term and now.ms < role.rounds.lease_until_ms
        # The lease of one term does not cover the orders of another.
        return term == seen.term == self.term and now.ms < seen.until_ms

    @property
    def confirmed_ms(self) -> int | None:
        """The latest time at which a quorum is known to have confirmed a leader, or None."""
        own_ms = 0
        role = self.role
        if isinstance(role, Leading) and role.noop_committed:
            own_ms = role.rounds.confirmed_ms
        return max(own_ms, self.seen_lease.confirmed_ms) or None

    def last_contact_ms(self, node: int) -> int | None:
        """Return when *node* last had contact with a leader, at the latest; None unless leading.

        A node keeps quorum only for a fixed time after such a contact, so the wait for its watchdog
        counts from here. The result is the later of two times: when its last clock stamp reached
        this leader, and when a quorum can last have confirmed an earlier leader
        (docs/internals/watchdogs.md).
        """
        if not isinstance(self.role, Leading):
            return None
        return max(self.role.predecessor_ms, self.role.stamped_ms.get(node, 0))

    def status(self, now: Now) -> LogStatus:
        """Return the state of the log as administrators see it."""
        role = "follower"
        until_ms = self.seen_lease.until_ms
        match self.role:
            case Leading() as leading:
                role = "leader"
                until_ms = leading.rounds.lease_until_ms
            case Candidate(pre=pre):
                role = "precandidate" if pre else "candidate"

        if self.out.failed:
            role = "disk failed"
        elif self.amnesiac:
            role = "amnesiac"
        elif self.me not in self.voters.ids:
            role = "learner"
        elif self.diverged:
            role = "diverged"
        elif self.blocked and role == "follower":
            role = "blocked"

        return LogStatus(
            role,
            term=self.term,
            leader=self.leader,
            commit=self.commit_index,
            lease_ms=max(0, until_ms - now.ms),
        )

    @property
    def deadline_ms(self) -> int | None:
        """When `tick` is due."""
        due_ms = earlier(self.reads.deadline_ms, self.tickets_due_ms)
        role = self.role
        if isinstance(role, Following):
            due_ms = earlier(due_ms, role.deferred_until_ms)
            return earlier(due_ms, role.due_ms) if self._elections.can_campaign else due_ms
        if isinstance(role, Candidate):
            return earlier(due_ms, min(role.give_up_ms, role.resend_ms))
        return earlier(due_ms, self._leader.deadline_ms(role))

    # --- events -----------------------------------------------------------------------------------

    def begin(self, now: Now) -> None:
        """Start the log. This node does not vote until any promise from an earlier boot expires."""
        if self.boot.counter > 1:  # on the first boot, no node can have joined unnoticed
            self.promises.listen_until_ms = now.ms + LISTEN_MS
        self.blocked = waits_for_all(self.voters.newest) and len(self.voters.ids) > 1
        self.role = Following(0, self.election_timeout(now))
        self.out.emit(Restore(self.snapshot.index, self.snapshot.state))
        self.out.emit(ConfigCommitted(self.snapshot.index, self.snapshot.config))
        self._applier.apply_stored_commits()
        # Promises are not stored, so a vote right after a restart could break one.
        hold_ms = max(self.committed_config.longest_down_ms, self.voters.newest.longest_down_ms)
        self.promises.startup_hold_until_ms = now.ms + hold_ms
        self.supported_ms = now.ms

    def view_changed(self, members: Mapping[int, Boot], now: Now) -> None:
        """Accept messages only from *members*, in the given boots."""
        restarted = [node for node, boot in members.items() if self.members.get(node) != boot]
        self.members = dict(members)
        self._unblock_if_all_voters_present()
        self.solo.go_solo_if_partner_lost_log(now)
        match self.role:
            case Leading() as leading:
                self._leader.view_changed(leading, restarted, now)
            case Following(leader) as following:
                if leader and leader not in members:
                    self._elections.lose_leader()
                    if following.due_ms is not None:
                        following.due_ms = min(following.due_ms, self.election_timeout(now))
            case Candidate():
                if not self.voters.have_quorum(self.with_witness(members)):
                    self._elections.follow(0, now)

    def set_witness_reachable(self, reachable: bool, now: Now) -> None:
        """Record whether the witness is reachable. A leader notices its loss through its rounds."""
        if reachable == self.witness_reachable:
            return
        self.witness_reachable = reachable
        if reachable and self.voters.has_witness:
            self._unblock_if_all_voters_present()
            self._elections.on_witness_reachable(now)

    def _unblock_if_all_voters_present(self) -> None:
        voters = set(weights(self.voters.newest))  # a node that is being removed is not waited for
        if self.blocked and voters <= self.with_witness(self.members):
            self.allow_campaign("all voters have been online at the same time")

    def on_log_states(
        self, reports: Mapping[int, LogState], boots: Mapping[int, int], now: Now
    ) -> None:
        """Process the log states and boot counters that nodes report while forming a view."""
        self.log_states |= reports
        self.log_state_boots |= boots

        # Cancel promises early only if the witness is reachable, or there is none. Behind an
        # unreachable witness, a leader that only the witness hears could still hold its lease.
        if self.witness_reachable or not self.voters.has_witness:
            self.promises.void_if_leaderless(self.voters, reports)

        self.solo.go_solo_if_partner_lost_log(now)
        self.reconfiguration.make_automatic_changes()
        self._elections.on_log_states(reports, now)

    def on_feature_offer(self, offer: FeatureOffer) -> None:
        """Record a node's feature levels, which may allow the cluster's level to be raised."""
        self.offers[offer.node] = offer
        self.reconfiguration.make_automatic_changes()

    def boot_ended(self, node: int) -> None:
        """Record that the daemon on *node* has exited, which cancels any promise to it."""
        self.promises.void_boot(node)
        if isinstance(self.role, Following) and self.role.leader == node:
            self._elections.lose_leader()

    def receive(self, sender: int, message: LogMessage, now: Now) -> None:
        """Handle a message from a member."""
        match message:
            case App():
                self._follower.on_app(sender, message, now)
            case AppResp():
                self._leader.on_app_resp(sender, message, now)
            case PreVote():
                self._elections.on_pre_vote(sender, message, now)
            case PreVoteResp() | VoteResp():
                self._elections.on_vote_resp(sender, message, now)
            case Vote():
                self._elections.on_vote(sender, message, now)
            case InstallSnap():
                self.snapshots.on_install_snap(sender, message, now)
            case SnapResp():
                self._leader.on_snap_resp(sender, message, now)
            case TimeoutNow():
                self._elections.on_timeout_now(message, now)
            case Resigned():
                self._elections.on_resigned(sender, message, now)
            case ReadIndex():
                if isinstance(self.role, Leading):
                    self._replication.read(self.role, sender, message.number, now)
                else:
                    self.reads.answer(sender, message.number, index=None)
            case ReadIndexResp():
                self.reads.answered(message, self.commit_index)

    def durable(self, durable: Durable, now: Now) -> None:
        """Resume the work that was waiting for the disk."""
        self.durable_term = max(self.durable_term, durable.hard.term)
        # The written entry may have been replaced since, and its replacement is not on disk.
        if durable.last_index and self.entries.term_at(durable.last_index) == durable.last_term:
            self.durable_index = max(self.durable_index, durable.last_index)
        snapshot_index = min(durable.snapshot_index, self.last_index)
        self.durable_index = max(self.durable_index, snapshot_index)
        match self.role:
            case Leading() as leading:
                self._leader.durable(leading, now)
            case Following(deferred_commit=deferred) as following if deferred is not None:
                # The new entries are on disk, so apply the deferred commit at the next tick.
                # Applying it here would delay the answer to the leader.
                following.deferred_until_ms = now.ms
            case Candidate(pre=False) as candidate if durable.hard.term == candidate.term:
                if durable.hard.voted_for == self.me:
                    self._elections.count_vote(candidate, self.me, now)

    def disk_failed(self, now: Now) -> None:
        """Continue without a vote, because this node can no longer store its state."""
        if not isinstance(self.role, Following):
            self._elections.resign("the disk failed", now)
        for ticket in [ticket for _, ticket in self.tickets.values()]:
            text = "the disk failed, so it is unknown whether the change was committed"
            self.out.emit(Proposed(ticket, 0, text))
        self.tickets.clear()
        self.reads.refuse_all(_NOT_APPLYING)

    def tick(self, now: Now) -> None:
        """Handle expired timers of this node's role, its read barriers and its proposals."""
        self.reads.give_up(now.ms)
        self._elections.tick(now)
        match self.role:
            case Following() as following:
                self._follower.tick(following, now)
                self._elections.tick_follower(following, now)
            case Candidate() as candidate:
                self._elections.tick_candidate(candidate, now)
            case Leading() as leading:
                self._leader.tick(leading, now)

    def settle(self, now: Now) -> None:
        """At the end of a step, send the messages that are due and report a change of leader."""
        if isinstance(self.role, Leading):
            self._replication.flush(self.role, now)
            if self.snapshot_lacks_node:
                self.snapshots.request_if_due()
        leadership = (self.term, self.leader, self.is_leading)
        if leadership != self._reported:
            self._reported = leadership
            self.out.emit(Leadership(*leadership))

    # --- requests ---------------------------------------------------------------------------------

    def propose(self, ticket: int, payload: bytes, *, awaited: bool = True) -> None:
        """Append *payload* as the leader. *awaited* means that a remote client is waiting."""
        self._leader.propose(ticket, payload, awaited=awaited)

    def read_barrier(self, ticket: int, now: Now) -> None:
        """Answer *ticket* once everything that is currently committed has been applied locally."""
        match self.role:
            # This node's state may not reflect the committed entries, so the read would be stale.
            case _ if self.out.failed or self.diverged:
                self.out.emit(ReadBarrierResult(ticket, _NOT_APPLYING))
            case Leading() as leading:
                self._replication.read(leading, 0, ticket, now)
            case Following(leader) if leader:
                self.reads.ask(leader, ticket, now.ms + self.down_ms)
            case _:
                self.out.emit(ReadBarrierResult(ticket, "no leader is known"))

    def resign(self, reason: str, now: Now) -> None:
        """Step down if this node is the leader."""
        if isinstance(self.role, Leading):
            self._elections.resign(reason, now)

    def leave(self, now: Now) -> None:
        """Transfer leadership, and fail all pending requests."""
        self._elections.hand_over(now)
        self._elections.abandon_proposals()
        self.reads.refuse_all("this node is leaving the cluster")

    def unblock(self, by: str, now: Now) -> None:
        """Override `wait_for_all` for this boot, at the request of the administrator *by*."""
        # Also forget that other nodes have reported commits which this log lacks. While it knows
        # of any, this node does not campaign (`Elections.can_campaign`), blocked or not.
        self.known_commit_index = 0

        if not self.blocked:
            return
        self.allow_campaign(
            f"unblocked by {by} before all voters had been online; recent changes on the other "
            "nodes may be lost"
        )
        self._elections.on_unblocked(now)

    def delay_elections(self, until_ms: int) -> None:
        """Do not vote or campaign before *until_ms*, unless this node has a leader."""
        if not self.leader:
            self.promises.startup_hold_until_ms = max(self.promises.startup_hold_until_ms, until_ms)
            self.promises.listen_until_ms = max(self.promises.listen_until_ms, until_ms)

    def mark_diverged(self, now: Now) -> None:
        """Stop leading until `Snapshots.repair`, because the daemon's state differs from the log.

        The log itself is intact, so this node still stores it and votes.
        """
        self.diverged = True
        self.resign("the local state has diverged from the replicated log", now)
