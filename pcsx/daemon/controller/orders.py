"""Translates a transition's actions into the messages that have nodes carry them out."""

from collections.abc import Iterator
from typing import Final

from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged, CleanupRequested
from pcsx.daemon.state.records import ActionOrder
from pcsx.pe.transition import CLEARED_TASK, IS_RETRY, GraphAction
from pcsx.ring.config import RingNode

_FATAL_RESULTS: Final = range(2, 7)
"""The OCF exit codes that ban a resource from a node or from all nodes, whatever its fail count."""


def member_of(action: GraphAction, cluster_state: ClusterState) -> RingNode | None:
    """Return the member that *action* goes to."""
    config = cluster_state.config
    if action.router:
        return _connected_member(action, cluster_state) or config.named(action.router)

    # The CIB may still have the node's former name.
    by_id = (node for node in config.nodes if str(node.id) == action.node_id)
    return config.named(action.node or "") or next(by_id, None)


def _connected_member(action: GraphAction, cluster_state: ClusterState) -> RingNode | None:
    """Return the member that is connected to the remote node of *action*, if any.

    The scheduler takes a connection that has begun to move for active at both ends, and may choose
    the target as the router. But the source stays connected until the move is completed.
    """
    remote = cluster_state.id_of(action.node or "")
    remote_state = cluster_state.node_table.nodes.get(remote)
    if remote_state is None or not remote_state.present:
        return None

    host = cluster_state.attended.get(remote)
    return next((node for node in cluster_state.config.nodes if node.id == host), None)


def target_of(action: GraphAction, cluster_state: ClusterState) -> int:
    """Return the node on which *action* runs, a remote one if it has a router; 0 if unknown."""
    if (target := cluster_state.id_of(action.node or "")) or action.router:
        return target
    member = member_of(action, cluster_state)
    return 0 if member is None else member.id


def order_of(action: GraphAction, term: int, transition: int) -> ActionOrder:
    """Return the order for *action*, from the DC of *term*."""
    return ActionOrder(
        term=term,
        transition=transition,
        action=action.id,
        resource=action.resource or "",
        task="delete" if action.task == "lrm_delete" else action.task,
        key=action.key,
        agent=action.agent or ("", "", ""),
        params=action.params,
        meta=action.meta,
        interval_ms=action.interval_ms,
        timeout_ms=action.timeout_ms,
        target_rc=action.target_rc,
        instance=action.instance or action.resource or "",
        lock_s=action.shutdown_lock_s or 0,
    )


def failure_deletions(
    action: GraphAction, node: int, cluster_state: ClusterState
) -> Iterator[AttributesChanged | CleanupRequested]:
    """Yield the messages for the `clear_failcount` *action* on *node*."""
    node_state = cluster_state.node_table.nodes[node]
    id = action.resource or ""
    operation = f"{id}#{action.meta_value(CLEARED_TASK)}"
    prefixes = (f"fail-count-{operation}", f"last-failure-{operation}")
    names = sorted(name for name in node_state.attributes if name.startswith(prefixes))
    yield AttributesChanged(node, tuple((name, "") for name in names))
    # The record of a fatal error would keep the resource stopped, even after its parameters
    # were corrected.
    failure = node_state.history.slots(id).get(f"{id}_last_failure_0")
    if failure is None or failure.rc not in _FATAL_RESULTS or node_state.history.may_run(id):
        return
    if failure.task == "start" or action.meta_value(IS_RETRY):
        yield CleanupRequested(node, id, refresh=False)
