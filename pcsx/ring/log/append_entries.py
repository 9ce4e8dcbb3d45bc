"""Raft's AppendEntries, as handled by the leader and by a follower.

A follower checks, stores and applies the entries, and responds once they are on its disk. The
leader tracks the responses, and commits the entries that a quorum has on disk.

A *round* is a numbered AppendEntries that serves as the leader's heartbeat. Each voter answers it
with a *promise* not to elect another leader for a while, which renews the leader's lease
(`lease.py`). The *view* is the current membership, and a *boot* is one incarnation of a daemon.
"""

from collections.abc import Iterable
from typing import Final

from pcsx.ring.log.applying import Applier
from pcsx.ring.log.elections import Elections
from pcsx.ring.log.entries import voters_of
from pcsx.ring.log.reconfiguration import Reconfiguration, owed_votes
from pcsx.ring.log.replication import Replication
from pcsx.ring.log.state import FollowerProgress, Following, Leading, RaftState
from pcsx.ring.messages import App, AppResp, LogState, SnapResp
from pcsx.ring.port import EntryKind, LogEntry, Proposed
from pcsx.values import Now, earlier

ANNOUNCE_MS: Final = 5
"""Maximum delay before followers learn of a commit that none of their clients is waiting for."""
HOLD_MS: Final = 50
"""Maximum delay before committed entries are applied while newer ones are being written."""


