"""Dispatch the placement of a resource to the function for its kind.

The module of each kind registers its function here, so that a group can assign its members, and a
member its group, without a circular import.
"""

from collections.abc import Callable
from typing import Final

from pcsx.pe.model import Node, Resource, ResourceKind, WorkingSet

Assign = Callable[[WorkingSet, Resource, Node | None, bool], Node | None]
_ASSIGNERS: Final[dict[ResourceKind, Assign]] = {}


def assigns(kind: ResourceKind) -> Callable[[Assign], Assign]:
    """Return a decorator that registers a function to assign resources of *kind*."""

    def register(assigner: Assign) -> Assign:
        _ASSIGNERS[kind] = assigner
        return assigner

    return register


def assign(
    work: WorkingSet, rsc: Resource, *, prefer: Node | None = None, reversible: bool = False
) -> Node | None:
    """Choose a node for *rsc* and return it, or None if there is none.

    Of equally good nodes, *prefer* is chosen. With *reversible*, the assignment is a trial that the
    caller may undo, so finding no node does not schedule a stop. A resource that is already
    assigned, or is being assigned by a caller, is not changed.
    """
    return _ASSIGNERS[rsc.kind](work, rsc, prefer, reversible)
