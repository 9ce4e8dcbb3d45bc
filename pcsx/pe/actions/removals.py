"""Stop removed resources in the order that they had, and before new resources are probed.

The input is a `Removal` for each recent change (`cib/resources/removals.py`). Pacemaker has none,
so its CIBs are not affected. While a removed resource may still be running:

- Resources stop in the earlier order. One that needed the removed resource stops first, although it
  remains in the configuration, and starts again afterwards.
- The resources that the change added are neither probed nor started. Under a new name, a probe
  would find the service that is about to be stopped, and a start would run it twice.

A later transition does what had to wait. If a change only drops an order, for example by taking a
resource out of its group, that order still holds for the stops that the change causes.
"""

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from pcsx.cib.resources.removals import Removal
from pcsx.cib.resources.stop_order import reachable
from pcsx.pe.actions.probes import nodes_written_by_pcsx
from pcsx.pe.constraints.dependencies import dependency_relations, transitive_dependencies
from pcsx.pe.constraints.former_orders import FormerOrders, ResourceStates
from pcsx.pe.explain.notes import note
from pcsx.pe.flags import OPTIONAL
from pcsx.pe.model import Action, Primitive, Resource, ResourceDiscovery, Role, WorkingSet
from pcsx.pe.reasons import Why

REMOVAL_STUCK: Final = (
    "a resource that is no longer configured must stop first, but it or one that needs it is "
    "unmanaged or has failed to stop"
)
"""The reason in `Transition.blocked` for a resource that waits until an administrator acts."""

type Waiting = dict[Primitive, str]
"""The instances that must not be probed or started yet, each with the id that it waits for."""


def apply_removals(work: WorkingSet) -> Waiting:
    """Add the earlier stop orders to *work*, and return the new resources that must wait."""
    _keep_needed_connections(work)
    removals = work.cib.removals
    if not removals or not work.options.stop_removed_resources:
        return {}
    state = ResourceStates(work)
    # A resource that was removed twice has the orders of the last time.
    newest = {id: removal for removal in removals for id in removal.removed}
    waiting: dict[str, str] = {}
    for removal in removals:
        stopping = [id for id in removal.removed if newest[id] is removal and state.is_leftover(id)]
        _stop_dependents(work, state, removal, stopping)
        FormerOrders(work, state, removal.orders).order_stops()
        # If a waiting resource was renamed again, the next name waits in its place.
        awaited = [*stopping, *(waiting[id] for id in removal.removed if id in waiting)]
        if awaited:
            waiting |= dict.fromkeys(removal.added, awaited[0])
        waiting |= _possible_replacements(work, state, stopping)
    return _withhold_probes(work, state, waiting)


def order_restarts(work: WorkingSet) -> None:
    """Add the earlier orders that depend on which resources stop in this transition."""
    if work.cib.removals and work.options.stop_removed_resources:
        state = ResourceStates(work)
        for removal in work.cib.removals:
            FormerOrders(work, state, removal.orders).order_restarts()


def postpone_starts(waiting: Collection[Primitive]) -> None:
    """Keep the starts of the *waiting* resources from restarting others, until their turn comes."""
    for rsc in waiting:
        for action in rsc.actions:
            if _is_activating(action):
                action.flags |= OPTIONAL


def postponed_actions(waiting: Collection[Primitive]) -> set[Action]:
    """Return the starts of the *waiting* resources, and the actions that must follow them."""
    pending = [action for rsc in waiting for action in rsc.actions if _is_activating(action)]
    postponed = set(pending)
    while pending:
        followers = {link.then for link in pending.pop().after if link.kind} - postponed
        # A stop may be what the waiting resource waits for.
        new = [action for action in followers if action.task != "stop"]
        pending += new
        postponed.update(new)
    return postponed


def stuck_resources(work: WorkingSet, waiting: Waiting) -> tuple[tuple[str, str], ...]:
    """Return the entries for `Transition.blocked`: those *waiting* for a stop that cannot run."""
    if not waiting:
        return ()
    state = ResourceStates(work)
    ids = (
        rsc.base_id
        for rsc, awaited in waiting.items()
        if rsc.managed and not all(other.managed for other in state.running(awaited))
    )
    return tuple((id, REMOVAL_STUCK) for id in dict.fromkeys(ids))


