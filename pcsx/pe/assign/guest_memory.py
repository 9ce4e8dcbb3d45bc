"""Admission control: a guest may only start on, or migrate to, a host with enough free memory.

A guest uses the memory of its current host until it has left, so memory that a transition frees is
available only in the next one. No rule here moves or stops a resource that is running.
"""

from pcsx.pe.assign.nodes import is_usable
from pcsx.pe.assign.utilization import bound_to
from pcsx.pe.explain.notes import note
from pcsx.pe.model import SINGLE_KINDS, Node, Primitive, Resource, Role, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER


def guests_placed_with(work: WorkingSet, rsc: Primitive) -> list[Primitive]:
    """Return the unassigned guests whose host is chosen together with that of *rsc*."""
    if not work.sized_guests:
        return []
    if (
        rsc.topmost.kind not in SINGLE_KINDS
    ):  # an instance runs whether or not guests come to its node
        return [rsc] if rsc.memory else []
    return [
        other
        for other in bound_to(rsc, through_clones=False)
        if isinstance(other, Primitive) and other.memory and _needs_host(other)
    ]


def _needs_host(guest: Primitive) -> bool:
    return not guest.is_assigned and guest.target_role != Role.STOPPED


def forbid_full_hosts(work: WorkingSet, rsc: Primitive, guests: list[Primitive]) -> None:
    """Ban the hosts without memory for *guests*; if none has enough, consider only *rsc* itself."""
    usable = [node for node, score in rsc.allowed.items() if is_usable(node, score)]
    if not any(_fits(node, guests) for node in usable):
        guests = [rsc] if rsc.memory else []
    for node in usable:
        # Without the exception for its current node, an overcommitted host would lose healthy
        # resources.
        if node not in rsc.active and not _fits(node, guests):
            assert node.memory is not None
            rsc.allowed[node] = NEVER
            free_mib = max(0, node.memory.free_mib)
            note(work, Why.NO_MEMORY, rsc, node, _needed_mib(node, guests), free_mib)


def _needed_mib(node: Node, guests: list[Primitive]) -> int:
    sizes = (guest.memory for guest in guests)
    return sum(size.size_mib for size in sizes if size and node not in size.hosts)


def _fits(node: Node, guests: list[Primitive]) -> bool:
    """Return whether *guests* fit on *node*.

    A host that has not reported its memory accepts any guest, which would otherwise stay down.
    """
    needed_mib = _needed_mib(node, guests)
    return not needed_mib or node.memory is None or needed_mib <= node.memory.free_mib


def emptiest_host(rsc: Primitive, best: Node) -> Node:
    """Return the host with the most free memory among those that score as well as *best*.

    A resource that may stay where it runs is not moved to balance memory.
    """
    table = rsc.allowed
    tied = [node for node, score in table.items() if node.available and score == table[best]]
    if best not in tied or any(node in rsc.active for node in tied):
        return best
    return max(tied, key=lambda node: (node.memory.free_mib if node.memory else -1, node is best))


def largest_first(resources: list[Resource]) -> list[Resource]:
    """Return *resources* with the guests that need a new host sorted by size within a priority.

    Otherwise small guests would be spread over all hosts, and leave no room for a large one.
    """
    sizes = {rsc: size for rsc in resources if (size := _unplaced_mib(rsc))}
    ordered = iter(sorted(sizes, key=lambda rsc: (-rsc.priority, -sizes[rsc])))
    return [next(ordered) if rsc in sizes else rsc for rsc in resources]


def _unplaced_mib(top: Resource) -> int:
    return sum(
        rsc.memory.size_mib
        for rsc in top.primitives()
        if rsc.memory and not any(node.available for node in rsc.active)
    )
