"""Fencing and shutdown actions, and their order with the actions of resources.

Fencing a node implies the stop of its resources. Actions that are unsafe while the node may still
be running wait for the fencing.
"""

from pcsx.pe.actions.base import actions_on_node, key_of, new_action, new_link, newest_action
from pcsx.pe.actions.fencing import can_fence, fence_action
from pcsx.pe.actions.notify import notify_of_fencing
from pcsx.pe.constraints.stored import order_actions
from pcsx.pe.explain.notes import note
from pcsx.pe.flags import (
    FIRST_BLOCKS_THEN,
    FIRST_IMPLIES_THEN,
    GUEST_ALLOWED,
    OPTIONAL,
    ORDERED,
    PSEUDO,
    RUNNABLE,
)
from pcsx.pe.model import (
    Action,
    Bundle,
    Clone,
    Node,
    Primitive,
    Requires,
    WorkingSet,
)
from pcsx.pe.reasons import Why
from pcsx.pe.recovery.fence_limits import fencing_causes


def fence_and_shut_down(work: WorkingSet) -> None:
    """Require the fencing or shutdown of each node that needs it, the DC last."""
    has_managed_resources = any(part.managed for rsc in work.resources for part in rsc.walk())
    dc_action: Action | None = None
    fencings: list[Action] = []
    shutdowns: list[Action] = []

    for node in work.nodes:
        if node.is_guest:
            if node.to_be_reset and has_managed_resources and can_fence(work, node):
                _fence_guest(work, node)
        elif node.unclean and has_managed_resources and can_fence(work, node):
            fence = fence_action(work, node, required=True, reason="node is unclean")
            explanation = fence.explanation or fence.reason or ""
            note(
                work,
                Why.FENCED,
                None,
                node,
                work.options.fencing_action,
                explanation,
                *fencing_causes(work, node),
            )
            _order_with_fencing(work, node, fence)
            if node.is_dc:
                dc_action = fence
            else:
                if fencings and not work.options.concurrent_fencing:
                    new_link(fencings[-1], fence, ORDERED)
                fencings.append(fence)
        elif node.online and node.shutting_down and not node.is_remote:
            shutdown = _schedule_shutdown(work, node)
            if node.is_dc:
                dc_action = shutdown
            else:
                shutdowns.append(shutdown)
        elif node.unclean:
            note(
                work,
                Why.CANNOT_FENCE,
                None,
                node,
                _why_cannot_fence(work, has_managed_resources=has_managed_resources),
            )

    if dc_action is not None:
        _order_dc_last(work, dc_action, fencings, shutdowns)


def _order_dc_last(
    work: WorkingSet, dc_action: Action, fencings: list[Action], shutdowns: list[Action]
) -> None:
    """Make the DC's own fencing or shutdown wait for the others, which it has to see through."""
    if dc_action.task == "do_shutdown":
        for shutdown in shutdowns:
            new_link(shutdown, dc_action, ORDERED)

    # Without concurrent fencing, the last one already waits for those before it.
    awaited = fencings if work.options.concurrent_fencing else fencings[-1:]
    for fence in awaited:
        new_link(fence, dc_action, ORDERED)


def describe_missing_fencing(work: WorkingSet) -> str:
    """Return why no fencing is available."""
    if work.options.have_leases:
        return "no fence device or watchdog exists, and the nodes' leases do not cover its agent"
    if not work.options.watchdog_timeout_ms:
        return "no fence device exists"
    return "no watchdog is armed" if work.quorate else "no watchdog is armed until there is quorum"


def _why_cannot_fence(work: WorkingSet, *, has_managed_resources: bool) -> str:
    if not work.options.fencing_enabled:
        return "fencing is disabled"
    if not work.fencing_available:
        return describe_missing_fencing(work)
    return (
        "the partition has no quorum"
        if has_managed_resources
        else ("there are no managed resources")
    )


# --- Fencing --------------------------------------------------------------------------------------


def _order_with_fencing(work: WorkingSet, node: Node, fence: Action) -> None:
    for rsc in work.resources:
        for primitive in rsc.primitives():
            if primitive.managed:
                _order_starts_after_fencing(primitive, node, fence)
                _imply_stops_by_fencing(work, primitive, node, fence)


