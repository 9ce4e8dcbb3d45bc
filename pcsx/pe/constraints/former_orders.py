"""Apply the stop orders that a change has removed from the configuration.

Each resource is ordered only after the nearest dependents that are sure to stop with it. Those pass
the order on to theirs. Ordering every pair in a chain would stall the scheduler on large groups.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence

from pcsx.cib.resources.stop_order import StopOrder
from pcsx.pe.actions.base import new_link
from pcsx.pe.constraints.optional_orders import REMOVAL_ORIGIN
from pcsx.pe.constraints.stored import order
from pcsx.pe.flags import FIRST_IMPLIES_THEN, OPTIONAL, ORDERED, THEN_IMPLIES_FIRST
from pcsx.pe.model import Action, Primitive, ResourceGroup, WorkingSet


class ResourceStates:
    """Finds the instances that an id in a `Removal` stands for, and tells which may be running."""

    def __init__(self, work: WorkingSet) -> None:
        self._unprobed = {rsc for rsc, _ in work.unprobed}
        self._instances: dict[str, list[Primitive]] = {}
        for top in work.resources:
            for rsc in top.primitives():
                # An instance of a unique clone that has no definition keeps its number.
                names = {rsc.base_id.partition(":")[0], *([top.id] if rsc.in_bundle else [])}
                for name in names:
                    self._instances.setdefault(name, []).append(rsc)

    def instances(self, id: str) -> list[Primitive]:
        """Return the instances of the primitive *id*, or the parts of the bundle *id*."""
        return self._instances.get(id, [])

    def may_run(self, rsc: Primitive) -> bool:
        """Return whether *rsc* is active or starting, or has been left running and not probed."""
        return bool(rsc.active) or rsc.start_pending or rsc in self._unprobed

    def running(self, id: str) -> list[Primitive]:
        """Return the instances of *id* that may be running."""
        return [rsc for rsc in self.instances(id) if self.may_run(rsc)]

    def is_leftover(self, id: str) -> bool:
        """Return whether *id* may be running, although it is no longer configured."""
        return any(rsc.topmost.removed for rsc in self.running(id))


class FormerOrders:
    """The *orders* of one removal."""

    def __init__(
        self, work: WorkingSet, state: ResourceStates, orders: Sequence[StopOrder]
    ) -> None:
        self._work = work
        self._state = state
        self._by_dependency: dict[str, list[StopOrder]] = defaultdict(list)
        for entry in orders:
            self._by_dependency[entry.dependency].append(entry)

    def order_stops(self) -> None:
        """Add the orders that lead to a resource that may be running."""
        for id in self._by_dependency:
            for dependency in self._state.running(id):
                for entry in self._nearest_orders(id, dependency):
                    for dependent in self._state.instances(entry.dependent):
                        self._order_pair(entry, dependent, dependency)

    def order_restarts(self) -> None:
        """Once all actions are known, make each restart wait for the last stop of its chain.

        Otherwise unmounting a file system would kill an application that has started again.
        """
        stops = [
            (id, rsc, stop)
            for id in self._by_dependency
            for rsc in self._state.running(id)
            if _is_interrupted_by_change(rsc)
            for stop in _required_actions(rsc, "stop")
        ]

        # Skip a resource that needs another one that stops, because its stop is not the last.
        earlier = {entry.dependent for entry in self._needing([id for id, _, _ in stops])}
        for id, dependency, stop in stops:
            if id in earlier:
                continue
            for entry in self._needing([id]):
                for dependent in self._state.instances(entry.dependent):
                    self._resume_after(stop, entry, dependent, dependency)

    def _needing(self, ids: list[str]) -> Iterator[StopOrder]:
        """Yield the mandatory orders that lead to one of *ids*, directly or in a chain."""
        pending = list(dict.fromkeys(ids))
        seen = set(ids)
        while pending:
            for entry in self._by_dependency.get(pending.pop(), ()):
                if not entry.is_mandatory:
                    continue
                yield entry
                if entry.dependent not in seen:
                    seen.add(entry.dependent)
                    pending.append(entry.dependent)

    def _nearest_orders(self, id: str, dependency: Primitive) -> Iterator[StopOrder]:
        """Yield the orders that lead to *dependency*, and that no other resource passes on."""
        pending = [(id, True)]
        seen = set[StopOrder]()
        while pending:
            current, is_mandatory = pending.pop()
            for link in self._by_dependency.get(current, ()):
                # Two optional orders in a row never ordered the outer resources.
                if not (is_mandatory or link.is_mandatory):
                    continue
                entry = StopOrder(link.dependent, id, is_mandatory and link.is_mandatory, link.task)
                if entry in seen:
                    continue
                seen.add(entry)
                yield entry
                running = self._state.running(entry.dependent)
                # A resource that may have no stop to wait for would break the chain.
                if not any(_passes_order_on(entry, rsc, dependency) for rsc in running):
                    pending.append((entry.dependent, entry.is_mandatory))

    def _order_pair(self, entry: StopOrder, dependent: Primitive, dependency: Primitive) -> None:
        # Within one group, the present order applies. The reverse would be a loop that the
        # scheduler cannot resolve, as it does between groups (`optional_orders.py`).
        if dependent.topmost is dependency.topmost:
            return
        work = self._work
        task = entry.task if dependent.promotable else "stop"
        is_forced = entry.is_mandatory and _forces_stop(dependency, dependent)
        if self._state.may_run(dependent):
            kind = THEN_IMPLIES_FIRST if is_forced else ORDERED
            order(work, dependent, task, dependency, "stop", kind, origin=REMOVAL_ORIGIN)
            order(work, dependent, task, dependency, "demote", ORDERED, origin=REMOVAL_ORIGIN)
        if is_forced and not dependent.removed:
            resume = _resuming_task(entry, dependent)
            kind = FIRST_IMPLIES_THEN
            order(work, dependency, "stop", dependent, resume, kind, origin=REMOVAL_ORIGIN)

    def _resume_after(
        self, stop: Action, entry: StopOrder, dependent: Primitive, dependency: Primitive
    ) -> None:
        if dependent.topmost is dependency.topmost or not _forces_stop(dependency, dependent):
            return
        task = _resuming_task(entry, dependent)
        for action in _required_actions(dependent, task):
            new_link(stop, action, ORDERED)
            # The stored order marks the link as one that yields if it closes a loop.
            order(self._work, dependency, "stop", dependent, task, ORDERED, origin=REMOVAL_ORIGIN)


def _required_actions(rsc: Primitive, task: str) -> list[Action]:
    return [action for action in rsc.actions if action.task == task and not action.flags & OPTIONAL]


def _resuming_task(entry: StopOrder, dependent: Primitive) -> str:
    return "promote" if entry.task == "demote" and dependent.promotable else "start"


def _is_interrupted_by_change(rsc: Primitive) -> bool:
    """Return whether a stop of *rsc* would be due to the change, and would end the service."""
    is_planned = not rsc.failed and all(node.online for node in rsc.active)
    return is_planned and (rsc.removed or not rsc.allow_migrate)


def _forces_stop(dependency: Primitive, dependent: Primitive) -> bool:
    """Return whether *dependency* must not stop unless *dependent* does, by an earlier order."""
    if dependent.removed:  # it is stopping already, if it can
        return not dependent.managed
    # The stop of one instance of a clone does not end the service on other nodes.
    is_local = dependency.instance is None or dependent.active in ([], dependency.active)
    return _is_interrupted_by_change(dependency) and (dependency.removed or is_local)


def _passes_order_on(entry: StopOrder, dependent: Primitive, dependency: Primitive) -> bool:
    """Return whether *dependent* stops with *dependency*, with the same effect on the others."""
    if dependent.removed:
        return True
    if not entry.is_mandatory or entry.task != "stop":
        return False
    if dependent.topmost is dependency.topmost and not _follows_in_group(dependent, dependency):
        return False
    return _effect_of_stop(dependent) == _effect_of_stop(dependency)


def _effect_of_stop(rsc: Primitive) -> Hashable:
    """Return all that decides which dependents a stop of *rsc* takes with it."""
    nodes = None if rsc.instance is None else tuple(rsc.active)
    return rsc.managed, _is_interrupted_by_change(rsc), nodes


def _follows_in_group(dependent: Primitive, dependency: Primitive) -> bool:
    group = dependent.parent
    if group is not dependency.parent or not isinstance(group, ResourceGroup):
        return False
    return group.ordered and group.children.index(dependent) > group.children.index(dependency)
