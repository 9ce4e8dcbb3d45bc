"""Make actions wait for probes, where Pacemaker does so without a constraint.

Until a resource has been probed, it is unknown whether it has to start or stop. So the resources
that depend on it must not begin a restart yet, and actions that are ordered after its stop must
wait for the probe too.
"""

from pcsx.pe.actions.base import new_link, probes_of
from pcsx.pe.constraints.interleave import compatible_instance
from pcsx.pe.flags import (
    ANTI_COLOCATION,
    FIRST_BLOCKS_THEN,
    FIRST_IMPLIES_THEN,
    FREES_CAPACITY,
    ORDERED,
    PSEUDO,
    RUNNABLE,
    SAME_NODE_ONLY,
    UNLESS_FIRST_MIGRATES,
)
from pcsx.pe.model import (
    Action,
    Bundle,
    Clone,
    Ordering,
    OrderLink,
    Primitive,
    Resource,
    ResourceGroup,
    ResourceKind,
    WorkingSet,
)

_INVERSE_TASK = {"start": "stop", "promote": "demote"}


def order_after_probes(work: WorkingSet) -> None:
    """Add all links from probes that follow from the existing links and the stored orders."""
    restart_causes = _actions_leading_to_restarts(work)
    for rsc in work.resources:
        for primitive in rsc.primitives():
            probes = list(probes_of(primitive))
            if probes:
                _order_restarts(work, primitive, probes, restart_causes)
    for ordering in work.orderings:
        if ordering.first_task == "stop" and ordering.first_rsc is not ordering.then_rsc:
            _order_after_stops(ordering)


# --- Orders derived from existing links ---------------------------------------------------------


def _actions_leading_to_restarts(work: WorkingSet) -> set[int]:
    """Return the ids of the actions whose links can lead to a restart or a new promotion.

    The result may contain too many actions, because it does not depend on the probed resource.
    """
    stack = [
        action
        for action in work.actions
        if action.task in _INVERSE_TASK
        and action.rsc is not None
        and _undoing_actions(action.rsc, action.task)
    ]
    action_ids = {action.id for action in stack}
    while stack:
        for link in stack.pop().before:
            first = link.first
            if (
                first.id not in action_ids
                and first.rsc is not None
                and (link.given & FIRST_IMPLIES_THEN or first.rsc.kind != ResourceKind.PRIMITIVE)
            ):
                action_ids.add(first.id)
                stack.append(first)
    return action_ids


def _undoing_actions(rsc: Resource, task: str) -> list[Action]:
    """Return the stops or demotes of the primitive *rsc* that undo *task*; no pseudo actions."""
    if rsc.kind != ResourceKind.PRIMITIVE:
        return []
    undoing = rsc.actions_by_key.get(f"{rsc.id}_{_INVERSE_TASK[task]}_0", ())
    return [undo for undo in reversed(undoing) if not undo.flags & PSEUDO]


def _order_restarts(
    work: WorkingSet, rsc: Primitive, probes: list[Action], restart_causes: set[int]
) -> None:
    targets: dict[int, list[Action]] = {}
    for probe in probes:
        for link in reversed(list(probe.after)):
            _order_inactive_instances(rsc, probe, link)
            then = link.then
            if then.id not in targets:
                targets[then.id] = _stops_after_restart(work, rsc, then, restart_causes)
            for target in targets[then.id]:
                new_link(probe, target, ORDERED)


def _order_inactive_instances(rsc: Primitive, probe: Action, link: OrderLink) -> None:
    """Make inactive instances of a clone wait for a probe that cannot run."""
    then = link.then
    if (
        probe.flags & RUNNABLE
        or link.given & FIRST_BLOCKS_THEN
        or then.task != "start"
        or then.rsc is not rsc.topmost
        or not isinstance(then.rsc, Clone | Bundle)
    ):
        return
    for later in reversed(list(then.after)):
        start = later.then
        if (
            start.task == "start"
            and start.rsc is not None
            and start.rsc.topmost is then.rsc
            and not start.rsc.active
        ):
            new_link(probe, start, ORDERED | FIRST_BLOCKS_THEN)


def _stops_after_restart(
    work: WorkingSet, rsc: Primitive, first: Action, restart_causes: set[int]
) -> list[Action]:
    """Return the stops and demotes that are needed if everything after *first* restarts."""
    actions: list[Action] = []
    seen: set[int] = set()
    stack = [first]
    while stack:
        action = stack.pop()
        if action.id in seen or action.id not in restart_causes or action.rsc is None:
            continue
        seen.add(action.id)
        other = action.rsc
        if other is not rsc and action.task in _INVERSE_TASK:
            actions += _undoing_actions(other, action.task)
        paired = _paired_instance(work, rsc, other)
        stack.extend(link.then for link in action.after if _is_followed(rsc, other, paired, link))
    return actions


def _paired_instance(work: WorkingSet, rsc: Primitive, other: Resource) -> Resource | bool | None:
    """Return the instance of the interleaved clone *other* that is paired with *rsc*.

    Return False if *other* is not interleaved, so that all its instances are affected.
    """
    if isinstance(other, Clone | Bundle) and other.interleave:
        return compatible_instance(work, rsc, other)
    return False


def _is_followed(
    rsc: Primitive, other: Resource, paired: Resource | bool | None, link: OrderLink
) -> bool:
    """Return whether a restart of *other* passes along *link*. See also `_paired_instance`."""
    if link.given & FIRST_IMPLIES_THEN:
        return True
    member = link.then.rsc
    if (
        not isinstance(other, ResourceGroup | Clone | Bundle)
        or rsc.parent is other
        or member is None
        or member.kind > ResourceKind.GROUP
        or member.parent is not other
    ):
        return False
    return paired is False or paired is member


# --- Orders derived from stored orders ----------------------------------------------------------


def _order_after_stops(ordering: Ordering) -> None:
    """Make actions that wait for the stop of a resource wait for its probes too."""
    rsc = ordering.first_rsc
    if rsc is None:
        return
    probes = list(probes_of(rsc))
    if not probes:
        return

    # The probe of a resource in a container needs that container, so it cannot come before the
    # container's stop.
    if (
        ordering.then_task == "stop"
        and isinstance(rsc, Primitive)
        and rsc.launcher is not None
        and rsc.launcher is ordering.then_rsc
    ):
        return

    kind = ORDERED | (ordering.kind & (UNLESS_FIRST_MIGRATES | SAME_NODE_ONLY))
    if ordering.kind in (FREES_CAPACITY, ANTI_COLOCATION):
        kind = ordering.kind

    then_rsc = ordering.then_rsc
    if ordering.then_action is not None:
        then_actions = [ordering.then_action]
    elif then_rsc is not None:
        then_actions = list(
            then_rsc.actions_by_key.get(f"{then_rsc.id}_{ordering.then_task}_0", ())
        )
    else:
        then_actions = []

    for probe in probes:
        for then in then_actions:
            # Unfencing comes before the probes on its own node, so this link would be a cycle.
            if then.task == "stonith" and then.meta.get("stonith_action") == "on":
                if then.node is probe.node:
                    continue
            elif then.task == "do_shutdown" and then.node is not probe.node:
                continue
            new_link(probe, then, kind)