def _keep_needed_connections(work: WorkingSet) -> None:
    """Keep a removed remote or guest node connected while a resource there cannot be stopped.

    Otherwise the cluster would lose sight of that resource, and start it a second time.
    """
    for node in work.nodes:
        connection = node.connection
        if connection is None or not (connection.removed and node.online) or node.unclean:
            continue
        is_drainable = all(rsc.managed for rsc in node.running)
        if is_drainable or node.name not in nodes_written_by_pcsx(work):
            continue
        # Unless a deleted machine is blocked too, its history is deleted, and it is never stopped.
        for rsc in (connection, connection.launcher):
            if rsc is not None and rsc.removed:
                rsc.managed = False
                rsc.blocked = True


def _stop_dependents(
    work: WorkingSet, state: ResourceStates, removal: Removal, stopping: Sequence[str]
) -> None:
    """Stop or demote the resources that need one in *stopping*, directly or in a chain."""
    needs = removal.needs
    unstoppable = (id for id, _ in needs if any(not rsc.managed for rsc in state.running(id)))

    # Block what an unmanaged resource needs. Otherwise a file system would be unmounted under an
    # application that cannot be stopped.
    for id in reachable(unstoppable, needs).intersection(stopping):
        for rsc in state.running(id):
            rsc.managed = False
            rsc.blocked = True

    # Nothing is interrupted for a stop that cannot follow.
    causes = [id for id in stopping if all(rsc.managed for rsc in state.running(id))]
    needed_by = ((dependency, dependent) for dependent, dependency in needs)
    affected = {*causes, *reachable(causes, needed_by)}
    for entry in removal.orders:
        if not entry.is_mandatory or entry.dependency not in affected:
            continue
        for rsc in state.instances(entry.dependent):
            role = Role.UNPROMOTED if entry.task == "demote" and rsc.promotable else Role.STOPPED
            if not rsc.removed and rsc.next_role != Role.STOPPED:
                rsc.next_role = role
                note(work, Why.AWAITS_REMOVAL, rsc, None, causes[0])


def _possible_replacements(
    work: WorkingSet, state: ResourceStates, stopping: Sequence[str]
) -> dict[str, str]:
    """Return the resources that were never probed and have the agent of one in *stopping*.

    A script that deletes a resource and then creates it under another name makes two changes.
    """
    agents = {rsc.agent: id for id in stopping for rsc in state.running(id)}
    if not agents:
        return {}

    # The stop would wait for these resources, and they for the stop.
    carriers = _carriers(work, (rsc for id in stopping for rsc in state.running(id)))
    return {
        rsc.base_id: agents[rsc.agent]
        for top in work.resources
        for rsc in top.primitives()
        if rsc.agent in agents
        and not (rsc.removed or rsc.is_connection or rsc.topmost in carriers)
        and not any(instance.known or instance.active for instance in state.instances(rsc.base_id))
    }


def _carriers(work: WorkingSet, services: Iterable[Primitive]) -> set[Resource]:
    """Return the top-level resources without which the nodes of *services* cannot be reached."""
    connections = [node.connection for rsc in services for node in rsc.active if node.connection]
    if not connections:
        return set()

    before = dependency_relations(work)[0]
    needed = [*connections, *(rsc.launcher for rsc in connections if rsc.launcher is not None)]
    indirect = [other for rsc in needed for other in transitive_dependencies(rsc, before)]
    return {rsc.topmost for rsc in (*needed, *indirect)}


def _withhold_probes(work: WorkingSet, state: ResourceStates, waiting: dict[str, str]) -> Waiting:
    """Turn off the probes of the *waiting* resources, and return their stopped instances."""
    instances = {
        rsc: awaited
        for id, awaited in waiting.items()
        for rsc in state.instances(id)
        if not (rsc.removed or state.may_run(rsc))
    }
    for rsc, awaited in instances.items():
        rsc.discovery = dict.fromkeys(work.nodes, ResourceDiscovery.NEVER)
        note(work, Why.AWAITS_REMOVAL, rsc, None, awaited)
    return instances


def _is_activating(action: Action) -> bool:
    return action.task in ("start", "promote", "monitor")
