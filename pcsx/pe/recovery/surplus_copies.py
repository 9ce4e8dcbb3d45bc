"""After a network split, keep one copy of a duplicable service running, and stop only the others.

The same goes for a stack or guest that a booting node has started beside the cluster's own.

The daemon marks the copies with the attribute `COPY`. Pacemaker's CIBs do not have it, so
`multiple-active` keeps its meaning there. As ordinary actions, these stops would restart everything
that is ordered after the service. They are therefore added to the finished transition, and all
related actions wait for the next one, which sees a single copy.
"""

from collections.abc import Collection, Iterator, Set

from pcsx.cib.state.copies import COPY, ServiceCopy
from pcsx.pe.constraints.dependencies import Relation, dependency_relations, transitive_dependencies
from pcsx.pe.explain.notes import note
from pcsx.pe.incremental.components import ResourcePartition
from pcsx.pe.model import SINGLE_KINDS, MultipleActive, Node, Primitive, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.transition import Busy

type Surplus = list[tuple[Primitive, Node]]


def find_surplus_copies(work: WorkingSet, unverified: Set[Primitive]) -> Surplus:
    """Return the copies to stop, each before those that it depends on.

    The *unverified* resources may have been moved by hand, so the copy to keep may be gone.
    """
    if not any(name.startswith(COPY) for node in work.nodes for name in node.attrs):
        return []

    before, beside = dependency_relations(work)
    surplus = [
        copy
        for members in _colocated_sets(work, beside)
        if unverified.isdisjoint(members)
        for copy in _choose_surplus_copies(work, members)
    ]

    # A resource has more dependencies than any of those that it depends on. The members of a group
    # count as depending on each other, and so keep their order until the list is reversed.
    surplus.sort(key=lambda copy: len(transitive_dependencies(copy[0], before)))
    return surplus[::-1]


def due_stops(surplus: Surplus, busy: Collection[Busy]) -> Surplus:
    """Return the stops that can begin. A node that is *busy* with one copy keeps the others."""
    busy_nodes = {node for rsc, node in surplus if (rsc.id, node.name) in busy}
    return [(rsc, node) for rsc, node in surplus if node not in busy_nodes]


def _colocated_sets(work: WorkingSet, beside: Relation) -> Iterator[list[Primitive]]:
    """Yield the active primitives that must run on the same node. Clones run on any number."""
    singles = {
        rsc.id: rsc
        for top in work.resources
        if top.kind in SINGLE_KINDS
        for rsc in top.primitives()
    }

    partition = ResourcePartition()
    for id in singles:
        primaries = (rsc.id for primary in beside.get(id, ()) for rsc in primary.primitives())
        for primary_id in primaries:
            if primary_id in singles:
                partition.join(id, primary_id)

    sets: dict[str, list[Primitive]] = {}
    for id, rsc in singles.items():
        if rsc.active:
            sets.setdefault(partition.root(id), []).append(rsc)
    yield from sets.values()


def _choose_surplus_copies(work: WorkingSet, members: list[Primitive]) -> Surplus:
    """Return the copies of *members* on all nodes but the best; none if any must not be stopped."""
    if all(len(rsc.active) == 1 for rsc in members):
        return []

    nodes = dict.fromkeys(node for rsc in members for node in rsc.active)
    kept_node = min(nodes, key=lambda node: _rank(members, node))
    surplus = [(rsc, node) for rsc in members for node in rsc.active if node is not kept_node]

    # Stopping only some would take an address away from under a service that keeps running.
    if not all(_can_stop(rsc, node) for rsc, node in surplus):
        return []

    for rsc, node in surplus:
        note(work, Why.SURPLUS_COPY, rsc, node, kept_node.name)
    return surplus


def _rank(members: list[Primitive], node: Node) -> tuple[bool, int, int, int, int, str]:
    """Return a key that is lowest for the node that should keep running *members*."""
    marks = [_copy_on(rsc, node) for rsc in members if node in rsc.active]
    copies = [copy for copy in marks if copy is not None]
    return (
        not node.available,
        # A service that is not duplicable runs only here, and would have to follow the others.
        -marks.count(None),
        -sum(copy.is_healthy for copy in copies),
        max((copy.isolation for copy in copies), default=0),
        min((copy.started_s for copy in copies), default=0),
        node.name,
    )


def _copy_on(rsc: Primitive, node: Node) -> ServiceCopy | None:
    return ServiceCopy.parse(node.attrs.get(COPY + rsc.id, ""))


def _can_stop(rsc: Primitive, node: Node) -> bool:
    has_own_policy = (
        "multiple-active" in rsc.meta and rsc.multiple_active != MultipleActive.STOP_UNEXPECTED
    )
    if has_own_policy or not rsc.managed or not node.online or node.unclean:
        return False
    return _copy_on(rsc, node) is not None
