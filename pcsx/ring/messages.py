"""The messages between cluster nodes for membership, total ordering and Raft.

`encode` and `decode` convert them to and from the bytes carried by `Transmit` and `PeerMessage`.
Messages do not identify their sender or its *boot* (daemon incarnation), because the session
already does. A *view* is an agreed membership. `view/membership.py` and `view/total_order.py`
explain the first two groups of messages, and `log/lease.py` explains rounds, promises and stamps.
"""

from enum import IntEnum
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring import fixed_format
from pcsx.ring.codec import Codec
from pcsx.ring.fixed_format import OrderedMessage, UnorderedMessage
from pcsx.ring.port import LogEntry, View, ViewId
from pcsx.ring.transport.frames import Reachability

NO_VIEW: Final = ViewId(0, 0)
"""The previous view of a node that has not been in any."""

# --- views ----------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class LogState:
    """The state of a node's log, for elections.

    An *amnesiac* has lost acknowledged entries or its disk. A *blocked* node may vote, but not
    lead.
    """

    term: int
    last_term: int
    last_index: int
    commit: int
    leading: bool
    """Whether the node is the leader of *term*, or a candidate in it."""
    amnesiac: bool
    blocked: bool


@dataclass(frozen=True, slots=True)
class Join:
    """The sender wants to form a view, and reports its proposed members, reachability and log."""

    number: int
    """Increases with each JOIN of a boot, so that a later one replaces an earlier one."""
    old: ViewId
    epoch: int
    proposed: tuple[int, ...]
    silent: tuple[int, ...]
    """Peers that send heartbeats, but whose brain process did not answer."""
    rows: tuple[Reachability, ...]
    log: LogState


@dataclass(frozen=True, slots=True)
class Prepare:
    """The coordinator offers *view*."""

    view: View


@dataclass(frozen=True, slots=True)
class Flush:
    """The sender has left the view *old* for *view*, and holds the inclusive ranges in *have*."""

    view: ViewId
    old: ViewId
    upto: int
    """The sender has received every message up to here, whether it still holds it or not."""
    stable: int
    have: tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class Copy:
    """*holder* sends the messages from *first* to *last* to all members that come from *old*."""

    old: ViewId
    holder: int
    first: int
    last: int


@dataclass(frozen=True, slots=True)
class Cut:
    """The end of the view *old*: the members in *together* deliver its messages up to *upto*."""

    old: ViewId
    upto: int
    safe: int
    """All members of *old* hold the messages up to here."""
    together: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class RecoveryPlan:
    """The copies that are needed before *view* can be installed."""

    view: ViewId
    cuts: tuple[Cut, ...]
    copies: tuple[Copy, ...]


@dataclass(frozen=True, slots=True)
class Complete:
    """The sender has all messages of its old view up to the cut."""

    view: ViewId


@dataclass(frozen=True, slots=True)
class Install:
    """Install *view*; *cuts* says where each of the members' old views ends."""

    view: View
    cuts: tuple[Cut, ...]


@dataclass(frozen=True, slots=True)
class ViewInstalled:
    """The sender has installed *view*."""

    view: ViewId


# --- order ----------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Data:
    """Messages for the coordinator to order, with the sender's numbers from *first* on."""

    view: ViewId
    first: int
    offers: tuple[UnorderedMessage, ...]


@dataclass(frozen=True, slots=True)
class Ordered:
    """Ordered messages with the sequence numbers from *first* on.

    All members hold those up to *stable*. Without *items*, the message reports that all sequence
    numbers below *first* are in use.
    """

    view: ViewId
    first: int
    stable: int
    items: tuple[OrderedMessage, ...]


@dataclass(frozen=True, slots=True)
class Ack:
    """The sender holds every message up to *upto*. With *asks*, it requests the stable number."""

    view: ViewId
    upto: int
    asks: bool


@dataclass(frozen=True, slots=True)
class Nack:
    """The sender lacks the messages from *first* to *last*."""

    view: ViewId
    first: int
    last: int


@dataclass(frozen=True, slots=True)
class Direct:
    """A message to one member, outside of the total order."""

    payload: bytes


# --- the log --------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class PreVote:
    """Pre-vote: would the receiver vote for the sender in *term*?

    The sender's log ends at (*last_term*, *last_index*).
    """

    term: int
    last_term: int
    last_index: int
    resigned: int
    """Leaders of terms up to here have resigned, so promises to them are void."""


@dataclass(frozen=True, slots=True)
class PreVoteResp:
    """Answer to a pre-vote.

    After a refusal, the voter remains bound by an earlier promise for *wait_ms*. *stamp* is a
    reading of the voter's clock.
    """

    term: int
    granted: bool
    wait_ms: int
    stamp: int


@dataclass(frozen=True, slots=True)
class Vote:
    """Request for a vote in *term*."""

    term: int
    last_term: int
    last_index: int
    resigned: int


