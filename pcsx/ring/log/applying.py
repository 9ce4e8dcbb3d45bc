"""Applies committed Raft entries, and manages the snapshots that replace them.

`Applier` passes each committed entry to the daemon, once and in order, and answers its proposer.
`Snapshots` takes snapshots of the daemon's state, and installs the leader's snapshot if this log is
too far behind. A small snapshot arrives in chunks over the UDP sessions, and a large one over TCP.

A *ticket* identifies a proposal to its caller. An *amnesiac* is a node that has lost acknowledged
log entries.
"""

from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.config import RingConfig
from pcsx.ring.log.elections import Elections
from pcsx.ring.log.reconfiguration import Reconfiguration
from pcsx.ring.log.replication import Replication
from pcsx.ring.log.state import Leading, RaftState
from pcsx.ring.messages import InstallSnap, SnapResp
from pcsx.ring.port import (
    Committed,
    ConfigCommitted,
    EntryKind,
    FetchSnapshot,
    LogEntry,
    Proposed,
    Restore,
    Snapshot,
    TakeSnapshot,
    ValidateSnapshot,
)
from pcsx.ring.quorum import weights
from pcsx.values import Now

SNAPSHOT_ENTRIES: Final = 1000
"""Number of committed entries after which a new snapshot is taken."""
SNAPSHOT_BYTES: Final = 4 * 1024 * 1024
"""Size of committed entries after which a new snapshot is taken."""
KEEP_ENTRIES: Final = 2000
"""Number of entries kept before a snapshot, for followers that are slightly behind."""
KEEP_BYTES: Final = 16 * 1024 * 1024
"""Maximum size of those entries. If they are larger, none are kept."""
FETCH_BYTES: Final = 1024 * 1024
"""A larger snapshot is fetched over TCP."""
VALIDATE_IN_THREAD_BYTES: Final = 32 * 1024
"""A larger snapshot is parsed in a thread before the log uses it."""
FETCH_MS: Final = 30_000
"""Timeout of a TCP fetch. After it, the snapshot is sent in chunks."""


@dataclass(slots=True)
class SnapshotAssembly:
    """The chunks of one snapshot that have been received so far."""

    index: int = 0
    term: int = 0
    config: bytes = b""
    total: int = 0
    received: bytearray = field(default_factory=bytearray)

    def add(self, chunk: InstallSnap) -> Snapshot | None:
        """Add *chunk*, and return the snapshot once it is complete.

        Raise ValueError, KeyError or TypeError if its configuration is invalid.
        """
        is_same_snapshot = (self.index, self.term, self.total, self.config) == (
            chunk.index,
            chunk.last_term,
            chunk.total,
            chunk.config,
        )
        if not is_same_snapshot:
            self.index = chunk.index
            self.term = chunk.last_term
            self.total = chunk.total
            self.config = chunk.config
            self.received = bytearray()
        if chunk.offset == len(self.received):
            self.received += chunk.chunk
        if len(self.received) < self.total:
            return None
        config = RingConfig.from_bytes(self.config)
        return Snapshot(self.index, self.term, config, bytes(self.received[: self.total]))


