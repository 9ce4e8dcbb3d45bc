"""What the Raft leader sends: entries, commit indexes, rounds and snapshot chunks.

Entries that are appended during one step are sent at its end, in one write and one message.
Followers that need the same entries get the same message. A *round* is a numbered heartbeat that
asks all voters to confirm the leader. The responses renew its lease (`lease.py`) and release read
barriers.
"""

from collections.abc import Collection
from typing import Final

from pcsx.ring.config import WITNESS
from pcsx.ring.log.state import FollowerProgress, Leading, RaftState
from pcsx.ring.messages import App, AppResp, InstallSnap
from pcsx.ring.port import EntryKind, LogEntry
from pcsx.values import Now

APP_ENTRIES: Final = 64
"""Largest number of entries in one message."""
APP_BYTES: Final = 256 * 1024
"""Largest size of the entries in one message, unless one entry is larger."""
WRITES_IN_FLIGHT: Final = 2
"""While this many writes are in flight, the leader batches proposals for the next one."""
COLLECT_MS: Final = 2
"""Maximum time for which the leader batches proposals."""
SNAPSHOT_CHUNK_BYTES: Final = 256 * 1024


class Replication:
    """Sends a leader's log to its disk and to its followers."""

    def __init__(self, state: RaftState) -> None:
        self._state = state
        self._out = state.out
        self._entries = state.entries

    # --- new entries ------------------------------------------------------------------------------

    def append(self, leading: Leading, kind: EntryKind, payload: bytes) -> LogEntry:
        """Append an entry of this term, to be sent at the end of the step."""
        state = self._state
        entry = LogEntry(state.last_index + 1, state.term, kind, payload)
        self._entries.append((entry,))
        leading.unflushed.append(entry)
        return entry

    def flush(self, leading: Leading, now: Now) -> None:
        """Send the appended entries, or keep batching while enough writes are in flight."""
        out = self._out
        if leading.unflushed and out.batching and len(leading.unflushed) < APP_ENTRIES:
            leading.flush_due_ms = now.ms  # at the next tick, with the entries of queued events
        elif leading.unflushed:
            is_urgent = (
                out.in_flight < WRITES_IN_FLIGHT
                or len(leading.unflushed) >= APP_ENTRIES
                or (leading.flush_due_ms is not None and now.ms >= leading.flush_due_ms)
            )
            if is_urgent:
                self.flush_entries(leading, now, round_=0)
            elif leading.flush_due_ms is None:
                leading.flush_due_ms = now.ms + COLLECT_MS

        is_announce_due = leading.announce_due_ms is not None and now.ms >= leading.announce_due_ms
        if is_announce_due or (
            leading.announce and self._state.commit_index == self._state.last_index
        ):
            leading.announce_due_ms = None
            self.send_commit(leading)
        leading.announce = False

    def flush_entries(self, leading: Leading, now: Now, *, round_: int) -> None:
        """Send the appended entries now, and the round *round_* if it is not 0."""
        self._out.append(leading.unflushed)
        leading.unflushed = []
        leading.flush_due_ms = None
        leading.announce_due_ms = None  # these messages carry the commit index
        self.send_entries(leading, tuple(leading.progress), now, round_=round_)

    # --- entries ----------------------------------------------------------------------------------

    def send_entries(
        self, leading: Leading, nodes: Collection[int], now: Now, *, round_: int = 0
    ) -> None:
        """Send each of *nodes* the entries that it lacks, and the round to all of them."""
        # Both group the nodes by the next index, because each group gets one message.
        nodes_with_room: dict[int, list[int]] = {}
        nodes_without_room: dict[int, list[int]] = {}
        members = self._state.members
        for node in sorted(nodes):
            if node == WITNESS:
                self.ask_witness(leading, round_, now)
            if node not in members:
                continue

            progress = leading.progress[node]
            if not progress.snapshot and progress.next <= self._entries.base_index:
                progress.begin_snapshot(self._state.snapshot.index, now.ms)
                self.send_snapshot_chunk(node, progress)
            if progress.snapshot:
                # Index 1 always passes the log matching check.
                nodes_without_room.setdefault(1, []).append(node)
            elif progress.has_room:
                nodes_with_room.setdefault(progress.next, []).append(node)
            else:
                nodes_without_room.setdefault(progress.next, []).append(node)

        for first, group in sorted(nodes_with_room.items()):
            self._send_from(leading, first, group, now, round_)
        if round_:
            for first, group in sorted(nodes_without_room.items()):
                self._out.send(group, self.build_message(leading, first, round_, ()))

    def _send_from(
        self, leading: Leading, first: int, group: list[int], now: Now, round_: int
    ) -> None:
        """Send the entries from *first* on to the nodes in *group*."""
        flushed = self._state.flushed_index
        commit = self._state.commit_index
        while True:
            entries: tuple[LogEntry, ...] = ()
            if first <= flushed:
                entries = self._entries.since(
                    first, count_max=min(APP_ENTRIES, flushed - first + 1), bytes_max=APP_BYTES
                )
            if not entries and not round_:
                return

            self._out.send(group, self.build_message(leading, first, round_, entries))
            size = sum(len(entry.payload) for entry in entries)
            first += len(entries)
            for node in group:
                progress = leading.progress[node]
                progress.next = first
                progress.bytes_sent += size
                progress.commit_sent = commit
                if entries:
                    progress.retry.start(now.ms)

            group = [node for node in group if leading.progress[node].has_room]
            round_ = 0
            if first > flushed or not group:
                return

    def build_message(
        self, leading: Leading, first: int, round_: int, entries: tuple[LogEntry, ...]
    ) -> App:
        """Build an AppendEntries message for followers that have all entries before *first*."""
        prev = first - 1
        term = self._entries.term_at(prev) if prev else 0
        assert term is not None
        rounds = leading.rounds
        state = self._state
        # Followers act on a lease, so a leader must not offer one until it knows all commits.
        stamps = tuple(sorted(rounds.lease_from.items())) if leading.noop_committed else ()
        return App(
            state.term, prev, term, state.commit_index, round_, rounds.lease_ms, stamps, entries
        )

    def send_commit(self, leading: Leading) -> None:
        """Send the commit index to the followers that have all entries; no answer is needed."""
        groups: dict[int, list[int]] = {}
        commit = self._state.commit_index
        members = self._state.members
        for node, progress in sorted(leading.progress.items()):
            caught_up = node in members and not progress.snapshot
            if caught_up and progress.commit_sent < commit and progress.next > commit:
                groups.setdefault(progress.next, []).append(node)
                progress.commit_sent = commit
        for first, group in sorted(groups.items()):
            self._out.send(group, self.build_message(leading, first, 0, ()))

    # --- rounds, the lease and reads --------------------------------------------------------------

    def begin_round(self, leading: Leading, now: Now) -> None:
        """Ask all voters to confirm that this node is still the leader."""
        number = leading.rounds.begin(now.ms)
        self.send_entries(leading, tuple(leading.progress), now, round_=number)
        leading.rounds.count(self._state.me, self._state.voters)
        self._release_reads(leading)

    def on_round_answer(self, leading: Leading, sender: int, message: AppResp, now: Now) -> None:
        """Count the promise of *sender*, and renew the lease if a quorum has answered."""
        state = self._state
        # A voter that has missed a shorter timeout promises more than it would keep after a restart
        # with the new one.
        promise_ms = min(message.promise_ms, state.down_ms)
        if message.round and leading.rounds.answer(
            state.me, sender, message.round, promise_ms, state.voters
        ):
            self._release_reads(leading)
            self.send_first_lease(leading, now)

    def send_first_lease(self, leading: Leading, now: Now) -> None:
        """Send the lease immediately to the followers that have never had it."""
        waiting = {node for node in leading.without_lease if node in self._state.members}
        if not waiting or not leading.noop_committed:
            return
        ready = waiting & set(leading.rounds.lease_from)
        for node in sorted(ready & set(leading.progress)):
            progress = leading.progress[node]
            first = 1 if progress.snapshot else progress.next
            if first > self._entries.base_index or first == 1:
                self._out.send((node,), self.build_message(leading, first, 0, ()))
        leading.without_lease -= ready
        if any(node in leading.rounds.stamps for node in waiting - ready):
            leading.round_due_ms = now.ms  # the next round gives them a lease

    def read(self, leading: Leading, asker: int, number: int, now: Now) -> None:
        """Answer a read barrier, immediately if the lease is valid, or else after a new round.

        *asker* is the node that has requested it, or 0 for this one.
        """
        reads = self._state.reads
        # Refuse until the first entry of this term is committed. Before that, this leader's commit
        # index may be lower than that of the previous one.
        if not leading.noop_committed:
            reads.answer(asker, number, index=None)
        elif now.ms < leading.rounds.lease_until_ms:
            reads.answer(asker, number, index=self._state.commit_index)
        else:
            # Without a lease, another leader may have committed more. Only a round that begins
            # after the request can rule that out.
            leading.reads.append((asker, number, leading.rounds.number + 1))
            self.begin_round(leading, now)

    def _release_reads(self, leading: Leading) -> None:
        waiting = leading.reads
        leading.reads = [
            (asker, number, round_)
            for asker, number, round_ in waiting
            if round_ > leading.rounds.confirmed
        ]
        for asker, number, round_ in waiting:
            if round_ <= leading.rounds.confirmed:
                self._state.reads.answer(asker, number, index=self._state.commit_index)

    # --- the witness, and snapshots ---------------------------------------------------------------

    def ask_witness(self, leading: Leading, round_: int, now: Now) -> None:
        """Send the round to the witness and, while a voter is missing, an index to acknowledge.

        The witness stores no entries, so an entry that it acknowledges is on one disk fewer. It is
        only asked about entries that are on the leader's disk, because afterwards it votes only for
        a candidate that has them.
        """
        state = self._state
        progress = leading.progress.get(WITNESS)
        if progress is None or not state.witness_reachable:
            return

        responsive = [
            node
            for node, heard_ms in leading.heard_ms.items()
            if node in state.members and now.ms - heard_ms < state.down_ms
        ]
        responsive = [node for node in responsive if not state.has_failed_disk(node)]
        is_needed = not state.voters.have_quorum({state.me, *responsive})

        # Have the witness acknowledge only what is on this disk; index 0 acknowledges nothing. If
        # only the witness knew of an entry, it would refuse every candidate for good.
        last = state.durable_index if is_needed else 0
        if not round_ and last < progress.next:
            return
        term = self._entries.term_at(last) if last else 0
        if term is None:
            last = term = 0

        progress.next = max(progress.next, last + 1)
        lease_ms = leading.rounds.lease_ms
        request = App(
            term=state.term,
            prev_index=last,
            prev_term=term,
            commit=state.commit_index,
            round=round_,
            lease_ms=lease_ms,
            stamps=(),
            entries=(),
        )
        self._out.send((WITNESS,), request)

    def send_snapshot_chunk(self, node: int, progress: FollowerProgress) -> None:
        """Send the next chunk of the newest snapshot to *node*."""
        state = self._state
        snapshot = self._state.snapshot
        if not snapshot.config.has(node):  # the node would conclude that it was removed
            state.snapshot_lacks_node = state.committed_config.has(node)
            return

        if progress.snapshot != snapshot.index:
            progress.snapshot = snapshot.index
            progress.offset = 0
        offset = progress.offset

        config = state.committed_config
        chunk = InstallSnap(
            term=state.term,
            index=snapshot.index,
            last_term=snapshot.term,
            config=snapshot.config.to_bytes(),
            offset=offset,
            total=len(snapshot.state),
            chunk=snapshot.state[offset : offset + SNAPSHOT_CHUNK_BYTES],
            # A voter that replaced its lost log could help to elect a leader that lacks entries
            # which it had acknowledged. A committed configuration must first make it a learner.
            fresh=all(voter.id != node or voter.votes == 0 for voter in config.nodes),
        )
        self._out.send((node,), chunk)
