"""Actions that bring a primitive from its current role and node to the next ones.

Each active resource also gets the optional actions of a restart in place. Actions of other
resources may make them required.
"""

from collections.abc import Callable
from typing import Final

from pcsx.pe.actions.base import actions_on_node, key_of, new_link
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.actions.migration import can_migrate, create_migration
from pcsx.pe.actions.recurring import create_recurring
from pcsx.pe.actions.unfencing import order_after_unfencing, unfence_action
from pcsx.pe.assign.nodes import current_node
from pcsx.pe.flags import (
    ABORT_STOP,
    FIRST_IMPLIES_THEN,
    FORCED_IN,
    OPTIONAL,
    PSEUDO,
    RUNNABLE,
    THEN_IMPLIES_FIRST,
)
from pcsx.pe.model import MultipleActive, Node, Primitive, Requires, Role, WorkingSet
from pcsx.pe.read.active import counted_active

NEXT_ROLE: Final[dict[Role, dict[Role, Role]]] = {
    Role.UNKNOWN: {
        Role.STOPPED: Role.STOPPED,
        Role.STARTED: Role.STOPPED,
        Role.UNPROMOTED: Role.STOPPED,
        Role.PROMOTED: Role.STOPPED,
    },
    Role.STOPPED: {
        Role.STARTED: Role.STARTED,
        Role.UNPROMOTED: Role.UNPROMOTED,
        Role.PROMOTED: Role.UNPROMOTED,
    },
    Role.STARTED: {
        Role.STOPPED: Role.STOPPED,
        Role.UNPROMOTED: Role.UNPROMOTED,
        Role.PROMOTED: Role.PROMOTED,
    },
    Role.UNPROMOTED: {
        Role.STOPPED: Role.STOPPED,
        Role.STARTED: Role.STOPPED,
        Role.PROMOTED: Role.PROMOTED,
    },
    Role.PROMOTED: {
        Role.STOPPED: Role.UNPROMOTED,
        Role.STARTED: Role.UNPROMOTED,
        Role.UNPROMOTED: Role.UNPROMOTED,
    },
}
"""The next role on the way from a role to a target role: `NEXT_ROLE[role][target]`."""


class _Plan:
    """The state of planning one primitive's actions."""

    __slots__ = ("multiply_active", "need_promote", "need_stop", "restarting", "rsc", "work")

    def __init__(self, work: WorkingSet, rsc: Primitive) -> None:
        self.work = work
        self.rsc = rsc
        self.need_stop = False
        self.need_promote = False
        self.multiply_active = False
        self.restarting = False

    def is_expected_copy(self, node: Node | None) -> bool:
        """Return whether the copy on *node* keeps running while unexpected copies are stopped."""
        return (
            self.restarting
            and self.multiply_active
            and self.rsc.multiple_active == MultipleActive.STOP_UNEXPECTED
            and self.rsc.next_role > Role.STOPPED
            and node is not None
            and node is self.rsc.assigned
        )


def create_actions(work: WorkingSet, rsc: Primitive) -> None:
    """Create all actions of *rsc*."""
    if rsc.next_role == Role.UNKNOWN:
        rsc.next_role = Role.STOPPED if rsc.assigned is None else Role.STARTED

    plan = _Plan(work, rsc)
    current = current_node(rsc)

    for source in rsc.dangling:
        stop = ensure_action(work, rsc, "stop", source, required=True)
        stop.flags |= ABORT_STOP

    moving = (
        current is not None
        and rsc.assigned is not None
        and current is not rsc.assigned
        and rsc.next_role >= Role.STARTED
    )
    migrates = moving and can_migrate(rsc, current)
    plan.need_stop = moving
    migrates = _handle_multiple_active(plan, current, migrates=migrates)

    if rsc.start_pending:
        start = ensure_action(work, rsc, "start", rsc.assigned, required=False)
        start.flags |= FORCED_IN
    if not moving:
        _decide_restart(plan, current)

    _plan_restart(plan)
    _plan_transition(plan)
    create_recurring(work, rsc)

    if migrates:
        assert current is not None
        create_migration(work, rsc, current)


def _handle_multiple_active(plan: _Plan, current: Node | None, *, migrates: bool) -> bool:
    """Handle a resource that is active on several nodes. Return whether it can still migrate."""
    rsc = plan.rsc
    source = rsc.partial_source
    target = rsc.partial_target
    # A half-finished migration continues only if its target is still the chosen node. Otherwise the
    # resource is stopped on both nodes.
    if source is not None or target is not None:
        if (
            migrates
            and len(rsc.active) == 2
            and current is source
            and source is not None
            and target is not None
            and rsc.assigned is target
        ):
            return True
        rsc.partial_source = rsc.partial_target = None
        plan.need_stop = True
        return False

    if len(counted_active(rsc)) > 1:
        plan.multiply_active = True
        if rsc.multiple_active in (MultipleActive.STOP_START, MultipleActive.STOP_UNEXPECTED):
            plan.need_stop = True
    return migrates


