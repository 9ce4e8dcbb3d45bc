"""Cleanup actions: reset fail counts and delete operation histories."""

from pcsx.pe.actions.base import new_link
from pcsx.pe.actions.fencing import fence_action
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.constraints.stored import order
from pcsx.pe.flags import FIRST_IMPLIES_THEN, ORDERED
from pcsx.pe.model import Action, Node, Resource, WorkingSet


def clear_failures(work: WorkingSet, rsc: Resource, node: Node, reason: str) -> Action:
    """Require that the failures of *rsc* on *node* are cleared.

    If a connection has a reconnect interval, its failures are cleared after the remote node was
    fenced.
    """
    action = ensure_action(work, rsc, "clear_failcount", node, required=True)
    action.meta["op_no_wait"] = "true"
    if rsc.reconnect_ms and rsc.connects is not None and work.options.fencing_enabled:
        fence = fence_action(work, rsc.connects)
        new_link(fence, action, FIRST_IMPLIES_THEN)
    if action.reason is None:
        action.reason = reason
    return action


def delete_history(work: WorkingSet, rsc: Resource, node: Node) -> Action | None:
    """Require that *node* deletes its history of *rsc*, between a stop there and the next start."""
    if rsc.failed or node.unclean or not node.online:
        return None
    action = ensure_action(work, rsc, "delete", node, required=True)
    order(work, rsc, "stop", rsc, "delete", ORDERED)
    order(work, rsc, "delete", rsc, "start", ORDERED)
    return action
