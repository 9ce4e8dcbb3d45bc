"""Placement of a group: one member after the other."""

from pcsx.pe.assign.dispatch import assign, assigns
from pcsx.pe.model import Node, Resource, ResourceGroup, ResourceKind, WorkingSet
from pcsx.pe.scores import score_lines


@assigns(ResourceKind.GROUP)
def assign_group(
    work: WorkingSet, rsc: Resource, prefer: Node | None, reversible: bool
) -> Node | None:
    """Assign all members of the group. Return the node of the first member that has one.

    Colocations between the members keep them together. A member that cannot run there stops, and so
    do all members after it.
    """
    assert isinstance(rsc, ResourceGroup)
    if rsc.is_assigned or rsc.being_assigned:
        return rsc.assigned

    parent = rsc.parent
    if parent is not None and not parent.being_assigned:
        assign(work, parent, prefer=prefer)
        if rsc.is_assigned:
            return rsc.assigned

    rsc.being_assigned = True
    rsc.role = rsc.children[0].role
    if work.show_scores:
        work.score_lines += score_lines("pcmk__group_assign", rsc)

    chosen: Node | None = None
    for member in rsc.children:
        node = assign(work, member, prefer=prefer, reversible=reversible)
        chosen = chosen or node

    rsc.next_role = rsc.children[0].next_role
    rsc.being_assigned = False
    rsc.is_assigned = True
    rsc.assigned = chosen
    return chosen
