"""The scheduler's result: a `Transition` of ordered actions.

It separates scheduling from execution. `graph.py` builds it, `run.py` runs it, and `emit.py` writes
it as Pacemaker's graph XML. `transition_json.py` has the form in which it is stored and sent.
"""

from enum import StrEnum
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.pe.reasons import Reason

MOVES: Final = frozenset(("migrate_to", "migrate_from"))
"""The two tasks of a live migration, on the source and on the target node."""


IS_RETRY: Final = "pcsx_retry"
"""The meta attribute of a `clear_failcount` that retries a resource which is running nowhere."""
CLEARED_TASK: Final = "pcsx_cleared_task"
"""The meta attribute that limits `clear_failcount` to the failures of one task."""

REPORTED: Final = "asyncmon"
"""The task name of a failure that a health check or client reported, outside any operation."""

type Busy = tuple[str, str]
"""A resource and a node on which an earlier transition is still working (`waiting.py`).

In place of the resource there can be `FENCING`, `SHUTTING_DOWN`, or "" if the node must not be
fenced while it is responding.
"""
FENCING: Final = "#fencing"
SHUTTING_DOWN: Final = "#shutting-down"

NEVER_RUNS: Final = "an order constraint makes them wait for an action that cannot be scheduled"
IN_A_LOOP: Final = "order constraints make them wait for each other"
"""Two reasons in `Transition.blocked`: required actions of the resource can never run."""


class ActionKind(StrEnum):
    """The kind of an action, by the part that executes it."""

    RSC = "rsc_op"
    """The executor on `node` calls an agent."""
    CRM = "crm_event"
    """The cluster itself: fence a node, delete a history, shut down a node."""
    PSEUDO = "pseudo_event"
    """Nothing is executed. Other actions wait for it."""


@dataclass(frozen=True, slots=True)
class GraphAction:
    """One action. *inputs* are the ids of the actions that must be done first."""

    id: int
    kind: ActionKind
    task: str
    """start, stop, monitor, promote, demote, notify, migrate_to, migrate_from, reload-agent,
    cancel, delete (forget a history), stonith, do_shutdown, clear_failcount, …"""
    key: str
    """The operation's key, as in the CIB's history: `vip_start_0`."""
    node: str | None = None
    node_id: str | None = None
    router: str | None = None
    """The cluster node that executes the action for a remote or guest node."""
    resource: str | None = None
    """The id of the resource; for instances of unique clones, with their `:N`."""
    instance: str | None = None
    """The id with `:N`, also for anonymous clones, if it differs (Pacemaker's long-id)."""
    agent: tuple[str, str, str] | None = None
    """(class, provider, type). The provider is empty if the class has none."""
    params: tuple[tuple[str, str], ...] = ()
    """The agent's parameters, sorted by name."""
    meta: tuple[tuple[str, str], ...] = ()
    """The `CRM_meta_*` attributes of the graph XML, without this prefix, sorted by name."""
    inputs: tuple[int, ...] = ()
    priority: int = 0
    interval_ms: int = 0
    timeout_ms: int = 20_000
    target_rc: int | None = None
    """The expected exit code; None means 0."""
    can_fail: bool = False
    """Actions that wait for this one continue if it fails (Pacemaker's can_fail)."""
    internal_key: str | None = None
    """The key with the instance number, if *key* uses the name in the history."""
    downed: tuple[str, ...] = ()
    """The ids of the nodes that are down after this action."""
    maintenance: tuple[tuple[str, bool], ...] = ()
    """(node id, in maintenance) of remote nodes whose recorded maintenance state is outdated."""
    shutdown_lock_s: int | None = None
    """When (epoch seconds) the resource was locked to this node by the node's shutdown."""

    @property
    def is_probe(self) -> bool:
        """Return whether the action is a monitor that does not recur."""
        return self.task == "monitor" and not self.interval_ms

    def meta_value(self, name: str, default: str = "") -> str:
        """Return the meta attribute *name*, or *default*."""
        return dict(self.meta).get(name, default)


@dataclass(frozen=True, slots=True)
class Transition:
    """All actions with their order and reasons. If *actions* is empty, there is nothing to do."""

    actions: tuple[GraphAction, ...] = ()
    cluster_delay_ms: int = 60_000
    fencing_timeout_ms: int = 60_000
    batch_limit: int = 0
    migration_limit: int = -1
    failed_start_fatal: bool = True
    failed_stop_fatal: bool = True
    recheck_at_s: int | None = None
    """When (epoch seconds) the decision may change only because time passes; None: never."""
    reasons: tuple[Reason, ...] = ()
    notices: tuple[str, ...] = ()
    """Messages for the administrator about the configuration, errors first."""
    blocked: tuple[tuple[str, str], ...] = ()
    """(resource, reason) if a resource cannot start without quorum, or its actions are stuck."""
