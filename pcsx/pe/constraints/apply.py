"""Apply the stored orders: link the existing actions, and propagate the effects.

The result depends on the sequence of these steps, which is the same as in Pacemaker:

- link the actions of the stored orders, from first to last;
- block the resources colocated with starts and promotions that cannot run;
- add the orders after probes;
- propagate the flags of all actions, newest first;
- remove invalid links.
"""

from pcsx.pe.actions.base import new_link
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.actions.summary import state_of
from pcsx.pe.constraints.after_probes import order_after_probes
from pcsx.pe.constraints.interleave import interleave_by_default
from pcsx.pe.constraints.propagate import Propagation
from pcsx.pe.constraints.stuck_stops import block_under_stuck_stops
from pcsx.pe.flags import ABORT_STOP, FIRST_IMPLIES_THEN, FREES_CAPACITY, GUEST_ALLOWED
from pcsx.pe.model import Action, Ordering, OrderLink, Primitive, Resource, Role, WorkingSet
from pcsx.pe.probing.unseen_remotes import block_starts
from pcsx.pe.transitions.graph import is_input


def apply_orderings(work: WorkingSet) -> None:
    """Link all actions according to the stored orders, and compute their final flags."""
    interleave_by_default(work)
    for ordering in work.orderings:
        _link_actions(work, ordering)
    propagation = Propagation(work)
    for action in reversed(work.actions):
        propagation.block_colocated(action)
    order_after_probes(work)
    for action in reversed(work.actions):
        propagation.settle(action)
    block_under_stuck_stops(work, propagation)
    block_starts(work, propagation)
    for action in reversed(work.actions):
        for link in reversed(action.before):
            if link.kind and _is_invalid(work, action, link):
                link.kind = 0


def _link_actions(work: WorkingSet, ordering: Ordering) -> None:
    then_rsc = ordering.then_rsc
    then_action = ordering.then_action
    if then_action is not None:
        then_actions = [then_action]
    elif then_rsc is not None:
        then_actions = then_rsc.actions_by_key.get(f"{then_rsc.id}_{ordering.then_task}_0", [])
    else:
        then_actions = []
    for first in _first_actions(work, ordering):
        kind = ordering.kind
        if first.flags & ABORT_STOP and first.rsc is then_rsc:
            kind &= ~FIRST_IMPLIES_THEN
        for then in then_actions:
            new_link(first, then, kind)


def _first_actions(work: WorkingSet, ordering: Ordering) -> list[Action]:
    """Return the actions that come first in *ordering*. Create a missing one if it is needed."""
    if ordering.first_action is not None:
        return [ordering.first_action]
    rsc = ordering.first_rsc
    task = ordering.first_task
    assert rsc is not None
    existing = rsc.actions_by_key.get(f"{rsc.id}_{task}_0")
    if existing:
        return existing
    if rsc is ordering.then_rsc:
        return []
    if task == "stop" and _role(rsc) == Role.STOPPED:
        return []
    if task == "demote" and _role(rsc) == Role.UNPROMOTED:
        return []
    return [ensure_action(work, rsc, task, None, required=False)]


def _role(rsc: Resource) -> int:
    return rsc.role if isinstance(rsc, Primitive) else state_of(rsc)


def _is_invalid(work: WorkingSet, action: Action, link: OrderLink) -> bool:
    """Return whether *link* would make *action* wait in a cycle."""
    first = link.first
    if not link.kind & GUEST_ALLOWED and first.rsc is not None and action.rsc is not None:
        node = first.node
        connection = node.connection if node is not None else None
        if node is not None and connection is not None and connection.launcher is action.rsc:
            work.notices.append(
                f"Ignoring the ordering of {first.key} before {action.key}, because "
                f"{connection.launcher.id} hosts {node.name}"
            )
            return True
    return (
        link.kind == FREES_CAPACITY
        and action.rsc is not None
        and action.task == "migrate_to"
        and _leads_back(work, link, action)
    )


def _leads_back(work: WorkingSet, link: OrderLink, action: Action) -> bool:
    """Return whether the inputs of *link* lead back to *action*."""
    seen: set[int] = set()
    stack = [(action, link)]
    while stack:
        then, step = stack.pop()
        if not is_input(then, step):
            continue
        first = step.first
        if first is action:
            return True
        if first.id in seen:
            continue
        seen.add(first.id)
        stack.extend((first, earlier) for earlier in first.before)
    return False