def _decide_restart(plan: _Plan, current: Node | None) -> None:
    rsc = plan.rsc
    if rsc.failed:
        if rsc.must_stop:
            plan.need_stop = True
        elif rsc.next_role == Role.PROMOTED:
            plan.need_promote = True
    elif rsc.blocked:
        plan.need_stop = True
    elif rsc.role > Role.STARTED and current is not None and rsc.assigned is not None:
        start = ensure_action(plan.work, rsc, "start", rsc.assigned, required=False)
        if not start.flags & OPTIONAL:
            plan.need_stop = True


def _plan_restart(plan: _Plan) -> None:
    """Create the actions that restart *rsc* in place: required only if it must restart."""
    rsc = plan.rsc
    plan.restarting = True

    # Step down to `STOPPED`.
    role = rsc.role
    while role != Role.STOPPED:
        step_role = NEXT_ROLE[role][Role.STOPPED]
        _create_step_action(plan, role, step_role, required=plan.need_stop)
        role = step_role

    # Step up to the present role again, unless the resource ends up in a lower one.
    if rsc.role <= rsc.next_role and not rsc.blocked:
        while role != rsc.role:
            step_role = NEXT_ROLE[role][rsc.role]
            required = plan.need_stop or (step_role == Role.PROMOTED and plan.need_promote)
            _create_step_action(plan, role, step_role, required=required)
            role = step_role
    plan.restarting = False


def _plan_transition(plan: _Plan) -> None:
    rsc = plan.rsc
    role = rsc.role
    while role != rsc.next_role:
        step_role = NEXT_ROLE[role][rsc.next_role]
        _create_step_action(plan, role, step_role, required=True)
        role = step_role


def _create_step_action(plan: _Plan, role: Role, step_role: Role, *, required: bool) -> None:
    step = _STEPS.get((role, step_role))
    if step is not None:
        step(plan, required)


def _stop(plan: _Plan, required: bool) -> None:
    work = plan.work
    rsc = plan.rsc

    for node in rsc.active:
        if plan.is_expected_copy(node):
            continue
        if rsc.partial_target is not None:
            if node is rsc.partial_target and node is rsc.assigned:
                continue
            required = True

        stop = ensure_action(work, rsc, "stop", node, required=required)
        if rsc.assigned is None:
            stop.reason = "node availability"
        elif (
            plan.restarting
            and plan.multiply_active
            and rsc.multiple_active == MultipleActive.STOP_UNEXPECTED
        ):
            stop.reason = "being multiply active"

        if not rsc.managed:
            stop.flags &= ~RUNNABLE
        if rsc.requires == Requires.UNFENCING:
            new_link(stop, unfence_action(work, node), THEN_IMPLIES_FIRST)


def _start(plan: _Plan, required: bool) -> None:
    rsc = plan.rsc
    node = plan.rsc.assigned
    start = ensure_action(plan.work, rsc, "start", node, required=False)
    if node is not None:
        order_after_unfencing(plan.work, rsc, node, start, FIRST_IMPLIES_THEN)
    if required and start.flags & RUNNABLE:
        start.flags &= ~OPTIONAL
    if plan.is_expected_copy(node):
        start.flags |= PSEUDO


def _promote(plan: _Plan, required: bool) -> None:
    work = plan.work
    rsc = plan.rsc
    node = plan.rsc.assigned
    if node is None:
        return
    starts = actions_on_node(rsc, key_of(rsc, "start"), node)
    if all(start.flags & RUNNABLE for start in starts):
        promote = ensure_action(work, rsc, "promote", node, required=required)
        if plan.is_expected_copy(node):
            promote.flags |= PSEUDO
    else:
        for promote in actions_on_node(rsc, key_of(rsc, "promote"), node):
            promote.flags &= ~RUNNABLE


def _demote(plan: _Plan, required: bool) -> None:
    for node in plan.rsc.active:
        if not plan.is_expected_copy(node):
            ensure_action(plan.work, plan.rsc, "demote", node, required=required)


_STEPS: Final[dict[tuple[Role, Role], Callable[[_Plan, bool], None]]] = {
    (Role.UNKNOWN, Role.STOPPED): _stop,
    (Role.STARTED, Role.STOPPED): _stop,
    (Role.UNPROMOTED, Role.STOPPED): _stop,
    (Role.STOPPED, Role.STARTED): _start,
    (Role.STOPPED, Role.UNPROMOTED): _start,
    (Role.STARTED, Role.PROMOTED): _promote,
    (Role.UNPROMOTED, Role.PROMOTED): _promote,
    (Role.PROMOTED, Role.UNPROMOTED): _demote,
}
