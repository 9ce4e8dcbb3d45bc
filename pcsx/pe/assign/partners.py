"""Find the resources that must share a node with a resource, before any of them is assigned.

They are related by mandatory colocations or by group membership.
"""

from collections.abc import Callable, Iterator

from pcsx.pe.model import Clone, Node, Resource, ResourceGroup, Role
from pcsx.values import INFINITY

type Need = tuple[Resource, bool]
"""A resource that needs a node, and whether this applies only to its promoted instance."""


def present_nodes(need: Need) -> list[Node]:
    """Return the nodes on which the resource of *need* currently has that role."""
    rsc, promoted = need
    running = (
        primitive
        for primitive in rsc.primitives()
        if not promoted or primitive.role == Role.PROMOTED
    )
    return list(dict.fromkeys(node for primitive in running for node in primitive.active))


def needs_of(first: Need, counts: Callable[[Need], object] = present_nodes) -> dict[Need, bool]:
    """Return everything that must share a node with *first*.

    Each value says whether that resource would move along with *first*. A dependent resource
    is included only if it *counts*, which by default means that it is running.
    """
    needs = {first: True}
    pending = [first]
    while pending:
        for need, moves_along in _partners(pending.pop(), counts):
            if need not in needs:
                needs[need] = moves_along
                pending.append(need)
    return needs


def _partners(need: Need, counts: Callable[[Need], object]) -> Iterator[tuple[Need, bool]]:
    """Yield the resources that *need* depends on, and its dependents for which *counts* holds."""
    rsc, promoted = need
    group = rsc.parent
    if isinstance(group, ResourceGroup) and group.collocated:
        own_index = group.children.index(rsc)
        for index, member in enumerate(group.children):
            if index < own_index or counts((member, False)):
                yield (member, False), True
    if isinstance(rsc, ResourceGroup):
        yield (rsc.children[0], False), True
    owners = (rsc, group) if group is not None else (rsc,)
    for owner in owners:
        for colocation in owner.this_with:
            if colocation.score >= INFINITY and colocation.attribute == "#uname":
                yield (
                    (colocation.primary, colocation.primary_role == Role.PROMOTED),
                    colocation.influence,
                )
        # The instances of a clone stay where they are, so their dependents need not move.
        if not promoted and isinstance(owner, Clone):
            continue

        for colocation in owner.with_this:
            dependent = (colocation.dependent, colocation.dependent_role == Role.PROMOTED)
            if (
                colocation.score >= INFINITY
                and colocation.attribute == "#uname"
                and (colocation.primary_role == Role.PROMOTED or not isinstance(owner, Clone))
                and counts(dependent)
            ):
                yield dependent, True
