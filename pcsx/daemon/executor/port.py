"""The events that the executor receives, and the effects that it returns.

An *order* is the DC's request to run one operation on a resource.
"""

from enum import Enum, auto

from pcsx.agents.types import Exit, Outcome
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import ForgetStart, Kill, Spawn
from pcsx.daemon.events import ChildExited, UnitChanged
from pcsx.daemon.state.records import ActionOrder, OpRecord, OrderId
from pcsx.ring.port import Note
from pcsx.values import Tick

# --- events, besides ChildExited and Tick ---------------------------------------------------------


@dataclass(frozen=True, slots=True)
class ExecuteOrder:
    """Carry out *order*. A duplicate gets the same result again."""

    order: ActionOrder


@dataclass(frozen=True, slots=True)
class DropPendingOrders:
    """The membership has changed, so the DC will reissue the orders that have not begun.

    Queued orders are refused as `STALE`, because the next transition does not know about them.
    """


@dataclass(frozen=True, slots=True)
class StopAll:
    """Stop all resources that may be running here, without a DC; refuse orders until `Resume`.

    - Each stop may take *timeout_ms*, or the time that *limits* has for its primitive.
    - *before* has pairs of primitives, of which the first is stopped first. All others are stopped
      in parallel, because other nodes wait no longer than that before they take over. Without
      *before*, resources are stopped one by one, the last started first.
    - The probes in *unprobed* run first, because an earlier daemon may have left resources running.
    - The resources in *spared* are not stopped, unless a later `StopAll` omits them.
    - With *kill_at_ms*, the virtual IPs are stopped first. At that time, each resource that can be
      killed and has not stopped is killed.

    `AllStopped` reports the end.
    """

    why: str
    timeout_ms: int = 60_000
    limits: tuple[tuple[str, int], ...] = ()
    before: tuple[tuple[str, str], ...] | None = None
    unprobed: tuple[ActionOrder, ...] = ()
    spared: frozenset[str] = frozenset()
    kill_at_ms: int | None = None


@dataclass(frozen=True, slots=True)
class EndRole:
    """Run *task*, `stop` or `demote`, without a DC. *resource* is one of `Executor.started`."""

    resource: str
    task: str
    timeout_ms: int


@dataclass(frozen=True, slots=True)
class StopDiscarded:
    """Stop *resources* without a DC, because the lease has discarded their processes.

    Each has a start record. Those that can be killed are, at once and whatever the hold.
    """

    resources: tuple[str, ...]
    timeout_ms: int = 60_000


@dataclass(frozen=True, slots=True)
class AbortStart:
    """Kill the start *order* if it is running. It has then failed, as after its timeout."""

    order: OrderId


@dataclass(frozen=True, slots=True)
class Resume:
    """Accept orders again."""


class Hold(Enum):
    """Which operations must wait, apart from those of duplicable resources."""

    NONE = auto()
    STARTS = auto()
    ORDERS = auto()
    """All that a DC has ordered."""
    ALL = auto()
    """The services are frozen, so a failure of an operation that is running proves nothing."""


@dataclass(frozen=True, slots=True)
class HoldOperations:
    """Begin only the operations that *hold* allows, from now on."""

    hold: Hold


ExecutorEvent = (
    ExecuteOrder
    | DropPendingOrders
    | StopAll
    | EndRole
    | StopDiscarded
    | AbortStart
    | Resume
    | HoldOperations
    | ChildExited
    | UnitChanged
    | Tick
)


# --- effects, besides Spawn, Kill, ForgetStart and Note -------------------------------------------


@dataclass(frozen=True, slots=True)
class OperationReport:
    """An operation has a result, or has begun (status pending)."""

    record: OpRecord


@dataclass(frozen=True, slots=True)
class ProbedAgain:
    """The result of a repeated probe, after maintenance or in a search, as *purpose* says."""

    purpose: str
    record: OpRecord


@dataclass(frozen=True, slots=True)
class Notified:
    """A notify action has ended. It is not recorded, and cannot fail."""

    order: ActionOrder
    rc: int


@dataclass(frozen=True, slots=True)
class Cancelled:
    """The recurring operation with the order's key was cancelled."""

    order: ActionOrder


@dataclass(frozen=True, slots=True)
class ResourceForgotten:
    """The order's resource has no operations here any more, so its history can be deleted."""

    order: ActionOrder


@dataclass(frozen=True, slots=True)
class OrderRefused:
    """The order was not carried out. *why*: `STALE` (an old term, or no lease) or a text."""

    order: ActionOrder
    why: str


@dataclass(frozen=True, slots=True)
class AllStopped:
    """The stops of `StopAll` are done. The resources in *failed* may still run."""

    failed: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class AgentCallEnded:
    """The agent for *order* has exited with *exit*, which is interpreted as *outcome*."""

    order: ActionOrder
    exit: Exit
    outcome: Outcome
    traced: bool = False


type ExecutorEffect = (
    AgentCallEnded
    | Spawn
    | Kill
    | ForgetStart
    | OperationReport
    | ProbedAgain
    | Notified
    | Cancelled
    | ResourceForgotten
    | OrderRefused
    | AllStopped
    | Note
)


# --- for status ----------------------------------------------------------------------------------