class Snapshots:
    """Takes local snapshots, and installs those of the leader."""

    def __init__(self, state: RaftState, elections: Elections) -> None:
        self._state = state
        self._out = state.out
        self._elections = elections
        self._requested_index = 0
        """Index for which the daemon's state was requested, or 0."""
        self._bytes_since_snapshot = 0
        """Size of the entries committed since the last snapshot."""
        self._assembly = SnapshotAssembly()
        self._fetching: tuple[int, InstallSnap, int] | None = None
        """The leader, first chunk and deadline of the snapshot being fetched or parsed."""
        self._last_fetched_index = 0
        """Index of the last snapshot fetched over TCP. If that failed, the retry uses chunks."""

    # --- local snapshots --------------------------------------------------------------------------

    def count_entry(self, size: int) -> None:
        """Count a committed entry of *size* bytes."""
        self._bytes_since_snapshot += size

    def request_if_due(self) -> None:
        """Request the daemon's state if enough was committed since the last snapshot."""
        state = self._state
        is_due = (
            state.commit_index - state.snapshot.index >= SNAPSHOT_ENTRIES
            or self._bytes_since_snapshot >= SNAPSHOT_BYTES
            or state.snapshot_lacks_node
            # A node that has lost its log starts from a snapshot, its own or the leader's. With an
            # outdated cipher suite it could not communicate with any node.
            or state.snapshot.config.suites != state.committed_config.suites
        )
        if not is_due or self._requested_index or self._out.failed:
            return
        # A snapshot has one configuration. A node that started from it would forget the other half
        # of a joint one, and accept too small a quorum.
        if state.entries.voters_at(state.commit_index).joint is None:
            self._requested_index = state.commit_index
            self._out.emit(TakeSnapshot(state.commit_index))

    def on_taken(self, index: int, daemon_state: bytes) -> None:
        """Store the daemon's state at *index* as a snapshot, replacing the entries up to it."""
        state = self._state
        if index != self._requested_index or index <= state.snapshot.index:
            return
        self._store_snapshot(self.of(index, daemon_state))

    def _store_snapshot(self, snapshot: Snapshot) -> None:
        """Store *snapshot* and compact the log, keeping the most recent entries."""
        entries = self._state.entries
        index = snapshot.index
        self._requested_index = 0
        self._state.snapshot = snapshot
        self._state.snapshot_lacks_node = False
        self._out.replace_snapshot(snapshot)
        self._bytes_since_snapshot = entries.size_from(index + 1)
        keep_from = max(entries.base_index, index - KEEP_ENTRIES)
        if entries.size_from(keep_from + 1) > KEEP_BYTES:
            keep_from = index
        entries.compact(keep_from)

    def of(self, index: int, daemon_state: bytes) -> Snapshot:
        """Wrap the daemon's state after the entry *index* in a snapshot."""
        entries = self._state.entries
        term = entries.term_at(index)
        assert term is not None
        return Snapshot(index, term, entries.voters_at(index).config, daemon_state)

    # --- snapshots from another node --------------------------------------------------------------

    def on_install_snap(self, sender: int, message: InstallSnap, now: Now) -> None:
        """Store a chunk of the leader's snapshot, or start fetching the whole snapshot."""
        state = self._state
        if message.term < state.term:
            self._out.send((sender,), SnapResp(state.term, message.index, 0))
            return
        self._elections.accept(sender, message.term, now)

        # While a node that lost its log is still a voter, a snapshot would restore its vote without
        # the later entries that it had acknowledged.
        if self._out.failed or (state.amnesiac and not message.fresh):
            return
        # Installing it would move this node's state backwards.
        if message.index <= state.commit_index and not state.amnesiac:
            self._acknowledge(sender, message)
            return

        if self._fetch_if_large(sender, message, now):
            return
        try:
            snapshot = self._assembly.add(message)
        except (ValueError, KeyError, TypeError) as error:
            state.note(f"invalid snapshot from the leader: {error}")
            return

        if snapshot is None:
            received = SnapResp(state.term, message.index, len(self._assembly.received))
            self._out.send((sender,), received)
            return

        if len(snapshot.state) >= VALIDATE_IN_THREAD_BYTES:
            self._assembly = SnapshotAssembly()
            self._fetching = (sender, message, now.ms + FETCH_MS)
            self._out.emit(ValidateSnapshot(snapshot))
            return
        self._accept(snapshot, sender, message)

    def _acknowledge(self, leader: int, chunk: InstallSnap) -> None:
        """Acknowledge the complete snapshot to *leader*, once it is on disk."""
        complete = SnapResp(self._state.term, chunk.index, chunk.total)
        self._out.send_durable((leader,), complete)

    def _fetch_if_large(self, sender: int, chunk: InstallSnap, now: Now) -> bool:
        """Start a TCP fetch if the snapshot is large. Return whether one is in progress."""
        if self._fetching is not None:
            node, first_chunk, until_ms = self._fetching
            if (node, first_chunk.index) == (sender, chunk.index) and now.ms < until_ms:
                return True
            self._fetching = None
        if chunk.total <= FETCH_BYTES or chunk.offset or chunk.index == self._last_fetched_index:
            return False
        self._fetching = (sender, chunk, now.ms + FETCH_MS)
        self._last_fetched_index = chunk.index
        self._out.emit(FetchSnapshot(sender, chunk.index))
        return True

    def fetched(self, index: int, snapshot: Snapshot | None) -> None:
        """Install the fetched snapshot at *index*, if the leader is still offering it."""
        state = self._state
        if self._fetching is None:
            return
        leader, chunk, _ = self._fetching
        if chunk.index != index:
            return
        self._fetching = None
        if snapshot is None or state.leader != leader or self._out.failed:
            return
        offered = (chunk.index, chunk.last_term, chunk.config, chunk.total)
        config = snapshot.config.to_bytes()
        is_offered = (snapshot.index, snapshot.term, config, len(snapshot.state)) == offered
        # The transfer took time, and only the snapshot that the leader offered matches its log.
        if not is_offered or (index <= state.commit_index and not state.amnesiac):
            return
        self._accept(snapshot, leader, chunk)

    def _accept(self, snapshot: Snapshot, leader: int, chunk: InstallSnap) -> None:
        """Install and acknowledge *snapshot*, unless its configuration lacks this node.

        A leader on an older release may send a snapshot from before this node joined. Installing it
        would make this node believe that it was removed. The leader sends a newer one later.
        """
        self._assembly = SnapshotAssembly()
        if snapshot.config.has(self._state.me):
            self._install(snapshot)
            self._acknowledge(leader, chunk)

    def _install(self, snapshot: Snapshot) -> None:
        """Replace the entries up to *snapshot*, and later ones that conflict with it."""
        state = self._state
        entries = self._state.entries
        has_same_entry = entries.term_at(snapshot.index) == snapshot.term

        if state.amnesiac:
            self._out.truncate(1)
            state.amnesiac = False
            state.note("copying the replicated log from the leader")
        elif not has_same_entry and state.last_index > snapshot.index:
            self._out.truncate(snapshot.index + 1)

        if has_same_entry:
            entries.compact(snapshot.index)
        else:
            entries.reset(snapshot.index, snapshot.term, snapshot.config)
            state.durable_index = snapshot.index

        state.snapshot = snapshot
        self._out.replace_snapshot(snapshot)
        state.set_commit_index(snapshot.index)
        state.committed_config = state.config_of_this_boot = snapshot.config
        self._bytes_since_snapshot = 0
        self._requested_index = 0
        state.on_config(snapshot.config, True)

        self._out.emit(Restore(snapshot.index, snapshot.state))
        self._out.emit(ConfigCommitted(snapshot.index, snapshot.config))

        for index in [index for index in state.tickets if index <= snapshot.index]:
            _, ticket = state.tickets.pop(index)
            self._out.emit(Proposed(ticket, 0, "it is unknown whether the change was committed"))

    def repair(self, snapshot: Snapshot) -> None:
        """Replace the daemon's diverged state with *snapshot*, and reapply the later entries."""
        state = self._state
        if not state.diverged or not state.can_vote:
            return

        if snapshot.index > state.commit_index:
            state.diverged = False
            self._install(snapshot)
            return

        index = snapshot.index
        if index < state.snapshot.index or state.entries.term_at(index) != snapshot.term:
            state.note(
                f"the snapshot at entry {index} does not match this node's copy of the replicated "
                "log"
            )
            return

        state.diverged = False
        self._store_snapshot(snapshot)
        self._out.emit(Restore(index, snapshot.state))
        for later_index in range(index + 1, state.commit_index + 1):
            entry = state.entries.at(later_index)
            if entry.kind is EntryKind.APP:
                self._out.emit(Committed(later_index, entry.term, entry.payload))


