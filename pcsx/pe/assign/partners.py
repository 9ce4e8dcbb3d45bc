"""The resources that must run on one node with a resource, before any of them is assigned."""

from __future__ import annotations

from collections.abc import Iterator

from pcsx.pe.model import Clone, Node, Resource, ResourceGroup, Role
from pcsx.pe.scores import INFINITY

Need = tuple[Resource, bool]
"""A resource, and whether its promoted role is meant."""


def present_nodes(need: Need) -> list[Node]:
    """Return the nodes on which the resource of *need* is in its role now."""
    rsc, promoted = need
    running = (one for one in rsc.primitives() if not promoted or one.role == Role.PROMOTED)
    return list(dict.fromkeys(node for one in running for node in one.active))


def needs_of(first: Need) -> dict[Need, bool]:
    """Return all that must run on one node with *first*, each with whether it would follow."""
    found, waiting = {first: True}, [first]
    while waiting:
        for need, follows in _partners(waiting.pop()):
            if need not in found:
                found[need] = follows
                waiting.append(need)
    return found


def _partners(need: Need) -> Iterator[tuple[Need, bool]]:
    """Yield the resources that *need* depends on, and the running ones that depend on it."""
    rsc, promoted = need
    group = rsc.parent
    if isinstance(group, ResourceGroup) and group.collocated:
        at = group.children.index(rsc)
        for place, member in enumerate(group.children):
            if place < at or present_nodes((member, False)):
                yield (member, False), True
    if isinstance(rsc, ResourceGroup):
        yield (rsc.children[0], False), True
    for holder in (rsc, group) if group is not None else (rsc,):
        for each in holder.this_with:
            if each.score >= INFINITY and each.attribute == "#uname":
                yield (each.primary, each.primary_role == Role.PROMOTED), each.influence
        # The instances of a clone stay where they are, so their dependents need not move.
        for each in holder.with_this if promoted or not isinstance(holder, Clone) else ():
            dependent = (each.dependent, each.dependent_role == Role.PROMOTED)
            if each.score >= INFINITY and each.attribute == "#uname" and present_nodes(dependent):
                yield dependent, True