class Leader:
    """The leader's side of AppendEntries: proposals, rounds, responses and commits."""

    def __init__(
        self,
        state: RaftState,
        replication: Replication,
        elections: Elections,
        reconfiguration: Reconfiguration,
        applier: Applier,
    ) -> None:
        self._state = state
        self._replication = replication
        self._elections = elections
        self._reconfiguration = reconfiguration
        self._applier = applier

    def propose(self, ticket: int, payload: bytes, *, awaited: bool) -> None:
        """Append *payload* if this node is the leader. *awaited*: a remote client is waiting."""
        state = self._state
        leading = self._state.role
        # Until its first entry is committed, a leader may not have applied all earlier changes, so
        # the proposal could have been checked against an outdated state.
        if not isinstance(leading, Leading) or not leading.noop_committed:
            state.out.emit(Proposed(ticket, 0, "this node is not the leader"))
            return
        entry = self._replication.append(leading, EntryKind.APP, payload)
        state.tickets[entry.index] = (state.term, ticket)
        if not awaited:
            leading.unawaited.add(entry.index)

    # --- timers and membership --------------------------------------------------------------------

    def deadline_ms(self, leading: Leading) -> int | None:
        """Return when `tick` is due."""
        due_ms = earlier(leading.round_due_ms, leading.flush_due_ms)
        due_ms = earlier(due_ms, leading.announce_due_ms)
        for gone_ms in leading.gone_at_ms.values():
            due_ms = earlier(due_ms, gone_ms)
        members = self._state.members
        for node, progress in leading.progress.items():
            if progress.retry.due_ms is not None and node in members:
                due_ms = earlier(due_ms, progress.retry.due_ms)
        return due_ms

    def tick(self, leading: Leading, now: Now) -> None:
        """Expire missing voters, check quorum, and send the rounds and retries that are due."""
        state = self._state
        if expired := [node for node, due_ms in leading.gone_at_ms.items() if now.ms >= due_ms]:
            for node in expired:
                del leading.gone_at_ms[node]
            leading.gone.update(expired)
            self._reconfiguration.make_automatic_changes()

        if now.ms >= leading.round_due_ms:
            leading.round_due_ms = now.ms + state.round_ms
            responsive = {
                node
                for node, heard_ms in leading.heard_ms.items()
                if now.ms - heard_ms < state.down_ms
            }
            # CheckQuorum. Without it, an isolated leader would keep clients waiting forever.
            if not state.voters.have_quorum({state.me, *responsive}):
                self._elections.resign("no response from a quorum", now)
                return
            self._replication.begin_round(leading, now)
            self._reconfiguration.expire_former_timeout(leading, now)

        for node, progress in leading.progress.items():
            if node in state.members and progress.retry.is_due(now.ms):
                progress.retry.back_off(now.ms)
                if progress.snapshot:
                    self._replication.send_snapshot_chunk(node, progress)
                elif progress.next <= state.entries.base_index:
                    self._replication.send_entries(leading, (node,), now)
                else:
                    number = leading.rounds.number
                    probe = self._replication.build_message(leading, progress.next, number, ())
                    state.out.send((node,), probe)

    def view_changed(self, leading: Leading, restarted: Iterable[int], now: Now) -> None:
        """Adapt to a new view. *restarted* are the members that are new or have restarted."""
        state = self._state
        for node in restarted:
            leading.rounds.forget(node)
            if node in leading.progress:
                leading.heard_ms[node] = now.ms
                leading.without_lease.add(node)
                # The new boot may have lost its log, so its old acknowledgements must not commit
                # anything.
                leading.progress[node] = FollowerProgress(state.last_index + 1)
        # A leader without quorum in its view would fence nodes that only it cannot reach.
        if not state.voters.have_quorum(state.with_witness(state.members)):
            self._elections.resign("the current membership has no quorum", now)
        else:
            self._reconfiguration.track_missing_voters(leading, now)
            self._reconfiguration.make_automatic_changes()
            leading.round_due_ms = now.ms

    # --- responses --------------------------------------------------------------------------------

    def _role_if_leader(self, term: int, now: Now) -> Leading | None:
        """Return the leader role if this node is the leader of *term*, and otherwise None."""
        if term > self._state.term:
            self._elections.raise_term(term, now)
        # A response from an earlier term may acknowledge entries that have since been replaced.
        elif isinstance(self._state.role, Leading) and term == self._state.term:
            return self._state.role
        return None

    def on_app_resp(self, sender: int, message: AppResp, now: Now) -> None:
        """Handle a follower's response to entries, a round, or both."""
        leading = self._role_if_leader(message.term, now)
        state = self._state
        progress = leading.progress.get(sender) if leading is not None else None
        if leading is None or progress is None:
            return

        leading.record_stamp(sender, message.stamp, now.ms)
        if message.promise_ms:
            leading.heard_ms[sender] = now.ms
            # A promise supersedes any earlier report that its log was lost.
            state.log_states.pop(sender, None)
            self._replication.on_round_answer(leading, sender, message, now)
        else:
            self._on_no_promise(sender)

        if not message.granted:
            if not progress.snapshot and message.match + 1 < progress.next:
                progress.rewind(message.match)
                self._replication.send_entries(leading, (sender,), now)
        # Without a promise, the node has these entries only in memory. Counting them could commit
        # an entry that a power failure then erases.
        elif not message.promise_ms:
            if progress.received(message.match) and progress.next <= state.flushed_index:
                self._replication.send_entries(leading, (sender,), now)
        elif progress.acknowledged(message.match, now.ms, last_index=state.flushed_index):
            if progress.snapshot and progress.match >= progress.snapshot:
                progress.end_snapshot(now.ms, last_index=state.flushed_index)
            self._try_commit(leading, now)
            if isinstance(state.role, Leading) and progress.next <= state.flushed_index:
                self._replication.send_entries(state.role, (sender,), now)
            if owed_votes(state.voters.newest):
                self._reconfiguration.make_automatic_changes()

    def _on_no_promise(self, node: int) -> None:
        """Record that *node* responded without a promise, so it has lost its log or its disk.

        The node also reports this during a membership change, but that report may have been missed.
        """
        state = self._state
        member = state.members.get(node)
        if member is None or state.is_amnesiac(node):
            return
        state.log_states[node] = LogState(
            state.term,
            last_term=0,
            last_index=0,
            commit=0,
            leading=False,
            amnesiac=True,
            blocked=False,
        )
        state.log_state_boots[node] = member.counter
        self._reconfiguration.make_automatic_changes()

    def on_snap_resp(self, sender: int, message: SnapResp, now: Now) -> None:
        """Handle a follower's response to a snapshot chunk."""
        leading = self._role_if_leader(message.term, now)
        state = self._state
        progress = leading.progress.get(sender) if leading is not None else None
        if leading is None or progress is None or message.index != progress.snapshot:
            return
        leading.heard_ms[sender] = now.ms
        snapshot = state.snapshot
        if message.offset >= len(snapshot.state) and message.index == snapshot.index:
            progress.end_snapshot(now.ms, last_index=state.flushed_index)
            self._try_commit(leading, now)
            if isinstance(state.role, Leading):
                self._replication.send_entries(state.role, (sender,), now)
        elif message.offset > progress.offset:
            progress.offset = message.offset
            progress.retry.restart(now.ms)
            self._replication.send_snapshot_chunk(sender, progress)

    # --- committing -------------------------------------------------------------------------------

    def durable(self, leading: Leading, now: Now) -> None:
        """Commit the entries that have a quorum now that this node's disk has them."""
        self._try_commit(leading, now)
        self._replication.ask_witness(leading, 0, now)

    def _try_commit(self, leading: Leading, now: Now) -> None:
        """Commit the entries that a quorum has on disk, if the last of them is of this term."""
        state = self._state
        matches = {node: progress.match for node, progress in leading.progress.items()}
        # The leader sends entries during its own write, and counts itself only after it.
        matches[state.me] = state.durable_index
        quorum_index = min(state.voters.agreed(matches), state.last_index)
        # An entry of an earlier term can still be overwritten although a quorum has it (Raft,
        # section 5.4.2). It is committed only together with an entry of this term.
        if quorum_index > state.commit_index and state.entries.term_at(quorum_index) == state.term:
            committed = range(state.commit_index + 1, quorum_index + 1)
            if leading.unawaited.issuperset(committed):
                leading.announce_due_ms = leading.announce_due_ms or now.ms + ANNOUNCE_MS
            else:
                leading.announce = True
            leading.unawaited.difference_update(committed)
            self._applier.apply(quorum_index, now)


