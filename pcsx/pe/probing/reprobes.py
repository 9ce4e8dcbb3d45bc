"""Probe resources again after maintenance, because somebody may have moved them manually.

The DC lists the *scopes* (the cluster, nodes or resources) whose maintenance has ended. Their
resources are probed on all nodes. Until all results are in, no other action runs for them or for
the resources that they can influence.

The same applies before a service that was down after failures starts again, whether by a retry, a
cleanup, a new parameter or `failure-timeout`. Whoever repairs a service often starts it to test it.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from pcsx.cib.evaluate import truth_of
from pcsx.cib.resources.stop_order import reachable
from pcsx.cib.state.start_failures import MANUAL_ACTION
from pcsx.pe.actions.base import key_of, new_action
from pcsx.pe.actions.probes import is_exempt, is_probe_withheld, may_be_active
from pcsx.pe.assign.leases import lacks_fencing
from pcsx.pe.constraints.dependencies import dependency_relations
from pcsx.pe.model import Node, Primitive, Requires, WorkingSet
from pcsx.pe.probing import reprobe_scopes as scopes
from pcsx.pe.read.attempts import latest_time_s
from pcsx.pe.transition import GraphAction, Transition
from pcsx.pe.transitions.describe import StepDescriber


class ProbeTarget(NamedTuple):
    """A resource to probe on a node."""

    rsc: Primitive
    node: Node


def unmanaged_scopes(work: WorkingSet) -> frozenset[str]:
    """Return the scopes that are unmanaged in the scheduled *work*."""
    names = {rsc.base_id for rsc in _primitives(work) if _is_configured_unmanaged(rsc)}
    names.update(scopes.node_scope(node.name) for node in work.nodes if _is_in_maintenance(node))
    if work.options.maintenance_mode:
        names.add(scopes.CLUSTER)
    return held_scopes(work) | names


def held_scopes(work: WorkingSet) -> frozenset[str]:
    """Return the scopes of the resources that are unmanaged because of their state.

    That can end without a configuration change, when the node in maintenance is fenced or a failure
    is cleaned up. Without a probe, a service that was moved manually would then be started twice.
    """
    held = set(map(scopes.down_scope, down_resources(work)))
    for rsc in _services(work):
        nodes = [node.name for node in rsc.active if _is_in_maintenance(node)]
        held.update(scopes.held_scope(history_name(rsc), node) for node in nodes)
        # While the probes after a failed migration are repeated, the resource is not blocked.
        migration = work.failed_migrations.get(rsc)
        is_probed_again = migration is not None and migration.is_probed_again
        if rsc.blocked or is_probed_again or (rsc.known and lacks_fencing(work, rsc)):
            held.add(scopes.held_scope(history_name(rsc)))
    return frozenset(held)


def down_resources(work: WorkingSet) -> set[str]:
    """Return the services that have failed and get no node, or that an administrator is testing."""
    failed = {name.rpartition("#")[0] for name in _attribute_suffixes(work, "fail-count-")}
    instances = [rsc for rsc in _services(work) if history_name(rsc) in failed] if failed else []
    placed = {history_name(rsc) for rsc in instances if rsc.assigned is not None}
    unplaced = {*map(history_name, instances)} - placed
    return unplaced | {*map(history_name, manually_run(work))}


def manually_run(work: WorkingSet) -> Iterator[Primitive]:
    """Yield the stopped services whose agent an administrator is running now."""
    if not (ids := _attribute_suffixes(work, MANUAL_ACTION)):
        return
    for rsc in _services(work):
        if rsc.base_id in ids and not rsc.active:
            until_s = latest_time_s(work, MANUAL_ACTION, rsc)
            if until_s > work.now_s:
                work.recheck_by(until_s, rsc)
                yield rsc


def _attribute_suffixes(work: WorkingSet, prefix: str) -> set[str]:
    names = (name for node in work.nodes for name in node.attrs)
    return {name.removeprefix(prefix) for name in names if name.startswith(prefix)}


def _stopped_relatives(work: WorkingSet, names: set[str]) -> set[str]:
    """Return the stopped services that were down with *names*, and may have been tested too."""
    before, _ = dependency_relations(work)
    links = [
        (needed.base_id, id)
        for id, primaries in before.items()
        for primary in primaries
        for needed in primary.primitives()
    ]
    ids = {name.partition(":")[0] for name in names}
    related = reachable(ids, links) | reachable(ids, ((then, first) for first, then in links))
    return related - {rsc.base_id for rsc in _services(work) if rsc.active}


def held_scopes_among(work: WorkingSet, held: Iterable[str]) -> frozenset[str]:
    """Return those of the scopes *held* that belong to resources of *work*."""
    names = {history_name(rsc) for rsc in _services(work)}
    return frozenset(scope for scope in held if scopes.resource_of(scope) in names)


def probe_targets(work: WorkingSet) -> Iterator[ProbeTarget]:
    """Yield each managed service with each node that can probe it. Locations must be applied.

    An anonymous clone is probed once on each node.
    """
    instances: dict[str, list[Primitive]] = {}
    for primitive in _services(work):
        instances.setdefault(history_name(primitive), []).append(primitive)
    for node in filter(_can_probe, work.nodes):
        for siblings in instances.values():
            rsc = next((instance for instance in siblings if node in instance.active), None)
            if rsc is None and not is_exempt(work, node):
                candidates = (other for other in siblings if _may_probe_inactive(work, other, node))
                rsc = next(candidates, None)
            # An instance on a node in maintenance stays unmanaged only while it counts as active
            # there. If a probe found it stopped, it would be started elsewhere during the repair.
            if rsc is not None and not _is_left_alone(work, rsc, node):
                yield ProbeTarget(rsc, node)


def due_reprobes(work: WorkingSet) -> list[ProbeTarget]:
    """Return the probes that the DC has requested and that have no result yet."""
    attributes = work.cib.attributes
    due = set(attributes.get(scopes.DUE, "").split())
    if not due:
        return []

    done = set(attributes.get(scopes.DONE, "").split())
    # During the maintenance of a node, any service may have been moved to it or away from it.
    is_everything = not all(map(scopes.is_resource_scope, due))
    resources = set(map(scopes.resource_of, due))
    if down := {scopes.resource_of(scope) for scope in due if scopes.is_down_scope(scope)}:
        resources |= _stopped_relatives(work, down)

    return [
        ProbeTarget(rsc, node)
        for rsc, node in probe_targets(work)
        if (is_everything or not resources.isdisjoint((rsc.id, rsc.base_id, rsc.topmost.id)))
        and scopes.node_scope(node.name) not in done
        and f"{node.name}/{history_name(rsc)}" not in done
        # An ordinary probe would replace the one that follows a failed migration, and its failure
        # would get a healthy guest stopped.
        and not ((migration := work.failed_migrations.get(rsc)) and migration.is_in_doubt_on(node))
    ]


def as_busy(work: WorkingSet, targets: Sequence[ProbeTarget]) -> list[tuple[str, str]]:
    """Return *targets* as busy operations, so that related actions wait for the probes.

    The entries without a resource delay fencing too: the failure that calls for it may only be a
    manual stop. The probes before a retry do not, or one that hangs would delay every failover.
    """
    busy = [(rsc.id, node.name) for rsc, node in targets]
    due = work.cib.attributes.get(scopes.DUE, "").split()
    is_only_before_retries = all(map(scopes.is_down_scope, due))
    if not is_only_before_retries:
        busy += [("", node.name) for _, node in targets]
    return busy + [(rsc.id, rsc.assigned.name) for rsc in manually_run(work) if rsc.assigned]


def with_reprobes(
    work: WorkingSet, transition: Transition, targets: Sequence[ProbeTarget]
) -> Transition:
    """Return *transition* with the probes of *targets* added, without dependencies."""
    if not targets:
        return transition
    probes = probe_actions(work, targets, scopes.REPROBE, first_id=len(transition.actions) + 1)
    return replace(transition, actions=(*transition.actions, *probes))


def probe_actions(
    work: WorkingSet, targets: Sequence[ProbeTarget], purpose: str, *, first_id: int
) -> Iterator[GraphAction]:
    """Yield a probe with *purpose* for each of *targets*, numbered from *first_id*."""
    describer = StepDescriber(work)
    for id, (rsc, node) in enumerate(targets, first_id):
        action = new_action(work, rsc, key_of(rsc, "monitor"), "monitor", node, required=True)
        action.meta[scopes.PURPOSE] = purpose
        # Like an initial probe, expect "not running", so that finding it active is not a failure.
        action.meta["op_target_rc"] = "7"
        probe = describer.step(action, id, ())
        if node.connection is not None:  # a planned move of the connection has not happened yet
            probe = replace(probe, router=node.connection.active[0].name)
        yield probe


def history_name(rsc: Primitive) -> str:
    """Return the name under which nodes know *rsc*."""
    return rsc.id if rsc.globally_unique else rsc.base_id


def _primitives(work: WorkingSet) -> Iterator[Primitive]:
    return (rsc for top in work.resources for rsc in top.primitives() if not rsc.removed)


def _services(work: WorkingSet) -> Iterator[Primitive]:
    return (rsc for rsc in _primitives(work) if not (rsc.is_fence_device or rsc.is_connection))


def _is_in_maintenance(node: Node) -> bool:
    """Return whether an administrator has put *node* into maintenance."""
    if not node.in_maintenance or node.is_bundle:
        return False
    # A lost node is also marked as in maintenance while its resources wait for their takeover. If
    # that counted, every failover without fencing would wait for probes.
    return not node.is_lost or truth_of(node.permanent.get("maintenance"))


def _is_configured_unmanaged(rsc: Primitive) -> bool:
    """Return whether meta attributes make *rsc* unmanaged. `managed` is also false if it is
    blocked.
    """
    is_managed = truth_of(rsc.meta.get("is-managed"), default=True)
    return not is_managed or truth_of(rsc.meta.get("maintenance"))


def _is_left_alone(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    if work.options.maintenance_mode or _is_configured_unmanaged(rsc):
        return True
    return node.in_maintenance and node in rsc.active


def _may_probe_inactive(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    if rsc.requires == Requires.UNFENCING and node not in rsc.known:
        return False  # its first probe on the node follows the unfencing
    return may_be_active(rsc, node) and not is_probe_withheld(work, rsc, node)


def _can_probe(node: Node) -> bool:
    """Return whether *node* can run a probe now. A stuck probe would block related actions."""
    if not node.online or node.unclean or node.pending or node.is_lost:
        return False
    connection = node.connection
    if connection is None:
        return True
    return len(connection.active) == 1 and _can_probe(connection.active[0])
