"""The state that all Raft modules share: role, term, entries, commit index and members.

Each module modifies only its own fields. Terms used here:

- *view*: the current membership
- *boot*: one incarnation of a node's daemon
- *round*: a numbered heartbeat of the leader, whose responses renew its lease
- *ticket*: the id by which the caller recognises the result of a proposal
- *down*: the failure detector's timeout
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import field
from random import Random
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.config import PROFILES, WITNESS, Profile, RingConfig
from pcsx.ring.feature_levels import FEATURES, Range
from pcsx.ring.log.entries import Entries
from pcsx.ring.log.lease import Promises, ReadBarriers, Rounds, SeenLease
from pcsx.ring.messages import LogState
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import Damage, LogEntry, Note, Recovered
from pcsx.ring.quorum import Voters
from pcsx.ring.retry import RetryTimer
from pcsx.ring.transport.frames import Boot, FeatureOffer
from pcsx.values import Now

ROUNDS_PER_DOWN: Final = 10
"""Number of a leader's rounds within *down*, before rounding to whole heartbeats."""
RETRY_MS: Final = (100, 1000)
"""First and longest delay before entries are sent to a silent follower again."""
WINDOW_ENTRIES: Final = 256
"""Maximum number of unacknowledged entries per follower."""
WINDOW_BYTES: Final = 1024 * 1024
"""Maximum number of unacknowledged bytes per follower."""


# --- the roles ------------------------------------------------------------------------------------


@dataclass(slots=True)
class FollowerProgress:
    """The state of a follower's log, as its leader knows it."""

    next: int
    """Index of the next entry to send."""
    match: int = 0
    """Index up to which the follower has every entry on disk."""
    in_memory: int = 0
    """For a follower whose disk has failed, the last index it has. This never counts for commits.
    """
    snapshot: int = 0
    """Index of the snapshot that is being sent, or 0."""
    offset: int = 0
    """Bytes of that snapshot that the follower has."""
    bytes_sent: int = 0
    """Bytes sent since the last acknowledgement."""
    retry: RetryTimer = field(default_factory=lambda: RetryTimer(*RETRY_MS))
    commit_sent: int = 0
    """Commit index that was sent last."""

    @property
    def has_room(self) -> bool:
        """Whether more entries may be sent before an acknowledgement."""
        if self.snapshot:
            return False
        in_flight = self.next - 1 - max(self.match, self.in_memory)
        return in_flight < WINDOW_ENTRIES and self.bytes_sent < WINDOW_BYTES

    def acknowledged(self, match: int, now_ms: int, *, last_index: int) -> bool:
        """Record that the follower has the entries up to *match*; return whether that is new."""
        if match <= self.match:
            return False
        self.match = match
        self.next = max(self.next, match + 1)
        self.bytes_sent = 0
        self.retry.stop()
        if match < last_index:
            self.retry.start(now_ms)
        return True

    def received(self, index: int) -> bool:
        """Record that the follower has the entries up to *index* in memory; return True if new."""
        if index <= self.in_memory:
            return False
        self.in_memory = index
        self.bytes_sent = 0
        self.retry.stop()
        return True

    def rewind(self, hint: int) -> None:
        """Go back to the entry after *hint*, the last index at which the logs may match."""
        self.next = max(self.match + 1, min(self.next, hint + 1))
        self.bytes_sent = 0

    def begin_snapshot(self, index: int, now_ms: int) -> None:
        """Send the snapshot of *index* from its start."""
        self.snapshot = index
        self.offset = 0
        self.retry.restart(now_ms)

    def end_snapshot(self, now_ms: int, *, last_index: int) -> None:
        """Continue with the entries after the snapshot, which the follower has installed."""
        index = self.snapshot
        self.snapshot = 0
        self.offset = 0
        self.next = index + 1
        self.bytes_sent = 0
        self.acknowledged(index, now_ms, last_index=last_index)