class Follower:
    """The follower's part of AppendEntries: it stores and applies the leader's entries."""

    def __init__(self, state: RaftState, elections: Elections, applier: Applier) -> None:
        self._state = state
        self._out = state.out
        self._elections = elections
        self._applier = applier

    def on_app(self, sender: int, message: App, now: Now) -> None:
        """Store the entries, answer the round, and apply the leader's commit index."""
        state = self._state
        # A deposed leader could overwrite entries that its successor has committed.
        if message.term < state.term:
            self._send_response(sender, now, granted=False, match=state.durable_index, round_=0)
            return
        self._elections.accept(sender, message.term, now)

        for node, stamp in message.stamps:
            # A timestamp in the future is from an earlier boot's clock, and would extend the lease.
            if node == state.me and stamp <= now.ms:
                state.seen_lease.see(message.term, stamp, message.lease_ms)

        # A node that has lost its log (an amnesiac) must not acknowledge anything until it is a
        # learner and has a new snapshot.
        if state.amnesiac:
            if message.round:
                self._send_response(sender, now, granted=True, match=0, round_=message.round)
            return

        if message.round:
            boot = state.members[sender].counter if sender in state.members else 0
            # Promise a longer timeout only once its configuration is on disk. After a restart,
            # this node keeps its promises only for the timeout that it finds there.
            is_stored = state.entries.voters_index <= state.durable_index
            state.promise_ms = state.down_ms if is_stored else min(state.down_ms, state.promise_ms)
            state.promises.give(sender, message.term, now.ms + state.promise_ms, boot=boot)

        prev = message.prev_index
        # Without this check, two logs could have the same last entry and differ before it.
        if not self._has_entry(prev, message.prev_term):
            hint = self._find_conflict_hint(prev)
            self._send_response(sender, now, granted=False, match=hint, round_=message.round)
            return

        new_entries = [
            entry for entry in message.entries if not self._has_entry(entry.index, entry.term)
        ]
        if new_entries and not self._store(new_entries):
            return

        last = prev + len(message.entries)
        # Entries after *last* were not compared, and may be leftovers of a deposed leader.
        committed = min(message.commit, last)
        if new_entries and committed > state.commit_index:
            self._defer_apply(committed, message.commit, now)
        else:
            self._apply(committed, message.commit, now)

        if message.entries:
            self._send_response(
                sender, now, granted=True, match=last, round_=message.round, wait=True
            )
        elif message.round:
            match = last if self._out.failed else min(last, state.durable_index)
            self._send_response(sender, now, granted=True, match=match, round_=message.round)

    def tick(self, following: Following, now: Now) -> None:
        """Apply the deferred entries once they have waited long enough."""
        if following.deferred_commit is not None and now.ms >= (following.deferred_until_ms or 0):
            self._apply(*following.deferred_commit, now)

    def _defer_apply(self, committed: int, leader_commit: int, now: Now) -> None:
        """Defer applying until the new entries are on disk, so the leader is answered first."""
        role = self._state.role
        assert isinstance(role, Following)
        role.deferred_commit = max(role.deferred_commit or (0, 0), (committed, leader_commit))
        role.deferred_until_ms = now.ms + HOLD_MS
        term = self._state.entries.term_at(role.deferred_commit[0])
        assert term is not None
        self._out.decided = (role.deferred_commit[0], term)

    def _apply(self, committed: int, leader_commit: int, now: Now) -> None:
        """Apply the entries up to *committed*; the leader has committed up to *leader_commit*."""
        state = self._state
        role = self._state.role
        if committed > state.commit_index:
            self._applier.apply(committed, now, leader_commit)
        if state.commit_index >= leader_commit:
            state.check_caught_up()
        if (
            isinstance(role, Following)
            and role.deferred_commit
            and state.commit_index >= role.deferred_commit[0]
        ):
            role.deferred_commit = role.deferred_until_ms = None

    def _has_entry(self, index: int, term: int) -> bool:
        """Return whether this log contains the leader's entry (*index*, *term*)."""
        return index <= self._state.commit_index or self._state.entries.term_at(index) == term

    def _find_conflict_hint(self, prev: int) -> int:
        """Return the last index before *prev* at which this log may still match the leader's."""
        state = self._state
        if prev > state.last_index:
            return state.last_index
        return max(state.commit_index, state.entries.first_of_term(prev) - 1)

    def _store(self, entries: list[LogEntry]) -> bool:
        """Append *entries*, replacing any that conflict. Return False if they are invalid."""
        state = self._state
        try:
            for entry in entries:
                voters_of(entry)
        except (ValueError, KeyError, TypeError) as error:
            state.note(f"invalid entry from the leader: {error}")
            return False
        first = entries[0].index
        if first <= state.last_index:
            assert first > state.commit_index, "a committed entry would change"
            state.entries.truncate(first)
            # The replaced entries are on disk, but their replacements are not yet.
            state.durable_index = min(state.durable_index, first - 1)
            self._out.truncate(first)
        state.entries.append(entries)
        self._out.append(entries)
        return True

    def _send_response(
        self, leader: int, now: Now, *, granted: bool, match: int, round_: int, wait: bool = False
    ) -> None:
        """Respond to the leader, once the data that the response depends on is on disk."""
        state = self._state
        # Report the promise that was made, not the current timeout. That may have grown since,
        # and the lease would then outlast the promise.
        promise_ms = state.promise_ms if state.can_vote else 0
        response = AppResp(state.term, granted, match, round_, promise_ms, now.ms)
        # An acknowledgement that precedes the write lets the leader commit an entry that a power
        # cut can still erase. The same holds for a term that is not on disk yet.
        if self._out.failed or (not wait and state.durable_term == state.term):
            self._out.send((leader,), response)
        else:
            self._out.send_durable((leader,), response)
