"""The inputs (events) and outputs (effects) of the ring, the membership and consensus layer.

The state machine `Ring` (`ring.py`) consumes the events and returns the effects. Above it, the
daemon sees views, ordered messages, committed entries, leadership and quorum. Below it are the
*heart* (the heartbeat process) and the disk (`Persist`).

A *view* is an agreed membership, and a *boot* is one incarnation of a node's daemon. A *ticket* is
an id that matches a request with its result. The *solo rule* lets the survivor of a two-node
cluster continue alone after fencing its peer.
"""

from enum import IntEnum, StrEnum

from pcsx.common.lean import dataclass
from pcsx.ring.config import RingConfig
from pcsx.ring.transport.frames import Boot, Reach, ReachReason, ToBrain, ToHeart
from pcsx.values import Tick

# --- shared values --------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, order=True)
class ViewId:
    """The id of a view. It increases on each node, even across restarts."""

    epoch: int
    coordinator: int


@dataclass(frozen=True, slots=True)
class ViewMember:
    """A member of a view in one of its boots."""

    node: int
    boot: Boot


@dataclass(frozen=True, slots=True)
class View:
    """A membership on which all its members have agreed. They are sorted by id."""

    id: ViewId
    members: tuple[ViewMember, ...]

    @property
    def nodes(self) -> tuple[int, ...]:
        """The members' ids, sorted."""
        return tuple(member.node for member in self.members)


@dataclass(frozen=True, slots=True)
class HardState:
    """A node's durable state besides the log: term, vote, view epoch and boot counter."""

    term: int = 0
    voted_for: int = 0
    view_epoch: int = 0
    boot_counter: int = 0


class EntryKind(StrEnum):
    """The kind of a log entry. APP entries are for the daemon, and the others for the ring."""

    NOOP = "noop"
    CONFIG = "config"
    """A `RingConfig`; a JOINT entry has the old and the new one."""
    JOINT = "joint"
    APP = "app"


@dataclass(frozen=True, slots=True)
class LogEntry:
    """An entry of the log."""

    index: int
    term: int
    kind: EntryKind
    payload: bytes


@dataclass(frozen=True, slots=True)
class SoloIntent:
    """A record that this node, in its boot *by*, set out to fence *target* in its boot *boot*."""

    target: int
    boot: int
    by: int


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state after *index*, which replaces the entries up to it."""

    index: int
    term: int
    config: RingConfig
    state: bytes
    """The daemon's state: the CIB and related data."""


class Damage(StrEnum):
    """Damage that recovery found on the disk."""

    CLEAN = "clean"
    TORN = "torn"
    """The last write was interrupted before it was acknowledged, and is safely dropped."""
    AMNESIAC = "amnesiac"
    """An acknowledged record is lost, so the node cannot vote until it has a new log."""


@dataclass(frozen=True, slots=True)
class Recovered:
    """The state recovered from disk. There is always a *snapshot*, if only the initial one."""

    hard: HardState
    snapshot: Snapshot
    entries: tuple[LogEntry, ...]
    damage: Damage = Damage.CLEAN
    intents: tuple[SoloIntent, ...] = ()
    """Solo rule fencing that was started in earlier boots, with unknown results."""
    decided: tuple[tuple[int, int], ...] = ()
    """Index and term of entries that were committed. Some of them may be missing."""


# --- events ---------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class FromHeart:
    """A frame from the heart."""

    frame: ToBrain


@dataclass(frozen=True, slots=True)
class Multicast:
    """Send *payload* to all members, including this one, in total order.

    *safe*: deliver it only once all members hold it. A message that was not ordered before the view
    changed is sent again in the next view, as a new message.
    """

    payload: bytes
    safe: bool = False


@dataclass(frozen=True, slots=True)
class SendTo:
    """Send *payload* to one member, outside of the total order. It may be lost."""

    node: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class Propose:
    """Append *payload* to the log (on the leader only). The result is a `Proposed` with *ticket*.

    *awaited* means that a client on another node is waiting, so followers are told of the commit
    immediately. Otherwise they learn of it a few milliseconds later, or with the next entry.
    """

    ticket: int
    payload: bytes
    awaited: bool = True


@dataclass(frozen=True, slots=True)
class Reconfigure:
    """Commit *config* as the ring's configuration (leaders only); answered like `Propose`.

    If *base* is given and is not the newest configuration any more, the answer `is_outdated`.
    """

    ticket: int
    config: RingConfig
    base: RingConfig | None = None


@dataclass(frozen=True, slots=True)
class ReadBarrier:
    """Emit a `ReadBarrierResult` once everything that is now committed is applied locally."""

    ticket: int


