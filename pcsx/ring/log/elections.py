"""Raft elections: when this node campaigns, whom it votes for, and its changes of role.

A candidate first asks for pre-votes, so that a candidate that cannot win does not raise the term. A
voter that has *promised* the current leader not to elect another one (`lease.py`) responds with the
remaining time. If the candidate cannot win without that voter, it retries after that time.

The *view* is the current membership. *down* is the failure detector's timeout. A *ticket*
identifies a proposal to its caller.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.ring.config import WITNESS
from pcsx.ring.log.lease import LEASE_PERCENT, Rounds
from pcsx.ring.log.replication import Replication
from pcsx.ring.log.state import Candidate, FollowerProgress, Following, Leading, RaftState
from pcsx.ring.messages import (
    LogState,
    PreVote,
    PreVoteResp,
    Resigned,
    TimeoutNow,
    Vote,
    VoteResp,
)
from pcsx.ring.port import EntryKind, Proposed
from pcsx.ring.quorum import keep_ms, weights
from pcsx.values import Now

_NOT_LEADING: Final = "this node is no longer the leader"
NOT_KNOWN: Final = (
    "this node is no longer the leader, and it is not known whether the change was committed"
)


class Elections:
    """This node as a voter and a candidate, and its changes of role."""

    def __init__(self, state: RaftState, replication: Replication) -> None:
        self._state = state
        self._out = state.out
        self._replication = replication
        self._ranked_election: tuple[tuple[int, ...], int] | None = None
        """The candidates and the term for which this node has already computed its rank."""
        self._awaits_winner_until_ms = 0
        """Until when the candidate that got this node's vote may still announce its victory."""

    # --- when to campaign -------------------------------------------------------------------------

    @property
    def can_campaign(self) -> bool:
        """Whether this node could win an election and is able to lead.

        A node that loses its vote through an uncommitted entry may still campaign, although its own
        vote does not count, because it may be the only node with that entry.
        """
        state = self._state
        # A node that has lost its log could erase committed entries as the leader. One whose state
        # has diverged would schedule from a wrong CIB, and one without a disk cannot store its
        # term. A blocked node must first see all voters (`wait_for_all`).
        if state.amnesiac or state.blocked or state.diverged or self._out.failed:
            return False

        # A clone of a node that has quorum on its own would start the original's services a second
        # time. A node that is known to lack committed entries may have an outdated list of voters,
        # and find a false quorum among them.
        if state.may_be_copy or state.last_index < state.known_commit_index:
            return False

        voters = state.voters
        loses_vote = state.is_changing and state.me in weights(state.committed_config)
        return (
            state.me in state.members
            and (state.me in voters.ids or loses_vote)
            # It could not apply the entries of a level that it does not support.
            and voters.newest.level <= state.features[1]
            and voters.have_quorum(state.with_witness(state.members))
        )

    def on_log_states(self, reports: Mapping[int, LogState], now: Now) -> None:
        """Schedule an election if none of the nodes that are forming a view is the leader.

        *reports* are their log states. They campaign one after the other, best log first.
        """
        state = self._state
        role = state.role
        if isinstance(role, Following) and role.leader not in reports:
            role.leader = 0
        if not isinstance(role, Following) or role.leader:
            return

        if any(report.leading for report in reports.values()):
            return
        if not state.voters.have_quorum(state.with_witness(reports)):
            return

        election = (tuple(sorted(reports)), state.term)
        if election == self._ranked_election:
            return
        self._ranked_election = election

        ranked = sorted(
            (node for node in reports if node in state.voters.ids and not reports[node].amnesiac),
            key=lambda node: (
                reports[node].blocked,
                -reports[node].last_term,
                -reports[node].last_index,
                node,
            ),
        )
        if state.me in ranked:
            delay_ms = ranked.index(state.me) * state.beat_ms
            delay_ms += self._election_remaining_ms(now)
            role.due_ms = now.ms + max(delay_ms, state.promises.remaining_ms(now.ms))

    def _election_remaining_ms(self, now: Now) -> int:
        """Return how long this node supports no new election, because it has just voted.

        A second candidate would depose the winner with its higher term, but could not win until the
        promises to the winner expire. Quorum would lapse in the meantime, and services would stop.
        """
        return max(0, self._awaits_winner_until_ms - now.ms)

    def on_witness_reachable(self, now: Now) -> None:
        """Campaign soon if no leader is known, because the witness has become reachable."""
        state = self._state
        match state.role:
            case Following(leader=0) as following if self.can_campaign:
                remaining_ms = max(state.beat_ms, state.promises.remaining_ms(now.ms))
                following.due_ms = min(
                    following.due_ms or now.ms + remaining_ms, now.ms + remaining_ms
                )

    def on_unblocked(self, now: Now) -> None:
        """Campaign soon, because an administrator has overridden `wait_for_all`."""
        role = self._state.role
        if isinstance(role, Following) and not role.leader:
            role.due_ms = now.ms + self._state.promises.remaining_ms(now.ms) + self._state.beat_ms

    def tick_follower(self, following: Following, now: Now) -> None:
        """Campaign if the election timeout has expired and this node is eligible."""
        if following.due_ms is not None and now.ms >= following.due_ms and self.can_campaign:
            remaining_ms = self._state.promises.remaining_ms(now.ms)
            # Its own promise counts too, or it could win while the old leader's lease is valid.
            if remaining_ms:
                following.due_ms = now.ms + remaining_ms
            else:
                self._campaign(now)

    def tick_candidate(self, candidate: Candidate, now: Now) -> None:
        """Resend the vote requests, or give up."""
        if now.ms >= candidate.give_up_ms:
            self.follow(0, now, due_ms=candidate.retry_ms)
        elif now.ms >= candidate.resend_ms:
            self._request_votes(candidate, now)

    # --- as a candidate ---------------------------------------------------------------------------

    def _campaign(self, now: Now, *, resigned: int = 0) -> None:
        """Request pre-votes. The candidate gives up after *down*."""
        state = self._state
        candidate = Candidate(
            state.term + 1,
            pre=True,
            resigned=resigned,
            give_up_ms=now.ms + state.down_ms,
            resend_ms=now.ms,
        )
        state.role = candidate
        self._request_votes(candidate, now)
        self.count_vote(candidate, state.me, now)

    def _request_votes(self, candidate: Candidate, now: Now) -> None:
        state = self._state
        candidate.resend_ms = now.ms + state.beat_ms
        reachable = state.with_witness(state.members)
        targets = [
            node
            for node in state.voters.ids
            if node != state.me and node in reachable and node not in candidate.granted
        ]
        message_type = PreVote if candidate.pre else Vote
        last_term = state.entries.last_term
        last_index = state.last_index
        self._out.send(
            targets, message_type(candidate.term, last_term, last_index, candidate.resigned)
        )

    def count_vote(self, candidate: Candidate, node: int, now: Now) -> None:
        """Count the vote of *node*. A quorum of pre-votes starts the real election."""
        state = self._state
        candidate.granted.add(node)
        candidate.refused.discard(node)
        if not state.voters.have_quorum(candidate.granted):
            return
        if not candidate.pre:
            self._become_leader(candidate, now)
            return
        # Pre-votes bind nobody, so counting them as votes could elect two leaders in one term.
        candidate.pre = False
        candidate.granted.clear()
        candidate.refused.clear()
        candidate.retry_ms = None
        # Its own vote is counted only once it is on disk (`Log.durable`). Otherwise it could crash
        # and vote for another node in the same term.
        self._out.remember(term=candidate.term, voted_for=state.me)
        self._request_votes(candidate, now)

    def on_vote_resp(self, sender: int, message: PreVoteResp | VoteResp, now: Now) -> None:
        """Handle a response to a vote or pre-vote request."""
        state = self._state
        candidate = state.role
        if isinstance(candidate, Leading):
            candidate.record_stamp(sender, message.stamp, now.ms)
        elif isinstance(candidate, Candidate):
            state.candidate_stamps[sender] = message.stamp

        is_pre = isinstance(message, PreVoteResp)
        if not isinstance(candidate, Candidate) or candidate.pre != is_pre:
            return

        # A late vote from an earlier term does not count: the voter may have chosen another node in
        # this one.
        if message.granted and message.term == candidate.term:
            if isinstance(message, VoteResp):
                # The voter's clock may be 1 % faster than this one.
                supported_ms = now.ms - message.leaderless_ms * 99 // 100
                candidate.supported_ms = max(candidate.supported_ms, supported_ms)
            self.count_vote(candidate, sender, now)
            return

        if message.granted:
            return
        if message.term > state.term and message.term >= candidate.term:
            self.raise_term(message.term, now)
        else:
            self._count_refusal(candidate, sender, message.wait_ms, now)

    def _count_refusal(self, candidate: Candidate, node: int, wait_ms: int, now: Now) -> None:
        """Record that *node* has refused for *wait_ms*, and withdraw if the election is lost.

        One refusal must not end the campaign. A node that has just restarted refuses for a whole
        *down*, and the cluster would have no leader for that long although the rest is a quorum.
        """
        state = self._state
        candidate.refused.add(node)
        if wait_ms:
            free_ms = now.ms + wait_ms + 1
            candidate.retry_ms = min(candidate.retry_ms or free_ms, free_ms)
            candidate.resend_ms = min(candidate.resend_ms, free_ms)
        if state.voters.have_quorum(state.with_witness(state.members) - candidate.refused):
            return
        due_ms = candidate.retry_ms
        if due_ms is None:
            due_ms = now.ms + state.beat_ms + state.random.randrange(4 * state.beat_ms)
        self.follow(0, now, due_ms=due_ms)

    def on_timeout_now(self, message: TimeoutNow, now: Now) -> None:
        """Campaign immediately, because the leader is transferring leadership to this node."""
        self._state.promises.void_term(message.term)
        if message.term == self._state.term and self.can_campaign:
            self._campaign(now, resigned=message.term)

    # --- as a voter -------------------------------------------------------------------------------

    def _is_up_to_date(self, message: PreVote | Vote) -> bool:
        entries = self._state.entries
        # A leader whose log is behind a voter's could overwrite entries that are committed.
        return (message.last_term, message.last_index) >= (entries.last_term, entries.last_index)

    def _promise_remaining_ms(self, resigned: int, now: Now) -> int:
        """Return how long this node's promise lasts. Leaders up to term *resigned* are gone."""
        state = self._state
        if isinstance(state.role, Leading):
            return max(0, state.role.rounds.lease_until_ms - now.ms)
        if resigned:
            state.promises.void_term(resigned)
        return state.promises.remaining_ms(now.ms)

    def on_pre_vote(self, sender: int, message: PreVote, now: Now) -> None:
        """Answer whether *sender* would get this node's vote."""
        state = self._state
        if not state.can_vote:
            return
        wait_ms = self._promise_remaining_ms(message.resigned, now)
        if not message.resigned:
            wait_ms = max(wait_ms, self._election_remaining_ms(now))
        granted = not wait_ms and message.term > state.term and self._is_up_to_date(message)
        term = message.term if granted else state.term
        self._out.send((sender,), PreVoteResp(term, granted, wait_ms, now.ms))

    def on_vote(self, sender: int, message: Vote, now: Now) -> None:
        """Vote for *sender*, once the vote is on disk, or reject the request."""
        state = self._state
        # A node that has lost its log may have voted in this term already, and would accept a
        # candidate that lacks entries which it once acknowledged.
        if not state.can_vote:
            return
        wait_ms = self._promise_remaining_ms(message.resigned, now)
        # A vote during a promise would elect a second leader while the first still has its lease.
        if wait_ms or message.term < state.term:
            self._out.send((sender,), VoteResp(state.term, False, wait_ms, now.ms))
            return
        if message.term > state.term:
            self.raise_term(message.term, now)
        hard = self._out.hard
        # A second vote in one term could elect two leaders.
        granted = hard.voted_for in (0, sender) and self._is_up_to_date(message)
        if granted and not hard.voted_for:
            self._out.remember(voted_for=sender)
            self._awaits_winner_until_ms = now.ms + 2 * state.beat_ms
            if isinstance(state.role, Following):
                state.role.due_ms = state.election_timeout(now)

        leaderless_ms = now.ms - state.supported_ms if granted else 0
        # If the vote were sent before it is on disk, a crash would let this node vote again.
        self._out.send_durable((sender,), VoteResp(state.term, granted, leaderless_ms, now.ms))

    def on_resigned(self, sender: int, message: Resigned, now: Now) -> None:
        """Cancel the promise to *sender*, which is no longer the leader."""
        state = self._state
        # Only the leader that holds a promise can release it, as only it knows that it has given up
        # its lease.
        if state.promises.leader == sender:
            state.promises.void_term(message.term)
        is_following_sender = isinstance(state.role, Following) and state.role.leader == sender
        if is_following_sender and message.term >= state.term:
            state.role = Following(0, state.election_timeout(now))
            self._ranked_election = None
            state.reads.refuse("the leader has resigned")

    # --- becoming a follower ----------------------------------------------------------------------

    def follow(self, leader: int, now: Now, *, due_ms: int | None = None) -> None:
        """Become a follower of *leader* (0: unknown)."""
        state = self._state
        if isinstance(state.role, Leading):
            self._stop_leading(state.role, now)
        if leader != state.leader:
            state.reads.refuse("the leader has changed")
        state.candidate_stamps = {}
        state.role = Following(
            leader, due_ms if due_ms is not None else state.election_timeout(now)
        )

    def accept(self, leader: int, term: int, now: Now) -> None:
        """Follow *leader*, the leader of *term*."""
        state = self._state
        if term > state.term:
            self.raise_term(term, now)
        assert not isinstance(state.role, Leading), f"two leaders in term {term}"
        state.supported_ms = now.ms
        match state.role:
            case Following(current_leader) if current_leader == leader:
                state.role.due_ms = state.election_timeout(now)
            case _:
                # Forget the last ranking, so that the same nodes are ranked again if this leader is
                # lost. They would otherwise wait for the election timeout, which can outlast their
                # quorum.
                self._ranked_election = None
                self.follow(leader, now)

    def raise_term(self, term: int, now: Now) -> None:
        """Enter the newer *term*, without a leader."""
        assert term > self._state.term
        self._out.remember(term=term, voted_for=0)
        self.follow(0, now)

    def lose_leader(self) -> None:
        """Record that the leader is gone."""
        assert isinstance(self._state.role, Following)
        self._state.role.leader = 0
        self._state.reads.refuse("the leader was lost")

    # --- becoming the leader ----------------------------------------------------------------------

    def _become_leader(self, candidate: Candidate, now: Now) -> None:
        """Become the leader, and append the empty entry that must be committed first."""
        state = self._state
        state.note(f"elected leader for term {state.term}")
        nodes = [node.id for node in state.voters.nodes if node.id != state.me]
        followers = [*nodes, WITNESS] if state.voters.has_witness else nodes
        last = state.last_index
        rounds = Rounds(
            lease_ms=state.down_ms * LEASE_PERCENT // 100, stamps=dict(state.candidate_stamps)
        )
        state.candidate_stamps = {}

        for index, (term, _) in list(state.tickets.items()):
            if state.entries.term_at(index) != term:
                self._abandon_proposal(index)  # the entry has been replaced
        leading = Leading(
            noop=last + 1,
            rounds=rounds,
            progress={
                node: FollowerProgress(1 if node == WITNESS else last + 1) for node in followers
            },
            heard_ms=dict.fromkeys(followers, now.ms),
            round_due_ms=now.ms + state.round_ms,
            # Each quorum that has confirmed an earlier leader includes one of these voters.
            predecessor_ms=max(candidate.supported_ms, state.supported_ms),
            stamped_ms=dict.fromkeys(rounds.stamps, now.ms),
            without_lease=set(nodes),
        )
        state.role = leading
        state.reads.refuse("the leader has changed")
        self._replication.append(leading, EntryKind.NOOP, b"")
        self._replication.flush_entries(leading, now, round_=rounds.begin(now.ms))
        rounds.count(state.me, state.voters)

    # --- stepping down ----------------------------------------------------------------------------

    def _stop_leading(self, leading: Leading, now: Now) -> None:
        """Reject the proposals that were never sent. The others wait for the next leader."""
        state = self._state
        # A leader counts towards the quorum of its own rounds.
        state.supported_ms = now.ms

        if leading.unflushed:
            # These entries were sent neither to a follower nor to the disk.
            state.entries.truncate(leading.unflushed[0].index)
            for entry in leading.unflushed:
                if entry.index in state.tickets:
                    _, ticket = state.tickets.pop(entry.index)
                    self._out.emit(Proposed(ticket, 0, _NOT_LEADING))
            leading.unflushed = []
        if leading.queued_change is not None:
            ticket, _ = leading.queued_change
            self._out.emit(Proposed(ticket, 0, _NOT_LEADING))
        for index, ticket in state.joint_tickets.items():
            self._out.emit(Proposed(ticket, index))  # committed: the next leader finishes it
        state.joint_tickets.clear()
        if state.tickets:
            state.tickets_due_ms = now.ms + keep_ms(state.voters.timers)
        for asker, number, _ in leading.reads:
            state.reads.answer(asker, number, index=None)
        leading.reads = []

    def tick(self, now: Now) -> None:
        """After losing leadership, fail the pending proposals once they have timed out."""
        state = self._state
        if state.tickets_due_ms is None or now.ms < state.tickets_due_ms:
            return
        state.tickets_due_ms = None
        if not isinstance(state.role, Leading):
            self.abandon_proposals()

    def abandon_proposals(self) -> None:
        """Report the outcome of all pending proposals as unknown."""
        for index in list(self._state.tickets):
            self._abandon_proposal(index)

    def _abandon_proposal(self, index: int) -> None:
        """Report the outcome of the proposal at *index* as unknown."""
        _, ticket = self._state.tickets.pop(index)
        self._out.emit(Proposed(ticket, 0, NOT_KNOWN))

    def resign(self, reason: str, now: Now) -> None:
        """Step down and notify the voters, which releases their promises to this node."""
        state = self._state
        if not isinstance(state.role, Leading):
            self.follow(0, now)
            return
        state.note(f"stepped down as leader of term {state.term}: {reason}")
        term = state.term
        self.follow(0, now)
        # Step down before sending this, because the voters may elect a new leader immediately.
        others = state.with_witness(state.members) - {state.me}
        self._out.send(sorted(others), Resigned(term))

    def hand_over(self, now: Now) -> None:
        """Step down, and transfer leadership to the voter with the longest log."""
        state = self._state
        if not isinstance(state.role, Leading):
            return
        self._replication.flush(state.role, now)
        successors = [
            (progress.match, -node)
            for node, progress in state.role.progress.items()
            if node in state.members and node in state.voters.ids
        ]
        term = state.term
        self.resign("leaving", now)
        if successors:
            _, negated_id = max(successors)  # the lowest id wins a tie
            self._out.send((-negated_id,), TimeoutNow(term))