def _order_starts_after_fencing(rsc: Primitive, node: Node, fence: Action) -> None:
    """Make the actions that are unsafe before *node* is fenced wait for the fencing."""
    for action in rsc.actions:
        if action.requires == Requires.FENCING:
            new_link(fence, action, ORDERED)
        elif (
            action.requires == Requires.QUORUM
            and action.task == "start"
            and node in rsc.allowed
            and not _is_state_known(rsc, node)
        ):
            new_link(fence, action, ORDERED | FIRST_BLOCKS_THEN)


def _is_state_known(rsc: Primitive, node: Node) -> bool:
    """Return whether the state of *rsc* on *node* is known, also from another clone instance.

    In a cloned group, each member needs a result of its own.
    """
    clone = rsc.parent
    return node in rsc.known or (
        isinstance(clone, Clone) and not clone.globally_unique and node in clone.known
    )


def _imply_stops_by_fencing(work: WorkingSet, rsc: Primitive, node: Node, fence: Action) -> None:
    """Turn stops and demotes on the fenced node into pseudo actions: fencing implies them."""
    needs_fencing = rsc.requires >= Requires.FENCING or node.is_guest
    for stop in actions_on_node(rsc, key_of(rsc, "stop"), node):
        stop.flags |= PSEUDO | RUNNABLE
        # Fencing completes before the stop counts as done. Otherwise the resource could start
        # elsewhere while it still runs on the unclean node.
        if needs_fencing:
            top_stop = newest_action(rsc.top, "stop")
            if not rsc.in_bundle:
                new_link(fence, stop, GUEST_ALLOWED)
            if top_stop is not None:
                new_link(fence, top_stop, GUEST_ALLOWED)
        if rsc.notify or (isinstance(rsc.parent, Bundle) and _is_notified(rsc.parent)):
            notify_of_fencing(work, rsc.top, rsc, fence)
    for demote in actions_on_node(rsc, key_of(rsc, "demote"), node):
        if node.online and not node.unclean and not rsc.failed:
            continue
        demote.flags |= PSEUDO | RUNNABLE
        if needs_fencing and not rsc.in_bundle:
            new_link(fence, demote, ORDERED | GUEST_ALLOWED)


def _is_notified(bundle: Bundle) -> bool:
    """Return whether the service in *bundle* receives clone notifications."""
    return bundle.inner is not None and bundle.inner.notify


def _fence_guest(work: WorkingSet, node: Node) -> None:
    """Create the pseudo fencing of a guest node, which is fenced by stopping its container."""
    assert node.connection is not None and node.connection.launcher is not None
    container = node.connection.launcher
    stop = newest_action(container, "stop")
    operation = "off" if newest_action(container, "start") is None else "reboot"
    fence = fence_action(work, node, operation, required=True, reason="guest is unclean")
    fence.flags |= PSEUDO | RUNNABLE

    # If the container's stop is a pseudo action, the fencing of its host implies it.
    if stop is not None and stop.flags & PSEUDO and stop.node is not None:
        host_fence = fence_action(work, stop.node, required=True)
        new_link(host_fence, fence, FIRST_BLOCKS_THEN | FIRST_IMPLIES_THEN)
    elif stop is not None:
        new_link(stop, fence, FIRST_BLOCKS_THEN | FIRST_IMPLIES_THEN)
    elif (connection_stop := newest_action(node.connection, "stop")) is not None:
        new_link(connection_stop, fence, ORDERED)
    _order_with_fencing(work, node, fence)


# --- Shutdowns ------------------------------------------------------------------------------------


def _schedule_shutdown(work: WorkingSet, node: Node) -> Action:
    """Require the shutdown of *node*, after all its resources have stopped."""
    name = f"do_shutdown-{node.name}"
    shutdown = new_action(work, None, name, "do_shutdown", node, required=True)
    shutdown.meta["op_no_wait"] = "true"
    for stop in reversed(work.actions):
        rsc = stop.rsc
        if rsc is None or stop.task != "stop" or stop.node is not node:
            continue
        if rsc.maintenance or node.in_maintenance or not (rsc.managed or rsc.blocked):
            continue
        stop.flags &= ~OPTIONAL
        order_actions(work, stop, shutdown, ORDERED | FIRST_BLOCKS_THEN)
    return shutdown
