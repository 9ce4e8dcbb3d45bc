"""Probes: a one-time monitor of each resource on each node, to find it before anything starts."""

from pcsx.cib.nodes.remote import containers_of
from pcsx.pe.actions import fencing
from pcsx.pe.actions.base import actions_on_node, key_of
from pcsx.pe.actions.connection import ConnectionState, connection_state
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.actions.unfencing import order_after_unfencing
from pcsx.pe.constraints.dependencies import dependency_relations, transitive_dependencies
from pcsx.pe.constraints.stored import order, order_after_action, order_before_action
from pcsx.pe.flags import (
    FIRST_BLOCKS_THEN,
    OPTIONAL,
    ORDERED,
    PROBE_BLOCKS_THEN,
    RUNNABLE,
    SAME_NODE_ONLY,
)
from pcsx.pe.model import (
    Bundle,
    Clone,
    Node,
    Primitive,
    Resource,
    ResourceDiscovery,
    ResourceKind,
    Role,
    WorkingSet,
)
from pcsx.pe.probing.secret_probes import would_disclose_secret
from pcsx.values import parse_bool


def create_probes(work: WorkingSet) -> None:
    """Create the missing probes on each node. Fence remote nodes that cannot be probed."""
    if work.options.startup_probes:
        _probe_nodes(work)
    for rsc, node in work.unprobed:
        _probe_leftover(work, rsc, node)


def _probe_nodes(work: WorkingSet) -> None:
    remote_capable = [rsc for rsc in work.resources if not _needs_cluster_node(rsc)]
    needed_by_node = _needed_to_connect(work)
    for node in work.nodes:
        if not node.online:
            if (
                node.is_remote
                and node.connection is not None
                and connection_state(node) == ConnectionState.FAILED
            ):
                fencing.request(work, node, "the connection is unrecoverable")
        elif not node.unclean and not is_exempt(work, node):
            needed = needed_by_node.get(node, ())
            to_probe = remote_capable if node.is_pcmk_remote else work.resources
            for rsc in to_probe:
                if rsc not in needed:
                    _probe(work, rsc, node)


def _needed_to_connect(work: WorkingSet) -> dict[Node, set[Resource]]:
    """Return, by disconnected remote node, the top-level resources that its connection needs.

    Their starts would wait for their probes on the node, which wait for the connection. They are
    probed there in a later transition. In Pacemaker's CIBs this loop stays, as it does there.
    """
    connections = {
        node: node.connection
        for node in work.nodes
        if node.is_remote and node.connection is not None and not node.connection.active
    }
    if not connections:
        return {}
    written_by_pcsx = nodes_written_by_pcsx(work)
    before = dependency_relations(work)[0]
    return {
        node: {rsc.topmost for rsc in transitive_dependencies(connection, before)}
        for node, connection in connections.items()
        if node.name in written_by_pcsx
    }


def nodes_written_by_pcsx(work: WorkingSet) -> set[str | None]:
    """Return the names of the nodes whose state comes from pcsx, and not from Pacemaker."""
    return {
        state.uname
        for state in work.cib.states
        if dict(state.extra).get("crm-debug-origin") == "pcsx"
    }


