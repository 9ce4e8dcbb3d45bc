"""Drop optional and serializing orders where they would keep an action from ever running.

That happens if they form a cycle, or if the first action is not in the transition. Pacemaker keeps
such orders, and then never runs the actions. Orders within a group, clone or bundle are never
dropped, and of the implicit ones, only that between a failed guest's probes and its connection.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from pcsx.cib.validation.loops import cyclic_components
from pcsx.pe.actions.base import probes_of
from pcsx.pe.actions.summary import BASE_TASK, original_task
from pcsx.pe.flags import ORDERED, SERIALIZED
from pcsx.pe.model import Action, Ordering, Resource, WorkingSet

REMOVAL_ORIGIN: Final = "#removal"
"""The origin of an order that is no longer configured (`removals.py`). It yields to all others."""

Inputs = dict[int, tuple[int, ...]]
"""The ids of the actions that each action of a transition waits for, by its id."""
_ResourceTask = tuple[str, str] | None
"""A top-level resource and a task. It stands for all actions with that task in the resource."""


def drop_blocking_optional_orders(work: WorkingSet, inputs: Inputs) -> Inputs:
    """Return *inputs* without the optional dependencies that can never be satisfied."""
    cycle_of = {id: number for number, ids in enumerate(cyclic_components(inputs)) for id in ids}

    # A dependency cannot be satisfied if its first action never runs, or is in the same cycle.
    unsatisfiable = {
        (first, then)
        for then, firsts in inputs.items()
        for first in firsts
        if first not in inputs or cycle_of.get(first, -1) == cycle_of.get(then)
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
    return bool(ordering.origin) and ordering.kind in (ORDERED, SERIALIZED)


def _ordered_pairs(ordering: Ordering) -> Iterator[tuple[_ResourceTask, _ResourceTask]]:
    """Yield each (first, then) that *ordering* orders between two different resources."""
    for first in _resource_tasks(ordering.first_action, ordering.first_rsc, ordering.first_task):
        for then in _resource_tasks(ordering.then_action, ordering.then_rsc, ordering.then_task):
            if first is not None and then is not None and first[0] != then[0]:
                yield first, then


def _resource_tasks(action: Action | None, rsc: Resource | None, task: str) -> set[_ResourceTask]:
    if action is not None or rsc is None:
        return set() if action is None else {_resource_task_of(action)}
    return set(map(_resource_task_of, rsc.actions_by_key.get(f"{rsc.id}_{task}_0", ())))


def _resource_task_of(action: Action) -> _ResourceTask:
    task = original_task(action)
    return None if action.rsc is None else (action.rsc.topmost.id, BASE_TASK.get(task, task))
