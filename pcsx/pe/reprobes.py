"""Probe resources again after maintenance, because somebody may have moved them manually.

The DC lists the *scopes* (the cluster, nodes or resources) whose maintenance has ended. Their
resources are probed on all nodes. Until all results are in, no other action runs for them or for
the resources that they can influence.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from pcsx.cib.evaluate import truth_of
from pcsx.pe import reprobe_scopes as scopes
from pcsx.pe.actions.base import key_of, new_action
from pcsx.pe.actions.probes import is_exempt, may_be_active
from pcsx.pe.describe import StepDescriber
from pcsx.pe.model import Node, Primitive, Requires, WorkingSet
from pcsx.pe.transition import GraphAction, Transition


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
    lacks_fencing = work.options.fencing_enabled and not work.fencing_available
    held: set[str] = set()
    for rsc in _services(work):
        nodes = [node.name for node in rsc.active if _is_in_maintenance(node)]
        held.update(scopes.held_scope(history_name(rsc), node) for node in nodes)
        # While the probes after a failed migration are repeated, the resource is not blocked.
        migration = work.failed_migrations.get(rsc)
        is_probed_again = migration is not None and migration.is_probed_again
        if rsc.blocked or is_probed_again or (lacks_fencing and rsc.known):
            held.add(scopes.held_scope(history_name(rsc)))
    return frozenset(held)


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
                rsc = next((other for other in siblings if _may_probe_inactive(other, node)), None)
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


def as_busy(targets: Sequence[ProbeTarget]) -> list[tuple[str, str]]:
    """Return *targets* as busy operations, so that related actions wait for the probes.

    The entries without a resource delay fencing too: the failure that calls for it may only be a
    manual stop.
    """
    return [(name, node.name) for rsc, node in targets for name in (rsc.id, "")]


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


def _may_probe_inactive(rsc: Primitive, node: Node) -> bool:
    if rsc.requires == Requires.UNFENCING and node not in rsc.known:
        return False  # its first probe on the node follows the unfencing
    return may_be_active(rsc, node)


def _can_probe(node: Node) -> bool:
    """Return whether *node* can run a probe now. A stuck probe would block related actions."""
    if not node.online or node.unclean or node.pending or node.is_lost:
        return False
    connection = node.connection
    if connection is None:
        return True
    return len(connection.active) == 1 and _can_probe(connection.active[0])