@dataclass(slots=True)
class Following:
    """The role of a follower of *leader* (0 if unknown), which campaigns at *due_ms*."""

    leader: int = 0
    due_ms: int | None = None
    deferred_commit: tuple[int, int] | None = None
    """The index to apply up to, and the leader's commit index, while applying is deferred.

    They are applied once the entries that arrived with them are on disk.
    """
    deferred_until_ms: int | None = None


@dataclass(slots=True)
class Candidate:
    """The role of a candidate for *term*. *pre* is true during the pre-vote."""

    term: int
    pre: bool
    resigned: int
    """Term whose leader resigned in favour of this node, or 0."""
    give_up_ms: int
    resend_ms: int
    granted: set[int] = field(default_factory=set)
    refused: set[int] = field(default_factory=set)
    retry_ms: int | None = None
    """When the first voter that has refused because of a promise is free to vote."""
    supported_ms: int = 0
    """The latest time at which one of its voters may have supported an earlier leader."""


@dataclass(slots=True)
class Leading:
    """Role of the leader: the progress of its followers, its rounds, and open requests."""

    noop: int
    """Index of the first entry of this term."""
    rounds: Rounds
    progress: dict[int, FollowerProgress]
    heard_ms: dict[int, int]
    """Time of each follower's last answer."""
    round_due_ms: int
    predecessor_ms: int = 0
    """The latest time at which a quorum can have confirmed an earlier leader."""
    stamped_ms: dict[int, int] = field(default_factory=dict)
    """When the last stamp of each node arrived. Only an echoed stamp prolongs its quorum."""
    unflushed: list[LogEntry] = field(default_factory=list)
    """Entries appended and not yet sent, neither to followers nor to the disk."""
    flush_due_ms: int | None = None
    noop_committed: bool = False
    """Whether the first entry of this term is committed. Only then may this node act as leader."""
    reads: list[tuple[int, int, int]] = field(default_factory=list)
    """Read barriers that wait for a round: asking node (0: this one), number or ticket, round."""
    announce: bool = False
    """Whether to send the new commit index to followers at the end of this step."""
    announce_due_ms: int | None = None
    """When to send the commit index, unless a new entry carries it first."""
    unawaited: set[int] = field(default_factory=set)
    """Indexes of entries that only clients of this node wait for."""
    queued_change: tuple[int, RingConfig] | None = None
    """The ticket and configuration of a change that is waiting for an automatic one to finish."""
    gone_at_ms: dict[int, int] = field(default_factory=dict)
    """With `last_man_standing`, when each missing voter is to lose its vote."""
    gone: set[int] = field(default_factory=set)
    """The missing voters for which that time has passed."""
    without_lease: set[int] = field(default_factory=set)
    """Followers that have not been sent a lease yet."""
    replicated_config: tuple[int, int] = (0, 0)
    """The index of a configuration that shortened the timeout, and since when all nodes have it."""

    def record_stamp(self, node: int, stamp: int, now_ms: int) -> None:
        """Record a clock *stamp* of *node*, which a later round will echo."""
        self.rounds.stamp(node, stamp)
        self.stamped_ms[node] = now_ms


type Role = Following | Candidate | Leading


# --- the state ------------------------------------------------------------------------------------