@dataclass(frozen=True, slots=True)
class FenceProof:
    """The fencing of *node* in its boot *boot* has been confirmed.

    With this proof the survivor of a two-node cluster continues alone (`SoloRule`). It appends
    *fact*, the daemon's record of the fencing, in the same write. Answered like `Propose`.
    """

    ticket: int
    node: int
    boot: int
    fact: bytes = b""


@dataclass(frozen=True, slots=True)
class ForceNew:
    """Continue alone in a new *lineage*, as an administrator has confirmed all other nodes off.

    *boots* has the last boot of each other node. *facts* are the daemon's records, which are
    appended in the same write. Answered like `Propose`.
    """

    ticket: int
    lineage: int
    boots: tuple[tuple[int, int], ...]
    facts: tuple[bytes, ...] = ()


@dataclass(frozen=True, slots=True)
class RecordFenceIntent:
    """Record that this node will fence *node* in its boot *boot* by the solo rule, without quorum.

    `FenceIntentRecorded` answers once the record is on disk. No fence agent may be called before.
    """

    ticket: int
    node: int
    boot: int


@dataclass(frozen=True, slots=True)
class Unblock:
    """The administrator *by* overrides `wait_for_all` for this boot. This grants no votes."""

    by: str


@dataclass(frozen=True, slots=True)
class Persisted:
    """The data of the `Persist` with *ticket* is on disk."""

    ticket: int


@dataclass(frozen=True, slots=True)
class PersistFailed:
    """The disk failed. This node stays a member, but no longer votes."""

    ticket: int
    reason: str


@dataclass(frozen=True, slots=True)
class SnapshotTaken:
    """The daemon's *state* after *index*, as `TakeSnapshot` requested."""

    index: int
    state: bytes


@dataclass(frozen=True, slots=True)
class SnapshotFetched:
    """Result of `FetchSnapshot` or `ValidateSnapshot` for *index*; None if it failed."""

    index: int
    snapshot: Snapshot | None


@dataclass(frozen=True, slots=True)
class MarkDiverged:
    """The daemon's state differs from the log: do not lead before `RepairState`."""


@dataclass(frozen=True, slots=True)
class DoubtIdentity:
    """While *on*, this machine may be a clone of the real node, and must not campaign."""

    on: bool


@dataclass(frozen=True, slots=True)
class RepairState:
    """Replace the daemon's state with *snapshot*, which comes from a quorate node."""

    snapshot: Snapshot


@dataclass(frozen=True, slots=True)
class Leave:
    """Leave the cluster's membership cleanly. `Left` is emitted when done."""


@dataclass(frozen=True, slots=True)
class FromWitness:
    """A message from the cluster's witness."""

    payload: bytes


@dataclass(frozen=True, slots=True)
class WitnessReach:
    """Whether this node can currently reach the cluster's witness."""

    here: bool


MachineEvent = (
    FromHeart
    | Multicast
    | SendTo
    | Propose
    | Reconfigure
    | ReadBarrier
    | FenceProof
    | ForceNew
    | RecordFenceIntent
    | Unblock
    | FromWitness
    | WitnessReach
    | Persisted
    | PersistFailed
    | SnapshotTaken
    | SnapshotFetched
    | MarkDiverged
    | DoubtIdentity
    | RepairState
    | Leave
    | Tick
)


# --- effects --------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class ToWitness:
    """Send *payload* to the cluster's witness. It may be lost."""

    payload: bytes


@dataclass(frozen=True, slots=True)
class SendFrame:
    """Send *frame* to the heart."""

    frame: ToHeart


@dataclass(frozen=True, slots=True)
class Persist:
    """Write all of this to disk, in field order, and then answer `Persisted` with *ticket*.

    Entries from *truncate_from* on are deleted, unless it is 0, and *entries* are appended.
    *snapshot* replaces everything up to its index. *decided* is the index and term of the last
    committed entry; it is only a hint, and may be lost.
    """

    ticket: int
    hard: HardState | None = None
    truncate_from: int = 0
    entries: tuple[LogEntry, ...] = ()
    snapshot: Snapshot | None = None
    intents: tuple[SoloIntent, ...] = ()
    decided: tuple[int, int] = (0, 0)


@dataclass(frozen=True, slots=True)
class TakeSnapshot:
    """Answer `SnapshotTaken` with the daemon's state after *index*.

    All entries up to *index* are applied.
    """

    index: int


@dataclass(frozen=True, slots=True)
class FetchSnapshot:
    """Fetch the large snapshot at *index* from the leader *node* over TCP.

    The result is `SnapshotFetched`. If the fetch fails, the snapshot is sent in chunks over UDP. An
    *index* of 0 requests the node's current state, for a daemon whose own state has diverged.
    """

    node: int
    index: int


