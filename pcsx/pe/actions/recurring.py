"""Recurring operations: monitors on the node of a resource, and on the other nodes.

Operations that are already running are known from the histories and exist as optional actions. This
module creates an action for each configured operation, which is required unless the operation is
already running and continues. It also cancels operations that no longer match.
"""

from collections import Counter
from typing import Final

from pcsx.cib.objects.resources import Operation
from pcsx.common.lean import dataclass
from pcsx.pe.actions.base import actions_on_node, key_of, new_link
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.constraints.stored import order_actions, order_after_action, order_before_action
from pcsx.pe.flags import (
    FIRST_BLOCKS_THEN,
    FIRST_IMPLIES_THEN,
    OPTIONAL,
    ORDERED,
    RESCHEDULE,
    RUNNABLE,
)
from pcsx.pe.model import Action, Node, Primitive, Role, WorkingSet
from pcsx.pe.read.operations import interval_of, is_enabled
from pcsx.values import parse_role

_ONE_OFF: Final = frozenset(
    ("stop", "start", "demote", "promote", "reload-agent", "migrate_to", "migrate_from")
)


@dataclass(frozen=True, slots=True)
class _Recurring:
    """The fields of a configured operation that are needed here."""

    key: str
    task: str
    interval_ms: int
    role: Role


def create_recurring(work: WorkingSet, rsc: Primitive) -> None:
    """Create the recurring operations of *rsc*, and cancel those for a role that it leaves."""
    if rsc.blocked or rsc.maintenance:
        return
    node = rsc.assigned
    start: Action | None = None
    if (
        node is not None
        and not node.in_maintenance
        and (rsc.next_role != Role.STOPPED or not rsc.managed)
    ):
        start = ensure_action(work, rsc, "start", node, required=False)
    for recurring in _configured_operations(work, rsc):
        if start is not None and node is not None and recurring.role != Role.STOPPED:
            _create_where_active(work, rsc, recurring, start, node)
        if recurring.role == Role.STOPPED and rsc.globally_unique:
            _create_where_stopped(work, rsc, recurring)


def _configured_operations(work: WorkingSet, rsc: Primitive) -> list[_Recurring]:
    """Return the configured recurring operations that are valid and enabled."""
    if not rsc.ops:
        return []

    operations: list[_Recurring] = []
    counts = Counter((op.name, interval_of(op)) for op in rsc.ops if interval_of(op))
    for op in rsc.ops:
        interval_ms = interval_of(op)
        if not interval_ms or not op.id or not op.name:
            continue

        if op.name in _ONE_OFF:
            work.notices.append(f"Ignoring {op.id}: {op.name} cannot be a recurring operation")
        elif counts[op.name, interval_ms] > 1:
            work.notices.append(
                f"Ignoring {op.id}: {op.name} is configured twice with an interval of "
                f"{interval_ms} ms"
            )
        elif (role := _role_of(op)) is None:
            work.notices.append(f"Ignoring {op.id}: {op.role} is not a valid role")
        elif is_enabled(op):
            key = key_of(rsc, op.name, interval_ms)
            operations.append(_Recurring(key, op.name, interval_ms, role))

    return operations


def _role_of(op: Operation) -> Role | None:
    """Return the role in which *op* runs: UNKNOWN for any but Promoted, None if it is invalid."""
    if op.role is None:
        return Role.UNKNOWN
    role = parse_role(op.role)
    return None if role is None else Role[role.name]


