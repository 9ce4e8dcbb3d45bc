"""Implicit orders that follow from the kind of a resource: primitive, group, clone or bundle.

They are stored after the configured orders, resource by resource. `pe/flags.py` explains the kinds
of links (`ORDERED`, `FIRST_IMPLIES_THEN`, `FIRST_BLOCKS_THEN`, ...).
"""

from collections.abc import Iterable

from pcsx.pe.actions.base import new_action
from pcsx.pe.actions.unfencing import concerns_unfencing, unfence_action
from pcsx.pe.constraints.stored import (
    order,
    order_after_action,
    order_before_action,
)
from pcsx.pe.flags import (
    FIRST_BLOCKS_THEN,
    FIRST_FORCES_THEN_IN,
    FIRST_IMPLIES_SAME_NODE_THEN,
    FIRST_IMPLIES_THEN,
    FREES_CAPACITY,
    GUEST_ALLOWED,
    ORDERED,
    PROMOTED_THEN_IMPLIES_FIRST,
    PSEUDO,
    RESTART,
    SAME_NODE_ONLY,
    THEN_CANCELS_FIRST,
    THEN_FORCES_FIRST_IN,
    THEN_IMPLIES_FIRST,
)
from pcsx.pe.model import (
    Action,
    Bundle,
    BundleReplica,
    Clone,
    Node,
    Primitive,
    Resource,
    ResourceGroup,
    Role,
    WorkingSet,
)


def order_internally(work: WorkingSet, rsc: Resource) -> None:
    """Store the orders that follow from the kind of *rsc*."""
    match rsc:
        case Primitive():
            _order_primitive(work, rsc)
        case ResourceGroup():
            _order_group(work, rsc)
        case Clone():
            _order_clone(work, rsc)
        case Bundle():
            _order_bundle(work, rsc)


# --- Primitives -----------------------------------------------------------------------------------


def _order_primitive(work: WorkingSet, rsc: Primitive) -> None:
    if not rsc.managed:
        return
    order(work, rsc, "stop", rsc, "start", ORDERED | FIRST_IMPLIES_THEN | RESTART)
    if rsc.top.promotable or rsc.role == Role.PROMOTED:
        order(work, rsc, "demote", rsc, "stop", PROMOTED_THEN_IMPLIES_FIRST)
        order(work, rsc, "start", rsc, "promote", FIRST_BLOCKS_THEN)
    if f"{rsc.id}_lrm_delete_0" in rsc.actions_by_key:
        order(work, rsc, "lrm_delete", rsc, "monitor", SAME_NODE_ONLY | THEN_CANCELS_FIRST)
    if concerns_unfencing(work, rsc) and not rsc.is_fence_device:
        for node in by_name(rsc.allowed):
            unfence = unfence_action(work, node)
            order_before_action(work, rsc, "stop", unfence, ORDERED | SAME_NODE_ONLY)
            order_after_action(
                work, unfence, rsc, "start", FIRST_IMPLIES_SAME_NODE_THEN | SAME_NODE_ONLY
            )
    if work.options.placement_strategy != "default" and rsc.utilization:
        _order_by_capacity(work, rsc)
    if rsc.launcher is not None:
        _order_with_launcher(work, rsc, rsc.launcher)


def by_name(nodes: Iterable[Node]) -> list[Node]:
    """Return *nodes* sorted by name, with numbers in names compared as numbers."""
    return sorted(nodes, key=lambda node: node.index)


def _order_by_capacity(work: WorkingSet, rsc: Primitive) -> None:
    """Delay starts on a node until resources that leave it have freed their capacity."""
    for node in rsc.active:
        order_before_action(work, rsc, "stop", load_stopped(work, node), FREES_CAPACITY)
    for node in by_name(rsc.allowed):
        freed = load_stopped(work, node)
        order_after_action(work, freed, rsc, "start", FREES_CAPACITY)
        order_after_action(work, freed, rsc, "migrate_to", FREES_CAPACITY)


def load_stopped(work: WorkingSet, node: Node) -> Action:
    """Return the pseudo action that marks when all leaving resources have left *node*."""
    name = f"load_stopped_{node.name}"
    action = work.node_actions.get(name)
    if action is None:
        action = new_action(work, None, name, name, node, required=True)
        action.flags |= PSEUDO
    return action


