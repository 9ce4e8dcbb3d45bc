"""Keeps track of where a resource may be running during and after a live migration.

Each node reports only its own operations. The source knows where it sent the resource, but the
target has no record of it until it runs an operation itself. The DC therefore combines both
histories, so that an interrupted migration never leaves a guest running unnoticed.
"""

from collections.abc import Iterator
from dataclasses import replace

from pcsx.cib.nodes.remote import CONNECTION
from pcsx.daemon.ports.controller import MulticastOrder
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import CleanupRequested
from pcsx.daemon.state.node_states import PENDING
from pcsx.daemon.state.records import OpRecord
from pcsx.pe.transition import ActionKind, Transition
from pcsx.pe.transitions.run import URGENT


def moving(cluster_state: ClusterState) -> Iterator[tuple[str, str]]:
    """Yield a `(resource, node)` pair for both ends of each running migration.

    The format is that of `pe.run.busy_with`. The pairs include migrations that were
    ordered before the membership or the leader changed, and the stops in `NodeHistory.stops`.
    """
    for id, node in cluster_state.node_table.nodes.items():
        if not node.present:
            continue
        for record in node.history.moves.values():
            if record.status == PENDING:
                for name in (record.migrate_source, record.migrate_target):
                    yield from ((record.resource, name), ("", name))
        for resource in node.history.stops:
            yield resource, cluster_state.name_of(id)


def was_sent_to(cluster_state: ClusterState, target: int, resource: str) -> bool:
    """Return whether the last operation of a node on *resource* migrated it to *target*."""
    for node in cluster_state.node_table.nodes.values():
        record = node.history.moves.get(resource)
        if record is not None and cluster_state.id_of(record.migrate_target) == target:
            return True
    return False


def probe_migration_targets(cluster_state: ClusterState) -> list[MulticastOrder]:
    """Order probes on the targets of migrations whose outcome is unknown.

    Their source nodes cannot report whether the resources arrived: those nodes were lost or
    restarted, or an administrator deleted their history. A target that is absent cannot report it
    either, and the source's stop may have erased the migration by the time that it returns.
    """
    effects: list[MulticastOrder] = []
    nodes = cluster_state.node_table.nodes
    present = {id for id, node in nodes.items() if node.present}
    for node in nodes.values():
        for resource, record in node.history.moves.items():
            if cluster_state.id_of(record.migrate_target) not in present:
                node.remember_migrations(resource)
        deferred: list[OpRecord] = []
        for record in node.sent_away:
            target = cluster_state.id_of(record.migrate_target)
            if target not in present:
                deferred.append(record)
                continue
            nodes[target].history.forget(record.resource)  # so that no plan relies on it any more
            effects.append(MulticastOrder(CleanupRequested(target, record.resource, refresh=True)))
        node.sent_away = tuple(deferred)
    return effects


def with_urgent_completion(transition: Transition) -> Transition:
    """Return *transition* such that a migration that has begun goes on after an abort.

    A change then finds the resource on one node, with the parameters that it was started with.
    Otherwise maintenance would leave it between two nodes, and a new plan might overlook a restart.
    """
    arrivals = [
        action
        for action in transition.actions
        if action.task == "migrate_from" and action.agent != CONNECTION
    ]
    if not arrivals:
        return transition
    steps = {("migrate_from", action.resource, action.node) for action in arrivals}
    steps |= {("stop", action.resource, action.meta_value("migrate_source")) for action in arrivals}
    actions = tuple(
        replace(action, priority=URGENT)
        if (action.task, action.resource, action.node) in steps
        else action
        for action in transition.actions
    )
    return replace(transition, actions=actions)


def with_target_stops_first(transition: Transition, cluster_state: ClusterState) -> Transition:
    """Return *transition* with each migrated resource stopped on its target before its source.

    Once the source has stopped it, its history no longer shows where the resource went. If the
    target's stop then had to be ordered again, the resource would seem to run nowhere. A failed
    migration counts, because it may have moved the resource too.
    """
    stops = {
        (action.resource, action.node): action.id
        for action in transition.actions
        if action.kind is ActionKind.RSC and action.task == "stop"
    }

    target_stops: dict[int, int] = {}
    for (resource, name), source in stops.items():
        node = cluster_state.node_table.nodes.get(cluster_state.id_of(name or ""))
        record = node.history.last_action(resource or "") if node is not None else None
        if record and record.task == "migrate_to" and (resource, record.migrate_target) in stops:
            target_stops[source] = stops[resource, record.migrate_target]
    if not target_stops:
        return transition

    actions = tuple(
        replace(action, inputs=(*action.inputs, target_stops[action.id]))
        if action.id in target_stops
        else action
        for action in transition.actions
    )
    return replace(transition, actions=actions)
