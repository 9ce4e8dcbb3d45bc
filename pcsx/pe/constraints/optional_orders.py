"""Drop optional and serializing orders where they would keep an action from ever running.

That happens if they form a cycle, or if the first action is not in the transition. Pacemaker keeps
such orders, and then never runs the actions. Orders within a group, clone or bundle are never
dropped. Neither are the scheduler's own orders, with one exception: `_remote_probes_before_resets`.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from pcsx.cib.validation.loops import cyclic_components
from pcsx.pe.actions.base import probes_of
from pcsx.pe.actions.summary import BASE_TASK, original_task
from pcsx.pe.flags import ORDERED, SERIALIZED
from pcsx.pe.model import Action, Ordering, Resource, WorkingSet

REMOVAL_ORIGIN: Final = "#removal"
"""The origin of an order that is no longer configured (`removals.py`). It yields to all others."""

type Inputs = dict[int, tuple[int, ...]]
"""The ids of the actions that each action of a transition waits for, by its id."""


class _ResourceTask(NamedTuple):
    """It stands for all actions with that *task* in the top-level *resource*."""

    resource: str
    task: str


def drop_blocking_optional_orders(work: WorkingSet, inputs: Inputs) -> Inputs:
    """Return *inputs* without the optional dependencies that can never be satisfied."""
    cycle_of = {id: number for number, ids in enumerate(cyclic_components(inputs)) for id in ids}

    # A dependency cannot be satisfied if its first action never runs, or is in the same cycle.
    unsatisfiable = {
        (first, then)
        for then, firsts in inputs.items()
        for first in firsts
        if first not in inputs or (first in cycle_of and cycle_of[first] == cycle_of.get(then))
    }

    # A pair that is also ordered by a mandatory constraint is not optional.
    optional = {
        pair for order in work.orderings if _is_optional(order) for pair in _ordered_pairs(order)
    }
    optional -= {
        pair
        for order in work.orderings
        if not _is_optional(order)
        for pair in _ordered_pairs(order)
    }

    tasks = {action.id: _resource_task_of(action) for action in work.actions}
    dropped = {
        (first, then) for first, then in unsatisfiable if (tasks[first], tasks[then]) in optional
    }
    dropped |= unsatisfiable.intersection(_remote_probes_before_resets(work))
    return {
        then: tuple(first for first in firsts if (first, then) not in dropped)
        for then, firsts in inputs.items()
    }


def _remote_probes_before_resets(work: WorkingSet) -> Iterator[tuple[int, int]]:
    """Yield each probe of a failed guest's machine on a remote node, with its connection's stop.

    The remote node is connected only after the guest has been fenced, which needs that stop. The
    start of the machine still waits for the probe.
    """
    for node in work.nodes:
        connection = node.connection
        if connection is None or connection.launcher is None or not connection.launcher.failed:
            continue
        for probe in probes_of(connection.launcher):
            if probe.node is not None and probe.node.is_remote:
                stops = connection.actions_by_key.get(f"{connection.id}_stop_0", ())
                yield from ((probe.id, stop.id) for stop in stops)


def _is_optional(ordering: Ordering) -> bool:
    """Return whether *ordering* is of the kind Optional or Serialize, or no longer configured."""
    if ordering.origin == REMOVAL_ORIGIN:
        return True

    is_configured = bool(ordering.origin)  # the id of its constraint
    return is_configured and ordering.kind in (ORDERED, SERIALIZED)


def _ordered_pairs(ordering: Ordering) -> Iterator[tuple[_ResourceTask, _ResourceTask]]:
    """Yield each (first, then) that *ordering* orders between two different resources."""
    for first in _resource_tasks(ordering.first_action, ordering.first_rsc, ordering.first_task):
        for then in _resource_tasks(ordering.then_action, ordering.then_rsc, ordering.then_task):
            if first.resource != then.resource:
                yield first, then


def _resource_tasks(action: Action | None, rsc: Resource | None, task: str) -> set[_ResourceTask]:
    """Return one side of an ordering, which names either an *action*, or a *task* of *rsc*."""
    actions: list[Action] = []
    if action is not None:
        actions = [action]
    elif rsc is not None:
        actions = list(rsc.actions_by_key.get(f"{rsc.id}_{task}_0", ()))
    return set(filter(None, map(_resource_task_of, actions)))


def _resource_task_of(action: Action) -> _ResourceTask | None:
    if action.rsc is None:
        return None

    task = original_task(action)
    return _ResourceTask(action.rsc.topmost.id, BASE_TASK.get(task, task))
