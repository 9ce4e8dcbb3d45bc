"""Which services a change puts at risk, and so must be verified after it is committed.

A command waits for and judges only the resources in its `Scope`. A *part* is a primitive or bundle
in one role, started or promoted.
"""

from collections.abc import Collection
from datetime import datetime
from typing import Final, NamedTuple

from pcsx.change.impact.planner import ImpactPlanner, NodeFaults, PlannedOperation
from pcsx.change.impact.rehearsal import Rehearsal, ServicePart, service_parts, serving_nodes
from pcsx.cib.document import Cib
from pcsx.cib.state.start_failures import START_FAILURES
from pcsx.pe.constraints.dependencies import dependency_relations, transitive_dependencies
from pcsx.pe.model import WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.transition import ActionKind, GraphAction

_TASKS: Final = ("start", "stop", "promote", "demote", "migrate_to")


class Scope(NamedTuple):
    """The *resources* that a command affects, with their containers, and the nodes it empties."""

    resources: frozenset[str] = frozenset()
    empty_nodes: Collection[str] = ()

    def is_idle(self, cib: Cib, wall: datetime) -> bool:
        """Return whether the cluster has no action left for these resources, or for a node."""
        work = working_set(cib, wall)
        busy = _planned_resources(work)
        for rsc in (rsc for top in work.resources for rsc in top.primitives()):
            if rsc.pending_task:
                busy.add(rsc.base_id)
            if rsc.base_id in busy and any(node.name in self.empty_nodes for node in rsc.active):
                return False
        # If ACLs hide the status, nothing would seem to be pending.
        return bool(work.cib.states) and busy.isdisjoint({"", *self.resources})


def find_scope(
    base: Cib, new: Cib, named: Collection[str] | None, empty_nodes: Collection[str], wall: datetime
) -> Scope:
    """Return the services that contain a *named* id, or that *new* treats differently from *base*.

    A resource that has failed and is down counts only if its service is named. If *named* is None,
    all other resources count.
    """
    unchanged = Rehearsal(base, wall, {})
    changed = Rehearsal(base, wall, {})
    changed.configure(new)
    unchanged.settle()
    changed.settle()

    # Begin with the resources for which the change plans other actions.
    ids = {id for task in _TASKS for id, _ in unchanged.places(task) ^ changed.places(task)}

    work = working_set(base, wall)
    needs, _ = dependency_relations(changed.work)
    services = [
        {rsc.base_id for rsc in top.walk()} for top in (*work.resources, *changed.work.resources)
    ]

    def with_members(ids: Collection[str]) -> set[str]:
        return {id for members in services if not members.isdisjoint(ids) for id in members}

    primitives = [rsc for top in work.resources for rsc in top.primitives()]
    for rsc in primitives:
        # The end of maintenance has no planned action, but its probes can cause some.
        is_released = not rsc.managed and changed.work.by_id.get(rsc.id, rsc).managed
        if named is None or is_released or any(node.name in empty_nodes for node in rsc.active):
            ids.add(rsc.base_id)
    ids = with_members(ids.union(named or ()))

    # Add what depends on these, and find the resources that a failure already keeps down.
    down = {part.primitive for part, _ in service_parts(work)}
    down -= {part.primitive for part in serving_nodes(work, with_starting=False)}
    broken = down & _failed_resources(work)
    for rsc in primitives:
        for needed in transitive_dependencies(rsc, needs):
            # No simulation foresees an agent's promotion scores, or the result of a cleanup.
            if needed.base_id in ids and (needed.promotable or rsc.base_id in down):
                ids.add(rsc.base_id)
            if needed.base_id in broken and rsc.base_id in down:
                broken.add(rsc.base_id)

    # A change that gives a broken service a node to start on is meant to repair it.
    repaired = serving_nodes(changed.work).keys() - serving_nodes(unchanged.work)
    broken -= {part.primitive for part in repaired}

    verified = (with_members(ids) - broken) | with_members(named or ())
    return Scope(frozenset(verified), tuple(empty_nodes))


def _failed_resources(work: WorkingSet) -> set[str]:
    """Return the primitives that have failed, even if a retry has just cleared the failure."""
    retried = {
        attribute.removeprefix(START_FAILURES).partition(":")[0]
        for node in work.nodes
        for attribute, value in node.attrs.items()
        if attribute.startswith(START_FAILURES) and value
    }
    return retried | {failure.rsc.base_id for failure in work.failures}


def find_missing_parts(
    before: Cib, now: Cib, scope: Scope, wall: datetime, *, accepts_stops: bool = False
) -> list[ServicePart]:
    """Return the parts in *scope* that were up *before*, and should be *now*, but are not."""
    # A pending start may be a futile retry, so it does not count as up.
    old, new = (serving_nodes(working_set(cib, wall), with_starting=False) for cib in (before, now))
    missing = {part for part in old if part.primitive in scope.resources and part not in new}
    if not missing:
        return []
    # Use the present configuration, or a service that somebody else has disabled would be missed.
    outages = ImpactPlanner(before, PlannedOperation(now), wall).plan(NodeFaults()).outages
    # An outage without a cause is that of a resource that is disabled or deleted. All outages of
    # such a change count as wanted, because the resource takes its dependents with it.
    is_wanted = working_set(now, wall).options.stop_all or not all(o.cause for o in outages)
    for outage in outages:
        if is_wanted or not outage.needs_failover or (accepts_stops and outage.is_intended):
            missing.discard(outage.part)
    return sorted(missing)


def _planned_resources(work: WorkingSet) -> set[str]:
    """Return the primitives that have actions left, and an empty id if a node has."""
    return {
        (action.resource or "").partition(":")[0]
        for action in decide(work).actions
        if action.kind is not ActionKind.PSEUDO and not _clears_nothing(work, action)
    }


def _clears_nothing(work: WorkingSet, action: GraphAction) -> bool:
    """The record of a failure with former parameters stays, so each plan clears its count again."""
    if action.task != "clear_failcount":
        return False

    prefix = f"fail-count-{action.resource}#"
    nodes = (node for node in work.nodes if node.name == action.node)
    return not any(name.startswith(prefix) for node in nodes for name in node.attrs)
