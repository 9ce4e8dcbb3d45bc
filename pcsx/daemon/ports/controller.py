"""The events that the DC's `Controller` receives, and the effects that it returns.

The controller plans and executes transitions. A fencing *case* is one numbered fencing operation,
and a *fact* is an entry for the replicated log.
"""

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import PlanTransition, WriteDecision
from pcsx.daemon.events import Planned
from pcsx.daemon.state.ledger import Fact
from pcsx.daemon.state.messages import FenceResult, ViewMessage
from pcsx.daemon.state.records import OpRecord
from pcsx.pe.transitions.run import RunEvent, TransitionRun
from pcsx.ring.port import Note
from pcsx.values import Tick

# --- events ---------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class ReplanNeeded:
    """The cluster has changed other than by the controller's actions, so a new plan is needed.

    *paced*: planning may be delayed briefly, to cover more changes. *anew*: actions that failed may
    work now, so all backoff delays are reset. *aborts*: the running transitions did not expect it.
    """

    why: str
    paced: bool = False
    anew: bool = False
    aborts: bool = True


@dataclass(frozen=True, slots=True)
class MembershipChanged:
    """The membership (*view*), the leader or quorum has changed."""

    why: str
    view: bool = False


@dataclass(frozen=True, slots=True)
class OperationReported:
    """*node* reports the result of an operation."""

    node: int
    record: OpRecord


@dataclass(frozen=True, slots=True)
class ActionAnswered:
    """An action on *node* is done (*failure* is empty), or was declined."""

    node: int
    term: int
    transition: int
    action: int
    failure: str = ""
    is_unrecorded_probe: bool = False


@dataclass(frozen=True, slots=True)
class CaseOpened:
    """The intent to fence is committed."""

    case: int


@dataclass(frozen=True, slots=True)
class CaseClosed:
    """The result of a fencing case is committed."""

    case: int


@dataclass(frozen=True, slots=True)
class ClaimsCommitted:
    """A change of the ownership record is committed."""


@dataclass(frozen=True, slots=True)
class FenceReported:
    """*node* reports the result of a fencing case that it carried out."""

    node: int
    result: FenceResult


@dataclass(frozen=True, slots=True)
class RunStep:
    """Within the controller: a part has news for a running transition."""

    run: TransitionRun
    event: RunEvent


ControllerEvent = (
    ReplanNeeded
    | MembershipChanged
    | OperationReported
    | ActionAnswered
    | CaseOpened
    | CaseClosed
    | ClaimsCommitted
    | FenceReported
    | Planned
    | Tick
)


# --- effects --------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class MulticastOrder:
    """Send *message* to all members, in total order."""

    message: ViewMessage


@dataclass(frozen=True, slots=True)
class CommitFact:
    """Commit *fact* if this node is still the Raft leader."""

    fact: Fact


@dataclass(frozen=True, slots=True)
class ReleaseNode:
    """Let *node* leave, as its resources are stopped. It first loses its vote if quorum remains."""

    node: int


@dataclass(frozen=True, slots=True)
class RunProgress:
    """The transition has started the action *text*, and completed *done* out of *of* actions."""

    text: str
    done: int
    of: int


@dataclass(frozen=True, slots=True)
class ControllerIdle:
    """Nothing is left to do."""


type ControllerEffect = (
    MulticastOrder
    | CommitFact
    | ReleaseNode
    | PlanTransition
    | WriteDecision
    | RunProgress
    | ControllerIdle
    | Note
)