class RaftState:
    """The Raft state of node *me* in the boot *boot*."""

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
        snapshot = recovered.snapshot
        self.me = me
        self.boot = boot
        self.random = random
        self.out = out
        self.on_config = on_config
        self.role: Role = Following()
        self.members: Mapping[int, Boot] = {}
        """Members of the view, with their boots. Log messages are accepted only from them."""
        self.witness_reachable = False
        self.amnesiac = recovered.damage is Damage.AMNESIAC
        """Whether acknowledged entries were lost. If so, the node cannot vote until it has a new
        log.
        """
        self.blocked = False
        """Whether `wait_for_all` prevents this node from campaigning until it has seen all voters.
        """
        self.may_be_copy = False
        """Whether this machine may be a clone, and must not campaign until that is ruled out."""
        self.diverged = False
        """Whether the daemon's state differs from the log. If so, the node votes but never leads.
        """
        self.log_caught_up = False
        """Whether everything that was committed before this boot has been applied."""
        self.entries = Entries(snapshot.index, snapshot.term, snapshot.config)
        # Entries next to a damaged record may have been replaced by ones that were lost.
        if not self.amnesiac:
            self.entries.append(recovered.entries)
        self.durable_index = self.entries.last_index
        """Index of the last entry on this disk."""
        self.durable_term = recovered.hard.term
        self.commit_index = snapshot.index
        stored_commits = [
            index for index, term in recovered.decided if self.entries.term_at(index) == term
        ]
        self.committed_at_start = max(stored_commits, default=0)
        """The commit index that was recorded on disk.

        If an entry has the index and term of a committed one, then it and all before it are
        committed.
        """
        self.snapshot = snapshot
        """The newest snapshot, which this log begins from."""
        self.committed_config = snapshot.config
        """The newest committed configuration."""
        self.config_of_this_boot: RingConfig | None = None
        """The newest configuration that was committed during this boot."""
        self.promises = Promises()
        self.promise_ms = self.down_ms
        """The length of this node's latest promise."""
        self.supported_ms = 0
        """The latest time at which this node may have been a leader, or have answered one."""
        self.seen_lease = SeenLease()
        self.reads = ReadBarriers(boot, out)
        self.tickets: dict[int, tuple[int, int]] = {}
        """Term and ticket of this node's proposals, by index."""
        self.tickets_due_ms: int | None = None
        """After losing leadership, when to report the outcome of pending proposals as unknown."""
        self.joint_tickets: dict[int, int] = {}
        """Tickets of changes whose JOINT entry is committed, by the index of that entry."""
        self.log_states: dict[int, LogState] = {}
        """The log state that each node reported while forming a view."""
        self.log_state_boots: dict[int, int] = {}
        """Boot counter of each of these reports."""
        self.failed_disks: dict[int, Boot] = {}
        """The boot in which each node has reported that its disk failed."""
        self.candidate_stamps: dict[int, int] = {}
        """Clock stamps that came with votes."""
        self.known_commit_index = 0
        """Index up to which entries are committed elsewhere, as another node has reported."""
        self.snapshot_lacks_node = False
        """Whether a follower needs a newer snapshot, whose configuration includes it."""
        self.features = features
        """The feature levels that this release supports."""
        self.offers: dict[int, FeatureOffer] = {}
        """The feature levels that other nodes support, and the boots that reported them."""

    # --- the leader -------------------------------------------------------------------------------

    @property
    def term(self) -> int:
        """The newest term known."""
        return self.out.hard.term

    @property
    def leader(self) -> int:
        """The leader's id, or 0."""
        match self.role:
            case Leading():
                return self.me
            case Following(leader):
                return leader
            case _:
                return 0

    @property
    def is_leading(self) -> bool:
        """Whether this node is the leader and the first entry of its term is committed."""
        return isinstance(self.role, Leading) and self.role.noop_committed

    @property
    def can_vote(self) -> bool:
        """Whether this node's votes and acknowledgements count: its log and disk are intact."""
        return not self.amnesiac and not self.out.failed

    # --- the voters -------------------------------------------------------------------------------

    @property
    def voters(self) -> Voters:
        """The voters according to the newest configuration entry, committed or not."""
        return self.entries.voters

    def with_witness(self, nodes: Collection[int]) -> set[int]:
        """Return *nodes*, plus the witness if there is one and it is reachable."""
        if self.witness_reachable and self.voters.has_witness:
            return {*nodes, WITNESS}
        return set(nodes)

    def filter_able_voters(self, nodes: Collection[int]) -> set[int]:
        """Return those of *nodes* that have not lost their logs, plus a reachable witness."""
        return {node for node in self.with_witness(nodes) if not self.is_amnesiac(node)}

    @property
    def is_changing(self) -> bool:
        """Whether a configuration change is in progress."""
        return self.voters.joint is not None or self.entries.voters_index > self.commit_index

    def has_failed_disk(self, node: int) -> bool:
        """Return whether the member *node* has reported a disk failure in its current boot."""
        # The report applies to one boot. After a restart the node may vote and lead again.
        return node in self.failed_disks and self.failed_disks[node] == self.members.get(node)

    def is_amnesiac(self, node: int) -> bool:
        """Return whether *node*, a member, reported in this boot that it lost its log or disk."""
        if self.has_failed_disk(node):
            return True
        reported = self.log_states.get(node)
        member = self.members.get(node)
        if reported is None or member is None:
            return False
        return self.log_state_boots.get(node) == member.counter and reported.amnesiac

    @property
    def spoken(self) -> dict[int, Range]:
        """The feature levels that the members have reported in their current boots."""
        spoken = {
            node: self.offers[node].features
            for node, boot in self.members.items()
            # A restarted node may have been downgraded, and be refused at the next level.
            if node in self.offers and self.offers[node].boot == boot
        }
        return spoken | {self.me: self.features}

    # --- the entries ------------------------------------------------------------------------------

    @property
    def last_index(self) -> int:
        """The index of the last entry."""
        return self.entries.last_index

    @property
    def flushed_index(self) -> int:
        """The index of the last entry that has been submitted to the disk, and so may be sent."""
        if isinstance(self.role, Leading) and self.role.unflushed:
            return self.role.unflushed[0].index - 1
        return self.last_index

    def set_commit_index(self, index: int) -> None:
        """Record that the entries up to *index* are committed; the next write stores it too."""
        self.commit_index = index
        term = self.entries.term_at(index)
        assert term is not None
        self.out.decided = (index, term)

    def check_caught_up(self) -> None:
        """Mark the log as caught up if its last committed entry is from the current term.

        Call this when the node has applied all entries that the leader knows to be committed. The
        first entry of a term follows everything committed in earlier terms. Until it is applied, a
        restarted node cannot know how much of its log was committed or lost.
        """
        if not self.log_caught_up and not self.amnesiac:
            self.log_caught_up = self.entries.term_at(self.commit_index) == self.term

    @property
    def caught_up(self) -> bool:
        """Whether the committed state is at least as new as it has ever been on this node.

        After a restart it may be older, until a leader has sent its commit index.
        """
        return self.log_caught_up and not self.diverged

    def allow_campaign(self, reason: str) -> None:
        """Lift the `wait_for_all` block."""
        self.blocked = False
        self.note(f"now eligible to become leader: {reason}")

    # --- the timers -------------------------------------------------------------------------------

    @property
    def timers(self) -> Profile:
        """The timers of the committed or the newest configuration, whichever are shorter."""
        # An uncommitted entry may never reach the other nodes. If it let this node keep quorum for
        # longer, they would take over its services while those are still running.
        newest = self.entries.voters.timers
        committed = self.committed_config.timers
        return newest if newest.down_ms <= committed.down_ms else committed

    @property
    def down_ms(self) -> int:
        """The silence after which a peer is down."""
        return self.timers.down_ms

    @property
    def beat_ms(self) -> int:
        """The time between heartbeats."""
        return self.timers.beat_ms

    @property
    def round_ms(self) -> int:
        """The interval between rounds: slightly less than a multiple of the idle heartbeat
        interval.

        A round then arrives when a heartbeat is nearly due, so the heartbeat process wakes only
        once.
        """
        timers = self.timers
        # A longer timeout does not slow the rounds, or nodes that lack it would lose their lease.
        calm_ms = timers.calm_ms
        down_ms = min(timers.down_ms, PROFILES[timers.name].down_ms)
        beats = max(1, round(down_ms / (ROUNDS_PER_DOWN * calm_ms)))
        return beats * calm_ms - timers.beat_ms // 16

    def election_timeout(self, now: Now) -> int:
        """Return a random election deadline, between one and two times *down* from now."""
        return now.ms + self.down_ms + self.random.randrange(self.down_ms)

    def note(self, text: str) -> None:
        """Write *text* to the journal."""
        self.out.emit(Note("log", text))
