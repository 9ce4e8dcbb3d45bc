"""Partition the resources into *cells*: groups of related resources that can be scheduled alone.

The result for a cell depends on its own configuration and history, on the nodes, and on how many
resources were assigned to each node before it. It does not otherwise depend on other cells, so
`replan.py` can reschedule a single one. Cells are derived from the constraints and ordering links
of a scheduled working set.
"""

from collections.abc import Collection

from pcsx.cib.objects.constraints import Constraint
from pcsx.pe.constraints.names import resolve_names
from pcsx.pe.flags import IN_GRAPH
from pcsx.pe.model import Action, Resource, WorkingSet
from pcsx.pe.transitions.graph import enters

Member = str
"""An element of a cell: a top-level resource's id, or NUL plus the key of a node-level action."""
type Dependency = tuple[Member, Member]
"""The second member is placed with the first, or acts after it."""


class ResourcePartition:
    """A union-find structure of cells. Cells can be joined, but not split."""

    def __init__(self) -> None:
        self._parent: dict[Member, Member] = {}

    def root(self, member: Member) -> Member:
        """Return the member that represents the cell of *member*."""
        parent = self._parent.setdefault(member, member)
        if parent is member:
            return member
        while (grandparent := self._parent[parent]) != parent:
            self._parent[member] = grandparent
            member = parent
            parent = grandparent
        return parent

    def join(self, first: Member, second: Member) -> None:
        """Join the cells of two members."""
        self._parent[self.root(first)] = self.root(second)


def top_level_ids(work: WorkingSet) -> dict[Resource, Member]:
    """Return for each resource the id of the top-level resource that contains it."""
    return {rsc: top.id for top in work.resources for rsc in top.walk()}


def member_of(action: Action, tops: dict[Resource, Member]) -> Member:
    """Return the member of a cell that *action* belongs to."""
    return tops[action.rsc] if action.rsc is not None else f"\0{action.key}"


def join_related(
    cells: ResourcePartition,
    work: WorkingSet,
    tops: dict[Resource, Member],
    *,
    idle: Collection[Member] = (),
) -> None:
    """Join the cells of all members that are linked in *work*, except those in *idle*."""
    for top in tops.values():
        cells.root(top)
    for first, then in list_dependencies(work, tops, idle):
        cells.join(first, then)


def list_dependencies(
    work: WorkingSet, tops: dict[Resource, Member], idle: Collection[Member]
) -> list[Dependency]:
    """Return the links between different members, except those in *idle*."""
    pairs: dict[Dependency, None] = {}

    for rsc, top in tops.items():
        for colocation in rsc.this_with:
            pairs[tops[colocation.primary], top] = None
        if rsc.launcher is not None:
            pairs[tops[rsc.launcher], top] = None

    for colocation in work.colocations:
        pairs[tops[colocation.primary], tops[colocation.dependent]] = None

    for ordering in work.orderings:
        ends = []
        for explicit_action, resource in (
            (ordering.first_action, ordering.first_rsc),
            (ordering.then_action, ordering.then_rsc),
        ):
            if resource is not None:
                ends.append(tops[resource])
            elif explicit_action is not None:
                ends.append(member_of(explicit_action, tops))
        if len(ends) == 2:
            pairs[ends[0], ends[1]] = None

    for action in work.actions:
        if action.after:
            first = member_of(action, tops)
            for link in action.after:
                pairs[first, member_of(link.then, tops)] = None

    return [
        (first, then)
        for first, then in pairs
        if first != then and first not in idle and then not in idle
    ]


def referenced_members(
    work: WorkingSet, constraint: Constraint, tops: dict[Resource, Member]
) -> frozenset[Member]:
    """Return the top-level resources that *constraint* refers to. Patterns are ignored."""
    names = [getattr(constraint, field, None) for field in ("rsc", "with_rsc", "first", "then")]
    names += [ref.id for resource_set in constraint.sets for ref in resource_set.resources]
    return frozenset(tops[rsc] for rsc in resolve_names(work, names))


def find_by_history_name(work: WorkingSet, name: str) -> list[Resource]:
    """Return the resources that the *name* in an operation history may refer to."""
    known = [work.by_id[name]] if name in work.by_id else []
    return [*known, *work.by_base_id.get(name, ()), *work.by_history_name.get(name, ())]


def unsettled_members(work: WorkingSet, tops: dict[Resource, Member]) -> set[Member]:
    """Return the members that have actions, even omitted ones, are blocked, or are timed."""
    members = {tops[rsc] for rsc in work.time_dependent}
    for action in work.actions:
        has_reason = action.rsc is not None and action.reason is not None
        if action.flags & IN_GRAPH or has_reason or enters(action):
            members.add(member_of(action, tops))
    return members
