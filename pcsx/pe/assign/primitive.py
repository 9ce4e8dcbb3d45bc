"""Choose the node of a primitive resource: apply its colocations, then take the best score."""

from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.assign.colocated import this_with, with_this
from pcsx.pe.assign.colocation_effects import apply_colocation
from pcsx.pe.assign.dispatch import assign, assigns
from pcsx.pe.assign.failing_nodes import avoid_failing_node
from pcsx.pe.assign.guest_memory import emptiest_host, forbid_full_hosts, guests_placed_with
from pcsx.pe.assign.keeping import kept_node
from pcsx.pe.assign.last_node import return_to_last_node
from pcsx.pe.assign.leases import lacks_fencing
from pcsx.pe.assign.nodes import assign_to_node, best_node, current_node, is_usable
from pcsx.pe.assign.preferences import add_dependent
from pcsx.pe.assign.utilization import forbid_full_nodes, table_copies
from pcsx.pe.explain.notes import note
from pcsx.pe.model import (
    Clone,
    Colocation,
    Node,
    Primitive,
    Resource,
    ResourceKind,
    Role,
    WorkingSet,
)
from pcsx.pe.reasons import Why
from pcsx.pe.scores import ban_everywhere, score_lines
from pcsx.values import INFINITY


@assigns(ResourceKind.PRIMITIVE)
def assign_primitive(
    work: WorkingSet, rsc: Resource, prefer: Node | None, reversible: bool
) -> Node | None:
    """Choose the node of *rsc*. Its group or clone is assigned first."""
    assert isinstance(rsc, Primitive)

    parent = rsc.parent
    if parent is not None and not parent.being_assigned and not rsc.is_assigned:
        assign(work, parent, prefer=prefer)
    if rsc.is_assigned or rsc.being_assigned:
        return rsc.assigned

    rsc.being_assigned = True
    _apply_colocations(work, rsc)
    _limit_role(work, rsc)
    if work.show_scores:
        work.score_lines += score_lines("pcmk__primitive_assign", rsc)

    # Fencing is enabled but impossible, so no resource can be started or moved safely.
    if lacks_fencing(work, rsc):
        rsc.managed = False

    if not rsc.managed:
        rsc.next_role = rsc.role
        assign_to_node(work, rsc, current_node(rsc), forced=True, reversible=reversible)
        note(work, Why.UNMANAGED, rsc, rsc.assigned, "is-managed")
    elif work.options.stop_all:
        note(work, Why.STOP_ALL, rsc, None)
        assign_to_node(work, rsc, None, forced=True, reversible=reversible)
    elif not rsc.is_assigned:
        _choose_node(work, rsc, prefer, reversible=reversible)

    rsc.being_assigned = False
    if rsc.is_connection:
        _set_node_state(rsc)
    return rsc.assigned


def _apply_colocations(work: WorkingSet, rsc: Primitive) -> None:
    """Apply the colocations of *rsc*: first the mandatory ones, then the others."""
    primaries = this_with(rsc)
    dependents = with_this(rsc)
    if not primaries and not dependents:
        return
    for mandatory in (True, False):
        for colocation in primaries:
            if _is_mandatory(colocation) is mandatory:
                apply_colocation(work, colocation, rsc)
        for colocation in dependents:
            if _is_mandatory(colocation) is mandatory:
                add_dependent(work, colocation, rsc)


def _is_mandatory(colocation: Colocation) -> bool:
    return abs(colocation.score) >= INFINITY


def _limit_role(work: WorkingSet, rsc: Primitive) -> None:
    """Ban *rsc* from all nodes if it must stop. Do not promote it without quorum under `freeze`."""
    if rsc.next_role == Role.STOPPED:
        ban_everywhere(rsc, work.nodes)
        if rsc.target_role == Role.STOPPED:
            note(work, Why.DISABLED, rsc, None, rsc.target_role_text or "Stopped")
    elif (
        rsc.next_role > rsc.role
        and not work.quorate
        and work.options.no_quorum_policy == QuorumPolicy.FREEZE
    ):
        rsc.next_role = rsc.role
        note(work, Why.NO_QUORUM, rsc, None, "freeze")


def _choose_node(
    work: WorkingSet, rsc: Primitive, prefer: Node | None, *, reversible: bool
) -> None:
    if work.has_kept_resources and (kept := kept_node(rsc)) is not None:
        rsc.kept_on = kept
        assign_to_node(work, rsc, kept, forced=True, reversible=reversible)
        return

    if guests := guests_placed_with(work, rsc):
        forbid_full_hosts(work, rsc, guests)
    most_capable = forbid_full_nodes(work, rsc)
    prefer = prefer or most_capable

    table = rsc.allowed
    current = current_node(rsc)
    balanced = work.options.placement_strategy == "balanced"
    best = best_node(work, table, current, copies=table_copies(rsc) if balanced else 0)
    if best is not None:
        if prefer is not None and _is_as_good(rsc, prefer, best):
            best = prefer
        elif current is not None and _should_stay(rsc, current, best):
            best = current
        elif guests:
            best = emptiest_host(rsc, best)
        if current is None:
            best = return_to_last_node(work, rsc, best)
        best = avoid_failing_node(work, rsc, best)

    if assign_to_node(work, rsc, best, forced=False, reversible=reversible):
        assert best is not None
        stays = best is current
        note(work, Why.STAYS if stays else Why.PLACED, rsc, best, table[best])
        _record_unavailable(work, rsc, above=table[best])
    else:
        _record_unavailable(work, rsc, above=-1)


def _record_unavailable(work: WorkingSet, rsc: Primitive, *, above: int) -> None:
    """Record the nodes that would be better for *rsc* but are not available."""
    for node, score in rsc.allowed.items():
        if score > above and not node.available and not node.is_bundle:
            note(work, Why.NODE_UNAVAILABLE, rsc, node, _why_unavailable(node))


def _why_unavailable(node: Node) -> str:
    if node.unclean:
        return "its state is unknown until it is fenced"
    if not node.online:
        return "it is offline"
    if node.shutting_down:
        return "it is shutting down"
    return "it is in maintenance" if node.in_maintenance else "it is in standby"


def _is_as_good(rsc: Primitive, prefer: Node, best: Node) -> bool:
    score = rsc.allowed.get(prefer)
    return score is not None and score >= rsc.allowed[best] and is_usable(prefer, score)


def _should_stay(rsc: Primitive, current: Node, best: Node) -> bool:
    """Return whether *rsc* stays on *current*, although *best* has more room or fewer resources."""
    table = rsc.allowed
    if isinstance(rsc.parent, Clone) and rsc.parent.globally_unique:
        return False
    return (
        table[best] > 0
        and best.available
        and is_usable(current, current.base_score)
        and table.get(current) == table[best]
    )


def _set_node_state(connection: Primitive) -> None:
    """Set the state of the node behind *connection*: online, or shutting down if it will stop."""
    node = connection.connects
    if node is None:
        return
    if connection.assigned is not None and connection.next_role != Role.STOPPED:
        node.online = True
        if not node.seen:
            node.unclean = False
    else:
        node.shutting_down = True