def _order_with_launcher(work: WorkingSet, rsc: Primitive, launcher: Primitive) -> None:
    if rsc.is_connection:
        order(work, launcher, "monitor", rsc, "stop", ORDERED)
    elif any(other.is_connection for other in launcher.launched):
        return  # it runs on the guest node, so it is ordered by the guest's connection
    order(work, launcher, "start", rsc, "start", FIRST_IMPLIES_THEN | FIRST_BLOCKS_THEN)
    order(work, rsc, "stop", launcher, "stop", THEN_IMPLIES_FIRST)


# --- Groups ---------------------------------------------------------------------------------------


def _order_group(work: WorkingSet, group: ResourceGroup) -> None:
    order(work, group, "stop", group, "stopped", FIRST_BLOCKS_THEN)
    order(work, group, "stopped", group, "start", ORDERED)
    order(work, group, "start", group, "running", FIRST_BLOCKS_THEN)

    promotable = group.top.promotable
    previous: Resource | None = None
    last_active: Resource | None = None
    for member in group.children:
        order_internally(work, member)

        group_to_member = THEN_FORCES_FIRST_IN
        member_to_group = FIRST_FORCES_THEN_IN
        if group.ordered and previous is None:
            group_to_member = THEN_FORCES_FIRST_IN | ORDERED
            member_to_group = FIRST_IMPLIES_THEN

        if promotable:
            order(work, group, "demote", member, "demote", group_to_member)
            order(work, member, "demote", group, "demoted", member_to_group)
            order(
                work,
                member,
                "promote",
                group,
                "promoted",
                FIRST_BLOCKS_THEN | FIRST_IMPLIES_THEN | FIRST_FORCES_THEN_IN,
            )
            order(work, group, "promote", member, "promote", THEN_FORCES_FIRST_IN)

        order(work, group, "stop", member, "stop", group_to_member)
        order(work, member, "stop", group, "stopped", member_to_group)
        order(work, group, "start", member, "start", THEN_FORCES_FIRST_IN)
        order(
            work,
            member,
            "start",
            group,
            "running",
            FIRST_BLOCKS_THEN | FIRST_IMPLIES_THEN | FIRST_FORCES_THEN_IN,
        )

        if not group.ordered:
            order(
                work,
                group,
                "start",
                member,
                "start",
                FIRST_IMPLIES_THEN | FIRST_BLOCKS_THEN | THEN_FORCES_FIRST_IN,
            )
            if promotable:
                order(
                    work,
                    group,
                    "promote",
                    member,
                    "promote",
                    FIRST_IMPLIES_THEN | FIRST_BLOCKS_THEN | THEN_FORCES_FIRST_IN,
                )
        elif previous is not None:
            _order_neighbours(work, previous, member, last_active, promotable=promotable)

        if member.active:
            last_active = member
        previous = member


def _order_neighbours(
    work: WorkingSet,
    previous: Resource,
    member: Resource,
    last_active: Resource | None,
    *,
    promotable: bool,
) -> None:
    order(work, previous, "start", member, "start", FIRST_IMPLIES_THEN | FIRST_BLOCKS_THEN)
    order(work, member, "stop", previous, "stop", ORDERED | RESTART)
    # The member is active although the one before it is not. It must stop before that one can
    # start.
    if member.active and not previous.active:
        order(work, member, "stop", previous, "start", THEN_IMPLIES_FIRST | FIRST_BLOCKS_THEN)
        if last_active is not None:
            order(work, member, "stop", last_active, "stop", ORDERED)
    if promotable:
        order(work, previous, "promote", member, "promote", FIRST_IMPLIES_THEN | FIRST_BLOCKS_THEN)
        order(work, member, "demote", previous, "demote", ORDERED)


# --- Clones ---------------------------------------------------------------------------------------