class Applier:
    """Applies committed entries to the daemon and to the ring's configuration."""

    def __init__(
        self,
        state: RaftState,
        replication: Replication,
        elections: Elections,
        reconfiguration: Reconfiguration,
        snapshots: Snapshots,
    ) -> None:
        self._state = state
        self._out = state.out
        self._replication = replication
        self._elections = elections
        self._reconfiguration = reconfiguration
        self._snapshots = snapshots

    def apply(self, last: int, now: Now, leader_commit: int = 0) -> None:
        """Commit and apply the entries up to *last*; the leader has committed *leader_commit*."""
        state = self._state
        config: RingConfig | None = None
        for index in range(state.commit_index + 1, last + 1):
            entry = state.entries.at(index)
            state.set_commit_index(index)
            self._snapshots.count_entry(len(entry.payload))
            if entry.kind is EntryKind.APP:
                self._out.emit(Committed(index, entry.term, entry.payload))
            self._answer_ticket(entry)
            if entry.kind is EntryKind.CONFIG:
                config = self._config_committed(entry, now)
            elif isinstance(state.role, Leading):
                self._on_leader_commit(state.role, entry, now)

        if config is not None:
            is_behind = last < leader_commit
            state.on_config(config, is_behind)
        state.reads.applied(state.commit_index)
        if isinstance(state.role, Leading):
            state.check_caught_up()
        self._snapshots.request_if_due()

    def apply_stored_commits(self) -> None:
        """At startup, apply the entries that the local disk records as committed.

        Stop at a configuration that removes this node. It may have been added again since, so only
        the other nodes can confirm the removal.
        """
        state = self._state
        for index in range(state.commit_index + 1, state.committed_at_start + 1):
            entry = state.entries.at(index)
            if entry.kind is EntryKind.CONFIG:
                config = RingConfig.from_bytes(entry.payload)
                if not config.has(state.me):
                    return
                state.committed_config = config
                self._out.emit(ConfigCommitted(index, config))
            elif entry.kind is EntryKind.APP:
                self._out.emit(Committed(index, entry.term, entry.payload))
            state.set_commit_index(index)
            self._snapshots.count_entry(len(entry.payload))

    def _answer_ticket(self, entry: LogEntry) -> None:
        state = self._state
        if entry.index not in state.tickets:
            return
        term, ticket = state.tickets.pop(entry.index)
        # The index alone does not identify a proposal. Without this check, a client would be told
        # that a lost change had been committed.
        if term != entry.term:
            self._out.emit(Proposed(ticket, 0, "a new leader committed a different entry instead"))
        elif self._awaits_final_config(entry):
            state.joint_tickets[entry.index] = ticket  # answered with the CONFIG entry that follows
        else:
            self._out.emit(Proposed(ticket, entry.index))

    def _awaits_final_config(self, entry: LogEntry) -> bool:
        """Return whether *entry* starts a change that this leader will finish with a CONFIG entry.

        A node that is continuing alone (`solo_rule.py`) has already appended its CONFIG entry.
        """
        state = self._state
        is_last = state.entries.voters_index == entry.index
        return entry.kind is EntryKind.JOINT and is_last and isinstance(state.role, Leading)

    def _on_leader_commit(self, leading: Leading, entry: LogEntry, now: Now) -> None:
        """Take the leader's next step if *entry* is the first of its term, or a JOINT entry."""
        entries = self._state.entries
        if entry.index == leading.noop:
            leading.noop_committed = True
            self._reconfiguration.track_missing_voters(leading, now)
            self._replication.send_first_lease(leading, now)

            # Finish a joint change that an earlier leader has begun, before any new one.
            if entries.voters.joint is not None and entries.voters_index < entry.index:
                self._reconfiguration.finish_change(leading)
            else:
                self._reconfiguration.make_automatic_changes()
        elif entry.kind is EntryKind.JOINT and entries.voters_index == entry.index:
            self._reconfiguration.finish_change(leading)

    def _config_committed(self, entry: LogEntry, now: Now) -> RingConfig:
        state = self._state
        config = RingConfig.from_bytes(entry.payload)
        if isinstance(state.role, Leading):
            self._replication.send_commit(state.role)  # the last message to the removed nodes
        state.committed_config = state.config_of_this_boot = config
        self._out.emit(ConfigCommitted(entry.index, config))
        own_node = next((node for node in config.nodes if node.id == state.me), None)
        # A leader has admitted this incarnation, so this node has every change that was made while
        # it was down.
        if state.blocked and own_node is not None and own_node.boot >= state.boot.counter:
            state.allow_campaign("the leader has admitted this node")
        if isinstance(state.role, Leading):
            self._reconfiguration.update_followers(state.role)
            self._reconfiguration.track_missing_voters(state.role, now)
            if state.me not in weights(config):
                self._elections.resign("this node is no longer a voter", now)
            else:
                self._reconfiguration.next_change(state.role)
        return config
