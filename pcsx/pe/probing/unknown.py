"""Make actions wait for the probes of resources whose state is unknown and that may be running.

After a daemon restart or a cleanup, a node reports each resource that it had started as a pending
probe with the fact `UNPROBED`. Pacemaker has no such entries, so its CIBs are not affected.
"""

from collections.abc import Callable, Collection, Hashable, Iterable
from dataclasses import replace

from pcsx.cib.nodes.remote import CONNECTION
from pcsx.cib.state.status import AWAITS_PROBE, NEVER_STARTED
from pcsx.pe.incremental.components import (
    ResourcePartition,
    find_by_history_name,
    join_related,
    member_of,
    top_level_ids,
)
from pcsx.pe.model import WorkingSet
from pcsx.pe.transition import ActionKind, GraphAction, Transition


def unprobed_first(work: WorkingSet, transition: Transition) -> Transition:
    """Return *transition* with the probes of `work.unprobed` ordered before all related actions.

    Related actions are those in the same cell (`components.py`). A node's shutdown also waits for
    these probes on that node. Fencing never waits.

    Related actions also wait for the probes and stops on a broken standby, whose failure would
    leave a move half done.
    """
    on_standbys = _actions_on_broken_standbys(work, transition)
    if not (work.unprobed or on_standbys):
        return transition
    tops = top_level_ids(work)
    cells = ResourcePartition()
    node_members = {member_of(step, tops) for step in work.actions if step.rsc is None}
    join_related(cells, work, tops, idle=node_members)
    unprobed = {(tops[rsc], node.name) for rsc, node in work.unprobed}

    def top_of(action: GraphAction) -> str:
        return next(
            (tops[rsc] for rsc in find_by_history_name(work, action.resource or "") if rsc in tops),
            "",
        )

    def cell_of(action: GraphAction) -> str:
        return cells.root(top_of(action))

    probes = [
        step
        for step in transition.actions
        if step.is_probe and (top_of(step), step.node) in unprobed
    ]
    changes = [
        step for step in transition.actions if step.kind is ActionKind.RSC and not step.is_probe
    ]
    shutdowns = [step for step in transition.actions if step.task == "do_shutdown"]
    transition = _add_orders(transition, probes, changes, cell_of)
    others = (step for step in changes if step not in on_standbys)
    transition = _add_orders(transition, on_standbys, others, cell_of)
    return _add_orders(transition, probes, shutdowns, lambda action: action.node)


def _actions_on_broken_standbys(work: WorkingSet, transition: Transition) -> list[GraphAction]:
    if not work.quorate:  # nothing moves, and nothing may delay the stops
        return []
    stops = {(rsc.base_id, node.name) for rsc, node in work.standby_stops}
    probes = {
        (name.removeprefix(NEVER_STARTED).partition(":")[0], node.name)
        for node in work.nodes
        for name, mark in node.attrs.items()
        if mark == AWAITS_PROBE and name.startswith(NEVER_STARTED)
    }
    if not stops and not probes:
        return []

    return [
        step
        for step in transition.actions
        if (step.is_probe and (_primitive_of(step), step.node) in probes)
        or (step.task == "stop" and (_primitive_of(step), step.node) in stops)
    ]


def with_safe_orders(transition: Transition) -> Transition:
    """Return *transition* with additional orderings after probes, which Pacemaker does not have."""
    return _guests_probed_first(_promotions_last(transition))


def _guests_probed_first(transition: Transition) -> Transition:
    """Order the stop of a guest node's machine after the probes of its connection.

    The scheduler restarts a machine whose connection is not known to be running.
    """
    probes = [
        action for action in transition.actions if action.is_probe and action.agent == CONNECTION
    ]
    stops = [action for action in transition.actions if action.task == "stop" and action.agent]
    return _add_orders(transition, probes, stops, _machine_of)


def _machine_of(action: GraphAction) -> str | None:
    return action.meta_value("container") if action.is_probe else action.resource


def _promotions_last(transition: Transition) -> Transition:
    """Order each promotion after all probes and demotes of its resource.

    Otherwise two instances could be promoted at once. A node without a history for the resource may
    already be promoted, and so may a replica that was removed from its bundle. Like Pacemaker, the
    scheduler does not order either before a promotion.
    """
    promotions = [
        action for action in transition.actions if action.task == "promote" and action.agent
    ]
    names = set(map(_primitive_of, promotions))
    if not names:
        return transition
    firsts = [
        action
        for action in transition.actions
        if (action.is_probe or action.task == "demote") and _primitive_of(action) in names
    ]
    return _add_orders(transition, firsts, promotions, _primitive_of)


def _primitive_of(action: GraphAction) -> str:
    return (action.resource or "").partition(":")[0]


def _add_orders(
    transition: Transition,
    firsts: Collection[GraphAction],
    later: Iterable[GraphAction],
    key: Callable[[GraphAction], Hashable],
) -> Transition:
    """Return *transition* with each of *later* waiting for those *firsts* with the same *key*.

    Actions that one of *firsts* depends on do not wait, since that would create a cycle.
    """
    if not firsts:
        return transition

    inputs = {action.id: action.inputs for action in transition.actions}
    prerequisites: set[int] = set()
    stack = [action.id for action in firsts]
    while stack:
        new = [id for id in inputs.get(stack.pop(), ()) if id not in prerequisites]
        prerequisites.update(new)
        stack += new

    awaited: dict[Hashable, list[int]] = {}
    for first in firsts:
        awaited.setdefault(key(first), []).append(first.id)
    changed = {
        action.id: tuple(sorted({*inputs[action.id], *awaited[key(action)]}))
        for action in later
        if action.id not in prerequisites and key(action) in awaited
    }

    actions = tuple(
        replace(action, inputs=changed[action.id]) if action.id in changed else action
        for action in transition.actions
    )
    return replace(transition, actions=actions)