def _order_clone(work: WorkingSet, clone: Clone) -> None:
    order(work, clone, "stopped", clone, "start", ORDERED)
    order(work, clone, "start", clone, "running", FIRST_BLOCKS_THEN)
    order(work, clone, "stop", clone, "stopped", FIRST_BLOCKS_THEN)
    if clone.promotable:
        order(work, clone, "demoted", clone, "stop", ORDERED)
        order(work, clone, "running", clone, "promote", FIRST_BLOCKS_THEN)

    if clone.ordered:
        clone.children.sort(key=lambda child: child.instance or 0)
    for position, instance in enumerate(clone.children):
        order_internally(work, instance)
        order(work, clone, "start", instance, "start", FIRST_BLOCKS_THEN | THEN_FORCES_FIRST_IN)
        order(work, instance, "start", clone, "running", FIRST_FORCES_THEN_IN)
        order(work, clone, "stop", instance, "stop", THEN_FORCES_FIRST_IN)
        order(work, instance, "stop", clone, "stopped", FIRST_FORCES_THEN_IN)
        if clone.ordered:
            for later in clone.children[position + 1 :]:
                order(work, instance, "start", later, "start", ORDERED)
                order(work, later, "stop", instance, "stop", ORDERED)

    if clone.promotable:
        _order_restart_of_promoted(work, clone)
        previous: Resource | None = None
        for instance in clone.children:
            order(work, instance, "demote", instance, "promote", ORDERED)
            order(work, clone, "promote", instance, "promote", ORDERED)
            order(work, instance, "promote", clone, "promoted", ORDERED)
            order(work, clone, "demote", instance, "demote", THEN_FORCES_FIRST_IN)
            order(work, instance, "demote", clone, "demoted", FIRST_FORCES_THEN_IN)
            if clone.ordered and previous is not None:
                order(work, previous, "promote", instance, "promote", ORDERED)
                order(work, instance, "demote", previous, "demote", ORDERED)
            previous = instance


def _order_restart_of_promoted(work: WorkingSet, rsc: Resource) -> None:
    for first, then in (
        ("stopped", "start"),
        ("stopped", "promote"),
        ("demoted", "stop"),
        ("demoted", "start"),
        ("demoted", "promote"),
        ("running", "promote"),
        ("demote", "demoted"),
    ):
        order(work, rsc, first, rsc, then, ORDERED)


# --- Bundles --------------------------------------------------------------------------------------


def _order_bundle(work: WorkingSet, bundle: Bundle) -> None:
    for replica in bundle.replicas:
        _order_replica(work, bundle, replica)
    inner = bundle.inner
    if inner is None:
        return
    order(work, bundle, "start", inner, "start", THEN_FORCES_FIRST_IN)
    order(work, inner, "running", bundle, "running", FIRST_FORCES_THEN_IN)
    order(work, bundle, "stop", inner, "stop", THEN_FORCES_FIRST_IN)
    order(work, inner, "stopped", bundle, "stopped", FIRST_FORCES_THEN_IN)
    order_internally(work, inner)
    if inner.promotable:
        _order_restart_of_promoted(work, bundle)
        order(work, bundle, "demote", inner, "demote", THEN_FORCES_FIRST_IN)
        order(work, inner, "demoted", bundle, "demoted", FIRST_FORCES_THEN_IN)
        order(work, bundle, "promote", inner, "promote", THEN_FORCES_FIRST_IN)
        order(work, inner, "promoted", bundle, "promoted", FIRST_FORCES_THEN_IN)


def _order_replica(work: WorkingSet, bundle: Bundle, replica: BundleReplica) -> None:
    container = replica.container
    order_internally(work, container)
    order(work, bundle, "start", container, "start", FIRST_BLOCKS_THEN | THEN_FORCES_FIRST_IN)
    if replica.child is not None:
        order(work, bundle, "stop", replica.child, "stop", THEN_FORCES_FIRST_IN)
    order(work, bundle, "stop", container, "stop", THEN_FORCES_FIRST_IN)
    order(work, container, "start", bundle, "running", FIRST_FORCES_THEN_IN)
    order(work, container, "stop", bundle, "stopped", FIRST_FORCES_THEN_IN)
    if replica.ip is not None:
        order_internally(work, replica.ip)
        order(work, replica.ip, "start", container, "start", FIRST_BLOCKS_THEN | GUEST_ALLOWED)
        order(work, container, "stop", replica.ip, "stop", THEN_IMPLIES_FIRST | GUEST_ALLOWED)
    if replica.connection is not None:
        order_internally(work, replica.connection)
