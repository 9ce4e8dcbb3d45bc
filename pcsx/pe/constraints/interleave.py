"""Orders between two interleaved clones, which apply only between instances on the same node."""

from collections.abc import Iterator

from pcsx.cib.new_cluster import AUTO_INTERLEAVE
from pcsx.pe.actions.base import newest_action
from pcsx.pe.actions.probes import assigned_node
from pcsx.pe.actions.summary import BASE_TASK, instances_of, original_task
from pcsx.pe.assign.colocated import replica_of
from pcsx.pe.assign.nodes import rank_nodes, unassign
from pcsx.pe.flags import FIRST_BLOCKS_THEN, FIRST_IMPLIES_THEN
from pcsx.pe.model import (
    Action,
    Bundle,
    Clone,
    Node,
    Resource,
    WorkingSet,
)
from pcsx.pe.read.failures import failures_of
from pcsx.values import parse_bool


def interleave_by_default(work: WorkingSet) -> None:
    """Interleave the clones with `AUTO_INTERLEAVE` whose instances all have a partner.

    A plain `interleave=true` is no safe default. It stops an instance whose dependency runs only
    on other nodes, and lets one start before the primary on another node has been promoted.
    """
    can_interleave: dict[Clone, bool] = {}
    for order in work.orderings:
        first = order.first_rsc
        then = order.then_rsc
        if first is then or not (
            isinstance(first, Clone | Bundle) and isinstance(then, Clone | Bundle)
        ):
            continue

        is_inverse = order.then_task in ("stop", "demote")
        dependent = first if is_inverse else then
        dependency = then if is_inverse else first
        if not isinstance(dependent, Clone) or "interleave" in dependent.meta:
            continue
        if not parse_bool(dependent.meta.get(AUTO_INTERLEAVE, "false")):
            continue

        tasks = {BASE_TASK.get(task, task) for task in (order.first_task, order.then_task)}
        is_local = tasks <= {"start", "stop"} and _has_partners(dependent, dependency)
        can_interleave[dependent] = is_local and can_interleave.get(dependent, True)

    for clone, is_interleaved in can_interleave.items():
        clone.interleave = is_interleaved


def _has_partners(dependent: Clone, dependency: Resource) -> bool:
    """Return whether *dependency* runs, will run or has failed on each node of *dependent*."""
    if not isinstance(dependency, Clone) or dependent.globally_unique or dependency.globally_unique:
        return False

    partners = list(dependency.primitives())
    return all(
        any(failures_of(partner, node).count for partner in partners)
        for node in _nodes_of(dependent) - _nodes_of(dependency)
    )


def _nodes_of(clone: Clone) -> set[Node]:
    nodes = {node for rsc in clone.primitives() for node in rsc.active}
    nodes.update(rsc.assigned for rsc in clone.primitives() if rsc.assigned is not None)
    return nodes


def interleaves(first: Action, then: Action) -> bool:
    """Return whether an order applies only between instances on the same node."""
    first_rsc = first.rsc
    then_rsc = then.rsc
    if (
        first_rsc is then_rsc
        or not isinstance(first_rsc, Clone | Bundle)
        or not isinstance(then_rsc, Clone | Bundle)
    ):
        return False
    is_stop_or_demote = then.key.endswith(("_stop_0", "_demote_0"))
    return first_rsc.interleave if is_stop_or_demote else then_rsc.interleave


def instance_pairs(
    work: WorkingSet, first: Action, then: Action, kind: int
) -> Iterator[tuple[Resource, Action, Action] | None]:
    """Yield (instance of *then*, first action, then action) for each pair of matching instances.

    An instance that needs a partner but has none is unassigned from its node, and None is yielded.
    """
    assert first.rsc is not None and then.rsc is not None
    leaving = first.key.endswith(("_stopped_0", "_demoted_0"))
    for instance in instances_of(then.rsc):
        partner = compatible_instance(work, instance, first.rsc, current=leaving)
        if partner is None:
            if (
                not leaving
                and kind & (FIRST_BLOCKS_THEN | FIRST_IMPLIES_THEN)
                and unassign_instance(instance)
            ):
                yield None
            continue
        first_action = _action_of_first(first, partner)
        then_action = _action_of_then(then, instance)
        if first_action is not None and then_action is not None:
            yield instance, first_action, then_action


def unassign_instance(rsc: Resource) -> bool:
    """Unassign *rsc* from its node, and return whether it had one."""
    had_node = False
    for primitive in rsc.primitives():
        had_node |= primitive.assigned is not None
        if primitive.assigned is not None:
            primitive.assigned.assigned_count -= 1
        primitive.assigned = None
        unassign(primitive)
    return had_node


def compatible_instance(
    work: WorkingSet, rsc: Resource, collective: Resource, *, current: bool = False
) -> Resource | None:
    """Return the instance of *collective* that shares a node with *rsc*."""
    node = location_of(rsc, current=current)
    if node is not None:
        return _instance_on(collective, node, current=current)
    for node in rank_nodes(work, rsc.allowed, None):
        instance = _instance_on(collective, node, current=current)
        if instance is not None:
            return instance
    return None


def location_of(rsc: Resource, *, current: bool) -> Node | None:
    """Return the node to which *rsc* is assigned, or with *current*, the node where it is now."""
    if not current:
        return assigned_node(rsc)
    return next((primitive.active[0] for primitive in rsc.primitives() if primitive.active), None)


def _instance_on(collective: Resource, node: Node, *, current: bool) -> Resource | None:
    for instance in instances_of(collective):
        if _is_blocked(instance):
            continue
        if location_of(instance, current=current) is node:
            return instance
    return None


def _is_blocked(rsc: Resource) -> bool:
    current: Resource | None = rsc
    while current is not None:
        if current.blocked:
            return True
        current = current.parent
    return False


def _action_of_first(first: Action, instance: Resource) -> Action | None:
    task = original_task(first)
    task = BASE_TASK.get(task, task)
    replica = replica_of(instance)
    if replica is not None and task != "stop" and replica.child is not None:
        return newest_action(replica.child, task)
    return newest_action(instance, task)


def _action_of_then(then: Action, instance: Resource) -> Action | None:
    replica = replica_of(instance)
    task = then.task
    if (
        replica is not None
        and replica.child is not None
        and BASE_TASK.get(task, task) in ("promote", "demote")
    ):
        return newest_action(replica.child, task)
    return newest_action(instance, task)