@dataclass(frozen=True, slots=True)
class VoteResp:
    """A vote in *term* that is already on disk, or a refusal.

    *span_ms* is `leaderless_ms` in a vote, and `wait_ms` in a refusal. *stamp* is a reading of the
    voter's clock.
    """

    term: int
    granted: bool
    span_ms: int
    stamp: int

    @property
    def wait_ms(self) -> int:
        """For how long the voter remains bound by an earlier promise."""
        return 0 if self.granted else self.span_ms

    @property
    def leaderless_ms(self) -> int:
        """For at least how long the voter has not supported any leader.

        0 is the safe value: the last contact with an earlier leader is then the election.
        """
        return self.span_ms if self.granted else 0


@dataclass(frozen=True, slots=True)
class App:
    """AppendEntries: the entries after (*prev_index*, *prev_term*), and a round number or 0.

    *stamps* echoes a clock reading to each node: the newest that the leader had received before a
    round that a quorum has since answered. On that node's clock, the leader's lease lasts for
    *lease_ms* from that reading.
    """

    term: int
    prev_index: int
    prev_term: int
    commit: int
    round: int
    lease_ms: int
    stamps: tuple[tuple[int, int], ...]
    entries: tuple[LogEntry, ...]


@dataclass(frozen=True, slots=True)
class AppResp:
    """The response to `App`: the log on disk matches the leader's up to *match*.

    If rejected, *match* is the last index that may match. *promise_ms* is how long the sender will
    not elect another leader, in response to *round*. *stamp* is a reading of the sender's clock.
    """

    term: int
    granted: bool
    match: int
    round: int
    promise_ms: int
    stamp: int


@dataclass(frozen=True, slots=True)
class InstallSnap:
    """InstallSnapshot: the chunk of the leader's snapshot at *offset*. Each chunk has *config*.

    *fresh* means that a committed configuration makes the receiver a learner, so it may replace a
    lost log.
    """

    term: int
    index: int
    last_term: int
    config: bytes
    offset: int
    total: int
    chunk: bytes
    fresh: bool


@dataclass(frozen=True, slots=True)
class SnapResp:
    """The sender has the snapshot of *index* up to *offset*; a complete one is on disk."""

    term: int
    index: int
    offset: int


@dataclass(frozen=True, slots=True)
class TimeoutNow:
    """The sender has resigned from *term*; the receiver should stand for election at once."""

    term: int


@dataclass(frozen=True, slots=True)
class Resigned:
    """The sender has resigned from *term*: promises to it are void."""

    term: int


@dataclass(frozen=True, slots=True)
class ReadIndex:
    """Request for the leader's commit index; *number* identifies it."""

    number: int


@dataclass(frozen=True, slots=True)
class ReadIndexResp:
    """The leader's commit index. *known* is false if the responding node is not the leader."""

    number: int
    known: bool
    index: int


class DiskHealth(IntEnum):
    """The state of a node's disk."""

    WORKS = 0
    HANGS = 1
    FAILED = 2
    """The node neither votes nor leads again in this boot."""


@dataclass(frozen=True, slots=True)
class DiskReport:
    """The state of the sender's disk."""

    health: DiskHealth


ViewMessage = Join | Prepare | Flush | RecoveryPlan | Complete | Install | ViewInstalled
type OrderMessage = Data | Ordered | Ack | Nack
LogMessage = (
    PreVote
    | PreVoteResp
    | Vote
    | VoteResp
    | App
    | AppResp
    | InstallSnap
    | SnapResp
    | TimeoutNow
    | Resigned
    | ReadIndex
    | ReadIndexResp
)
type Message = ViewMessage | OrderMessage | LogMessage | Direct | DiskReport

MESSAGES: Final[Codec[Message]] = Codec(
    1,
    {
        1: Join,
        2: Prepare,
        3: Flush,
        4: RecoveryPlan,
        5: Complete,
        6: Install,
        7: ViewInstalled,
        20: Data,
        21: Ordered,
        22: Ack,
        23: Nack,
        24: Direct,
        40: PreVote,
        41: PreVoteResp,
        42: Vote,
        43: VoteResp,
        44: App,
        45: AppResp,
        46: InstallSnap,
        47: SnapResp,
        48: TimeoutNow,
        49: Resigned,
        50: ReadIndex,
        51: ReadIndexResp,
        52: DiskReport,
    },
)
"""Codec of the messages between brains."""


def encode(message: Message) -> bytes:
    """Encode a message for another node."""
    return MESSAGES.encode(message)


def decode(data: bytes) -> Message:
    """Decode a message in either the general or the fixed format, or raise `codec.Malformed`."""
    kind = data[:1]
    if kind == fixed_format.DATA:
        first, offers = fixed_format.read_data(data)
        return Data(fixed_format.view_of(data), first, tuple(offers))
    if kind == fixed_format.ORDERED:
        first, stable, items = fixed_format.read_ordered(data)
        return Ordered(fixed_format.view_of(data), first, stable, tuple(items))
    return MESSAGES.decode(data)


def for_heart(data: bytes) -> bytes:
    """Convert *data* from the direct path's format to the one that every release can read."""
    is_fixed = data.startswith((fixed_format.DATA, fixed_format.ORDERED))
    return encode(decode(data)) if is_fixed else data