def _create_where_active(
    work: WorkingSet, rsc: Primitive, recurring: _Recurring, start: Action, node: Node
) -> None:
    is_running = _is_already_running(rsc, recurring, start, node)
    if recurring.role == Role.UNKNOWN:
        matches_role = rsc.next_role != Role.PROMOTED
    else:
        matches_role = recurring.role == rsc.next_role

    if not matches_role:
        if is_running:
            _cancel_for_role(work, rsc, recurring, node)
        return

    monitor = ensure_action(
        work, rsc, recurring.task, node, required=not is_running, interval_ms=recurring.interval_ms
    )
    if not start.flags & RUNNABLE or not node.online or node.unclean:
        monitor.flags &= ~RUNNABLE
    if rsc.next_role == Role.PROMOTED:
        monitor.meta["op_target_rc"] = "8"  # expect "promoted"

    if not rsc.managed:
        return
    order_before_action(work, rsc, "start", monitor, FIRST_IMPLIES_THEN | FIRST_BLOCKS_THEN)
    order_before_action(work, rsc, "reload-agent", monitor, FIRST_IMPLIES_THEN | FIRST_BLOCKS_THEN)
    if rsc.next_role == Role.PROMOTED:
        order_before_action(work, rsc, "promote", monitor, ORDERED | FIRST_BLOCKS_THEN)
    elif rsc.role == Role.PROMOTED:
        order_before_action(work, rsc, "demote", monitor, ORDERED | FIRST_BLOCKS_THEN)


def _is_already_running(rsc: Primitive, recurring: _Recurring, start: Action, node: Node) -> bool:
    """Return whether the operation already runs, with nothing planned so far that restarts it."""
    if not start.flags & OPTIONAL:
        return False
    existing = actions_on_node(rsc, recurring.key, node)
    return bool(existing) and not any(action.flags & RESCHEDULE for action in existing)


def _cancel_for_role(work: WorkingSet, rsc: Primitive, recurring: _Recurring, node: Node) -> None:
    cancellation = cancel(work, rsc, recurring.task, recurring.interval_ms, node)
    if rsc.role in (Role.STARTED, Role.UNPROMOTED):
        if rsc.next_role == Role.PROMOTED:
            order_after_action(work, cancellation, rsc, "promote", FIRST_BLOCKS_THEN)
        elif rsc.next_role == Role.STOPPED:
            order_after_action(work, cancellation, rsc, "stop", FIRST_BLOCKS_THEN)
    elif rsc.role == Role.PROMOTED:
        order_after_action(work, cancellation, rsc, "demote", FIRST_BLOCKS_THEN)


def cancel(work: WorkingSet, rsc: Primitive, task: str, interval_ms: int, node: Node) -> Action:
    """Return the action that cancels a recurring operation. An existing action is converted."""
    key = key_of(rsc, task, interval_ms)
    action = ensure_action(
        work, rsc, "cancel", node, required=True, interval_ms=interval_ms, key=key
    )
    action.task = "cancel"
    action.cancels = task
    action.meta["operation"] = task
    action.meta["interval"] = str(interval_ms)
    return action


def _create_where_stopped(work: WorkingSet, rsc: Primitive, recurring: _Recurring) -> None:
    for node in work.nodes:
        is_running = bool(actions_on_node(rsc, recurring.key, node))
        if node is rsc.assigned and rsc.next_role != Role.STOPPED:
            if is_running:
                cancellation = cancel(work, rsc, recurring.task, recurring.interval_ms, node)
                if rsc.next_role in (Role.STARTED, Role.UNPROMOTED):
                    order_after_action(work, cancellation, rsc, "start", FIRST_BLOCKS_THEN)
            continue

        monitor = ensure_action(
            work,
            rsc,
            recurring.task,
            node,
            required=not is_running,
            interval_ms=recurring.interval_ms,
        )
        monitor.meta["op_target_rc"] = "7"  # expect "not running"

        if rsc.managed:
            for probe in actions_on_node(rsc, key_of(rsc, "monitor"), node):
                new_link(probe, monitor, FIRST_BLOCKS_THEN)
        for stop in actions_on_node(rsc, key_of(rsc, "stop"), node):
            are_both_required = not (stop.flags | monitor.flags) & OPTIONAL
            if not rsc.managed and are_both_required:
                monitor.flags |= OPTIONAL
            if not stop.flags & RUNNABLE:
                monitor.flags &= ~RUNNABLE
            if rsc.managed:
                order_actions(work, stop, monitor, FIRST_IMPLIES_THEN | FIRST_BLOCKS_THEN)

        if not node.online or node.unclean:
            monitor.flags &= ~RUNNABLE
