"""Limits the fencing of a responsive node because of a resource failure, such as a failed stop.

Unlike a lost node, such a node does no harm while it waits. So these nodes are fenced one at a
time, and never if the others would lose quorum. `pe/recovery/fence_limits.py` keeps the scheduler
from waiting for a fencing that will not happen.
"""

from collections.abc import Collection

from pcsx.cib.state.status import FOUND_RUNNING, NEVER_STARTED
from pcsx.daemon.state.broken_standbys import REPEAT_S, StandbyFailed
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.failure_fencings import FencingCause
from pcsx.daemon.state.node_states import PENDING, NodeStatusTable, failed
from pcsx.daemon.state.records import OpRecord
from pcsx.pe.reasons import Why
from pcsx.pe.transition import Transition
from pcsx.values import Now


def cause_of(
    transition: Transition, target: int, cluster_state: ClusterState, now: Now
) -> FencingCause | None:
    """Return the failures for which *transition* fences *target*, if it is still responsive."""
    name = cluster_state.name_of(target)
    node_state = cluster_state.node_table.nodes.get(target)
    facts = (
        reason.facts
        for reason in transition.reasons
        if reason.why is Why.FENCED and reason.node == name
    )
    # After its first two facts, the reason lists each failure as "RESOURCE ACTION".
    failures = [str(text).rpartition(" ") for text in next(facts, ())[2:]]
    if not failures or node_state is None or not node_state.present:
        return None
    pairs = tuple((resource, action) for resource, _, action in failures)
    return FencingCause(target, node_state.boot.counter, pairs, now.wall_s)


def standby_failure(cause: FencingCause, cluster_state: ClusterState) -> StandbyFailed | None:
    """Return the failures in *cause* that are the fault of the node, and not of the resource."""
    failures = tuple(
        (id, action) for id, action in cause.failures if _is_node_at_fault(id, cause, cluster_state)
    )
    if not failures:
        return None
    attributes = cluster_state.node_table.nodes[cause.node].attributes.items()
    is_running = any(
        name.startswith(NEVER_STARTED) and mark == FOUND_RUNNING for name, mark in attributes
    )
    is_repeated = _is_repeated(cause, cluster_state)
    return StandbyFailed(cause.node, cause.boot, failures, is_repeated, is_running)


def _is_node_at_fault(id: str, cause: FencingCause, cluster_state: ClusterState) -> bool:
    """Return whether the cluster never started *id* on that node, and it works on another one.

    A resource that is broken everywhere must not have one node after another powered off.
    """

    def is_own(name: str) -> bool:
        return name.partition(":")[0] == id

    def is_marked(attributes: Collection[str]) -> bool:
        marks = (name for name in attributes if name.startswith(NEVER_STARTED))
        return any(is_own(name.removeprefix(NEVER_STARTED)) for name in marks)

    def is_working(node: NodeStatusTable) -> bool:
        newest = (node.history.newest(name) for name in node.history.resources if is_own(name))
        return any(record and not _is_inconclusive(record) for record in newest)

    nodes = cluster_state.node_table.nodes
    others = (node for number, node in nodes.items() if number != cause.node and node.present)
    return is_marked(nodes[cause.node].attributes) and any(
        is_working(node) and not is_marked(node.attributes) for node in others
    )


def _is_inconclusive(record: OpRecord) -> bool:
    """Return whether *record* is a probe that is still running, or a failed stop."""
    if record.task == "stop":
        return failed(record)
    return record.task == "monitor" and not record.interval_ms and record.status == PENDING


def _is_repeated(cause: FencingCause, cluster_state: ClusterState) -> bool:
    """Return whether the node of *cause* has recently been fenced as a broken standby."""
    ledger = cluster_state.ledger
    boots = {
        case.boot
        for case in ledger.fencings.values()
        if (case.target, case.verdict, case.lost) == (cause.node, "done", False)
        and case.action != "on"
        and case.ended_s + REPEAT_S > cause.wall_s
    }
    last = ledger.standby_failures.get(cause.node)
    if last is not None and last.boot == cause.boot:  # the fencing failed, and is being retried
        return last.is_repeated
    return last is not None and last.boot in boots


def must_wait(cause: FencingCause, cluster_state: ClusterState, intended: Collection[int]) -> bool:
    """Return whether the fencing for *cause* must wait. *intended* nodes are about to be fenced."""
    if intended or cluster_state.ledger.being_fenced:
        return True
    if all(id in cluster_state.ledger.failure_fencings.kept_off for id, _ in cause.failures):
        return True  # the transition is from before these resources reached their fencing limit
    return cluster_state.is_needed_for_quorum(cause.node)