def _probe_leftover(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    """Probe a resource left by an earlier daemon run, even if it is removed or discovery is off."""
    if not node.online or node.unclean:
        return
    instances = [rsc] if rsc.globally_unique else work.by_base_id.get(rsc.base_id, ())
    if not any(
        actions_on_node(instance, key_of(instance, "monitor"), node)
        for instance in (rsc, *instances)
    ):
        _add_probe(work, rsc, node)


def _needs_cluster_node(rsc: Resource) -> bool:
    """Return whether *rsc* runs on cluster nodes only."""
    return rsc.is_fence_device or rsc.is_connection


def is_exempt(work: WorkingSet, node: Node) -> bool:
    """Return whether *node* is a removed replica, or a remote node that is excluded from probes.

    Pacemaker exempts a removed guest too. After a cleanup, a service that is still running in that
    guest would start a second time.
    """
    if node.connection is not None and node.connection.removed and node.connection.launcher:
        is_replica = node.connection.launcher.id in containers_of(node.name)
        if is_replica or node.name not in nodes_written_by_pcsx(work):
            return True
    if not node.is_pcmk_remote or (node.is_remote and not work.options.fencing_enabled):
        return False
    discovery = node.attrs.get("resource-discovery-enabled")
    return discovery is not None and parse_bool(discovery) is not True


def _probe(work: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Create the probes that *rsc* needs on *node*. Return whether there are any."""
    match rsc:
        case Primitive():
            return _probe_primitive(work, rsc, node)
        case Clone():
            return _probe_clone(work, rsc, node)
        case Bundle():
            return _probe_bundle(work, rsc, node)
        case _:
            return _probe_all(work, rsc.children, node)


def _probe_all(work: WorkingSet, resources: list[Resource], node: Node) -> bool:
    created = False
    for rsc in resources:
        created |= _probe(work, rsc, node)
    return created


def _probe_primitive(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    if node in rsc.known or rsc.removed or not may_be_active(rsc, node):
        return False
    return not is_probe_withheld(work, rsc, node) and _add_probe(work, rsc, node)


def is_probe_withheld(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether *node*, which has no history of *rsc*, must not be given its secrets."""
    if node in rsc.known or not would_disclose_secret(work, rsc, node):
        return False
    return bool(nodes_written_by_pcsx(work))


def _add_probe(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    if node.is_guest and not _can_probe_guest(work, rsc, node):
        return False
    probe = ensure_action(work, rsc, "monitor", node, required=True)
    probe.flags &= ~OPTIONAL
    order_after_unfencing(work, rsc, node, probe, ORDERED)
    if node not in rsc.active:
        probe.meta["op_target_rc"] = "7"  # expect "not running"
    elif rsc.role == Role.PROMOTED:
        probe.meta["op_target_rc"] = "8"  # expect "promoted"

    # If the probe cannot run, it blocks the start of a resource that is not active yet.
    top: Resource = rsc.top if rsc.top.kind == ResourceKind.CLONE else rsc
    kind = ORDERED if probe.flags & RUNNABLE or top.active else ORDERED | FIRST_BLOCKS_THEN
    order_after_action(work, probe, top, "start", kind)
    if top is rsc and key_of(rsc, "reload-agent") in rsc.actions_by_key:
        order_after_action(work, probe, rsc, "reload-agent", ORDERED)
    return True


def may_be_active(rsc: Primitive, node: Node) -> bool:
    """Return whether *rsc* could be active on *node*, by its kind and its constraints."""
    if node.is_pcmk_remote:
        if _needs_cluster_node(rsc):
            return False
        if node.is_guest and _hosts_guest(rsc):
            return False
    if rsc.launcher is not None and not rsc.is_connection:
        return False
    default = ResourceDiscovery.NEVER if node.is_bundle else ResourceDiscovery.ALWAYS
    discovery = rsc.discovery.get(node, default)
    if rsc.exclusive_discovery or rsc.top.exclusive_discovery:
        return node in rsc.allowed and discovery == ResourceDiscovery.EXCLUSIVE
    return discovery != ResourceDiscovery.NEVER


def _hosts_guest(rsc: Primitive) -> bool:
    return any(launched.is_connection for launched in rsc.launched)


def _can_probe_guest(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether the guest *node* can be probed. If not, starts wait for its container."""
    assert node.connection is not None and node.connection.launcher is not None
    guest = node.connection.launcher
    if guest.role == Role.STOPPED:
        if guest.assigned is not None and guest.assigned not in guest.known:
            order(work, guest, "monitor", rsc.top, "start", ORDERED)
        return False
    is_moving = guest.role > Role.STOPPED and (
        guest.assigned is not None and guest.assigned not in guest.active
    )
    if (
        node.to_be_reset
        or node.unclean
        or guest.failed
        or guest.next_role == Role.STOPPED
        or is_moving
    ):
        order(work, guest, "stop", rsc.top, "start", ORDERED)
        return False
    return True


def _probe_clone(work: WorkingSet, clone: Clone, node: Node) -> bool:
    chooser = clone.scratch
    if not isinstance(chooser, _InstanceChooser):  # the first node
        clone.children.sort(key=lambda child: child.instance or 0)
        chooser = clone.scratch = _InstanceChooser(clone.children)
    if clone.exclusive_discovery and (
        node not in clone.allowed or clone.discovery.get(node) != ResourceDiscovery.EXCLUSIVE
    ):
        clone.allowed.pop(node, None)
        return False
    if clone.globally_unique:
        return _probe_all(work, clone.children, node)
    instance = chooser.on(node)
    return instance is not None and _probe(work, instance, node)


class _InstanceChooser:
    """Chooses, for each node, the instance of an anonymous clone whose probe stands for all."""

    __slots__ = ("_assigned", "_fallback", "_known")

    def __init__(self, instances: list[Resource]) -> None:
        self._known: dict[Node, Resource] = {}
        self._assigned: dict[Node | None, Resource] = {}
        self._fallback = instances[0] if instances else None
        for instance in reversed(instances):  # so that the first instance on a node wins
            self._known.update(dict.fromkeys(instance.known, instance))
            self._assigned[assigned_node(instance)] = instance

    def on(self, node: Node) -> Resource | None:
        """Return the instance to probe on *node*."""
        return self._known.get(node) or self._assigned.get(node) or self._fallback


def assigned_node(rsc: Resource) -> Node | None:
    """Return the node that *rsc* is assigned to; for a group, that of its first assigned member."""
    if not rsc.children:
        return rsc.assigned
    return next((node for child in rsc.children if (node := assigned_node(child))), None)


def _probe_bundle(work: WorkingSet, bundle: Bundle, node: Node) -> bool:
    created = False
    for replica in bundle.replicas:
        if replica.ip is not None:
            created |= _probe(work, replica.ip, node)
        if replica.child is not None and node is replica.node:
            created |= _probe(work, replica.child, node)

        if _probe(work, replica.container, node):
            created = True
            if bundle.replicas_per_host == 1:
                for other in bundle.replicas:
                    if other is not replica:
                        order(
                            work,
                            replica.container,
                            "monitor",
                            other.container,
                            "start",
                            ORDERED | SAME_NODE_ONLY,
                        )

        connection = replica.connection
        if connection is not None and _probe(work, connection, node):
            created = True
            for probe in actions_on_node(connection, key_of(connection, "monitor"), node):
                order_before_action(work, replica.container, "start", probe, PROBE_BLOCKS_THEN)

    return created