@dataclass(frozen=True, slots=True)
class ValidateSnapshot:
    """Parse a large *snapshot* that arrived in chunks, before the log uses it.

    The result is `SnapshotFetched`, without a snapshot if it is invalid.
    """

    snapshot: Snapshot


@dataclass(frozen=True, slots=True)
class Restore:
    """Replace the daemon's state with *state*, the state after *index*."""

    index: int
    state: bytes


@dataclass(frozen=True, slots=True)
class Transitional:
    """The transitional configuration of extended virtual synchrony.

    The view is ending, and the members in *together* have delivered the same messages.
    """

    together: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Departed:
    """A node that left the view, and the reason."""

    node: int
    boot: Boot
    why: ReachReason


@dataclass(frozen=True, slots=True)
class Regular:
    """The regular configuration: a new view begins."""

    view: View
    joined: tuple[int, ...]
    left: tuple[Departed, ...]


@dataclass(frozen=True, slots=True)
class Deliver:
    """An ordered message, with the sequence number *gseq* in its view."""

    view: ViewId
    gseq: int
    sender: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class Received:
    """A message from a member, outside the total order."""

    sender: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class Committed:
    """An APP entry is committed. Each is emitted once, in order of index."""

    index: int
    term: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class ConfigCommitted:
    """A configuration of the ring is committed. The heart has it already."""

    index: int
    config: RingConfig


@dataclass(frozen=True, slots=True)
class Proposed:
    """Result of a proposal: committed at *index*, or refused (index 0) for *refusal*."""

    ticket: int
    index: int
    refusal: str = ""
    is_outdated: bool = False
    """Whether the change was based on an outdated configuration, so that a retry may succeed."""

    @property
    def is_committed(self) -> bool:
        """Whether an entry was committed. False after a refusal, or if nothing had to change."""
        return self.index != 0


@dataclass(frozen=True, slots=True)
class FenceIntentRecorded:
    """The record requested with *ticket* is on disk, or refused for *refusal*."""

    ticket: int
    refusal: str = ""


@dataclass(frozen=True, slots=True)
class ReadBarrierResult:
    """The read barrier *ticket* is passed, or refused for *refusal*."""

    ticket: int
    refusal: str = ""


@dataclass(frozen=True, slots=True)
class Leadership:
    """The log's leader as this node sees it.

    *mine*: this node leads and has committed an entry of its term.
    """

    term: int
    leader: int
    """Id of the leader, or 0."""
    mine: bool


@dataclass(frozen=True, slots=True)
class Quorum:
    """Whether this node has quorum (docs/internals/ring.md, section 6), and the votes.

    *flags* are the options and states that make quorum differ from a plain majority, sorted.
    """

    quorate: bool
    votes: int
    expected: int
    needed: int
    reason: str
    flags: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class PeerReach:
    """The failure detector's new state of a peer, for status and placement."""

    node: int
    reach: Reach
    why: ReachReason
    boot: Boot
    since_ms: int


@dataclass(frozen=True, slots=True)
class Verdict:
    """Other nodes refuse this one; *kind* is a verdict of `frames.RefusedByPeer`."""

    kind: str
    reason: str


@dataclass(frozen=True, slots=True)
class DiskTrouble:
    """This node's disk is hung or has failed. *text* follows its name; "" means recovered."""

    text: str


@dataclass(frozen=True, slots=True)
class DiskReturned:
    """The hung disk that was abandoned is working again. It can be used after a restart."""


@dataclass(frozen=True, slots=True)
class Left:
    """This node has left the ring."""


class Priority(IntEnum):
    """Priority of a journal line, as in syslog."""

    ERROR = 3
    """Needs an administrator, now or soon."""
    WARNING = 4
    """A fault that the cluster handles automatically, such as a lost node or a failed resource."""
    NOTICE = 5
    """A change that explains later ones: a new leader, a moved resource, a changed option."""
    INFO = 6


@dataclass(frozen=True, slots=True)
class Note:
    """A journal line with *text*, from the component *who*."""

    who: str
    text: str
    priority: Priority = Priority.INFO
    code: str = ""
    """Identifies a stage of a recovery for `pcsx demo`, which follows its daemons' logs."""


MachineEffect = (
    SendFrame
    | ToWitness
    | Persist
    | TakeSnapshot
    | FetchSnapshot
    | ValidateSnapshot
    | Restore
    | Transitional
    | Regular
    | Deliver
    | Received
    | Committed
    | ConfigCommitted
    | Proposed
    | FenceIntentRecorded
    | ReadBarrierResult
    | Leadership
    | Quorum
    | PeerReach
    | Verdict
    | DiskTrouble
    | DiskReturned
    | Left
    | Note
)
