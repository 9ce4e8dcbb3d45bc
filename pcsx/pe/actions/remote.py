"""Order the actions on a remote or guest node relative to the node's connection resource.

The cluster reaches such a node only through its connection. In general, actions on the node
therefore come after the connection starts and before it stops.
"""

from pcsx.pe.actions import fencing
from pcsx.pe.actions.connection import ConnectionState, connection_state
from pcsx.pe.constraints.stored import order_after_action, order_before_action
from pcsx.pe.flags import (
    FIRST_BLOCKS_THEN,
    FIRST_IMPLIES_THEN,
    GUEST_ALLOWED,
    ORDERED,
    PSEUDO,
    THEN_IMPLIES_FIRST,
)
from pcsx.pe.model import Action, Node, Primitive, Role, WorkingSet


def order_remote_actions(work: WorkingSet) -> None:
    """Order each action on a remote or guest node with the node's connection, newest first."""
    if not any(node.is_pcmk_remote for node in work.nodes):
        return

    for action in reversed(list(work.actions)):
        rsc = action.rsc
        node = action.node
        if rsc is None:
            continue

        if rsc.is_connection and action.task == "clear_failcount":
            order_after_action(work, action, rsc, "start", ORDERED)
            continue

        if node is None or not node.is_pcmk_remote or action.flags & PSEUDO:
            continue
        connection = node.connection
        if connection is None:
            continue

        if action.task == "start":
            for other in reversed(rsc.actions):
                if other.task == "stop" and other.node is not node:
                    order_before_action(work, connection, "start", other, ORDERED)

        if connection.launcher is None:
            _order_remote_action(work, action, node, connection)
        else:
            _order_guest_action(work, action, node, connection, connection.launcher)


def _order_after_start(
    work: WorkingSet, rsc: Primitive, action: Action, extra_flags: int = 0
) -> None:
    order_before_action(work, rsc, "start", action, GUEST_ALLOWED | FIRST_BLOCKS_THEN | extra_flags)


def _order_before_stop(
    work: WorkingSet, action: Action, rsc: Primitive, extra_flags: int = 0
) -> None:
    order_after_action(work, action, rsc, "stop", GUEST_ALLOWED | extra_flags)


def _order_guest_action(
    work: WorkingSet, action: Action, node: Node, connection: Primitive, launcher: Primitive
) -> None:
    if launcher.failed:
        fencing.request(work, node, "container failed")
    match action.task:
        case "start" | "promote":
            _order_after_start(work, launcher, action, FIRST_IMPLIES_THEN)
            _order_after_start(work, connection, action)
        case "stop" | "demote" | "migrate_to" | "migrate_from":
            if not launcher.failed:
                _order_before_stop(work, action, connection)
        case "monitor" if connection.removed and not action.interval_ms:
            # What the probe finds can only be stopped through the connection.
            _order_before_stop(work, action, connection)
        case "cancel":
            pass
        case _:
            _order_after_start(
                work, connection, action, FIRST_IMPLIES_THEN if action.interval_ms else 0
            )


def _order_remote_action(
    work: WorkingSet, action: Action, node: Node, connection: Primitive
) -> None:
    state = connection_state(node)
    match action.task:
        case "start" | "promote":
            _order_after_start(
                work,
                connection,
                action,
                FIRST_IMPLIES_THEN if state == ConnectionState.FAILED else 0,
            )
        case "stop" | "migrate_to" | "migrate_from":
            _order_remote_stop(work, action, node, connection, state)
        case "demote":
            if state in (ConnectionState.RESTING, ConnectionState.UNKNOWN):
                _order_after_start(work, connection, action)
        case _ if action.interval_ms:
            _order_after_start(work, connection, action, FIRST_IMPLIES_THEN)
        case _:
            if action.task == "monitor" and state == ConnectionState.FAILED:
                fencing.request(
                    work,
                    node,
                    "resources are in unknown state and connection is unrecoverable",
                )
            if connection.active and state == ConnectionState.STOPPED:
                _order_before_stop(work, action, connection, FIRST_BLOCKS_THEN)
            else:
                _order_after_start(work, connection, action)


def _order_remote_stop(
    work: WorkingSet, action: Action, node: Node, connection: Primitive, state: ConnectionState
) -> None:
    if state == ConnectionState.FAILED:
        fencing.request(work, node, "resources are active but connection is unrecoverable")
    elif state == ConnectionState.ALIVE or connection.next_role == Role.STOPPED:
        _order_before_stop(work, action, connection, THEN_IMPLIES_FIRST)
    else:
        _order_after_start(work, connection, action)
