"""Placement by utilization: find nodes with capacity for a resource and those colocated with it.

This is used only if `placement-strategy` is not `default`. Nodes without enough capacity are banned
after the scores have been printed, so the printed scores never show it.
"""

from collections import Counter

from pcsx.pe.assign.colocated import role_resource, this_with, with_this
from pcsx.pe.assign.nodes import compare_capacity, is_usable
from pcsx.pe.assign.table_order import in_table_order
from pcsx.pe.explain.notes import note
from pcsx.pe.model import (
    SINGLE_KINDS,
    Bundle,
    Clone,
    Colocation,
    Node,
    Primitive,
    Resource,
    ResourceGroup,
    ResourceKind,
    Role,
    WorkingSet,
)
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER
from pcsx.values import INFINITY


def forbid_full_nodes(work: WorkingSet, rsc: Primitive) -> Node | None:
    """Ban nodes without enough capacity for *rsc*.

    If a node has room for *rsc* and all resources that must run with it, only such nodes remain.
    Otherwise only *rsc* itself must fit, and the node with the most capacity is returned.
    """
    if work.options.placement_strategy == "default":
        return None
    needed = _sum_needed(bound_to(rsc))
    usable = [node for node, score in rsc.allowed.items() if is_usable(node, score)]
    if any(_has_room(node, needed) for node in usable):
        _forbid(work, rsc, [node for node in usable if not _has_room(node, needed)])
        return None
    most_capable: Node | None = None
    for node in in_table_order(rsc.allowed, copies=table_copies(rsc)):
        if node in usable and (most_capable is None or compare_capacity(node, most_capable) > 0):
            most_capable = node
    _forbid(work, rsc, [node for node in usable if not _has_room(node, rsc.utilization)])
    return most_capable


def table_copies(rsc: Resource) -> int:
    """Return how often Pacemaker would have copied the scores of *rsc*: once for each colocation.

    That affects the order of its hash table, which breaks ties (`table_order.py`).
    """
    return len(this_with(rsc)) + len(with_this(rsc))


def _forbid(work: WorkingSet, rsc: Primitive, nodes: list[Node]) -> None:
    for node in nodes:
        rsc.allowed[node] = NEVER
        note(work, Why.NO_CAPACITY, rsc, node)


def _has_room(node: Node, needed: dict[str, int]) -> bool:
    """Return whether *node* has the capacity *needed*. A capacity that it does not list is 0."""
    free = node.utilization
    return all(amount <= free.get(name, 0) for name, amount in needed.items())


def bound_to(rsc: Primitive, *, through_clones: bool = True) -> list[Resource]:
    """Return *rsc* and all resources that must run on its node, directly or through others."""
    bound: dict[Resource, None] = {}
    _collect_bound(rsc, bound, through_clones)
    return list(bound)


def _collect_bound(rsc: Resource, bound: dict[Resource, None], through_clones: bool) -> None:
    if rsc in bound or not (through_clones or rsc.topmost.kind in SINGLE_KINDS):
        return
    bound[rsc] = None
    if isinstance(rsc, ResourceGroup):
        for member in rsc.children:
            _collect_bound(member, bound, through_clones)
    elif isinstance(rsc.parent, ResourceGroup):
        _collect_bound(rsc.parent, bound, through_clones)
    for colocation in this_with(rsc):
        if _requires_same_node(colocation, rsc, colocation.primary):
            _collect_bound(colocation.primary, bound, through_clones)
    for colocation in with_this(rsc):
        dependent = colocation.dependent
        if rsc.kind == ResourceKind.CLONE and dependent.kind != ResourceKind.CLONE:
            continue
        if _requires_same_node(colocation, dependent, rsc):
            _collect_bound(dependent, bound, through_clones)


def _requires_same_node(colocation: Colocation, dependent: Resource, primary: Resource) -> bool:
    """Return whether *colocation* requires a common node, as far as the roles are known."""
    if colocation.score < INFINITY:
        return False
    inner = role_resource(dependent)
    parent = inner.parent

    # For a promotable instance that has a node, the colocation affects only its role.
    if (
        colocation.dependent_role >= Role.UNPROMOTED
        and parent is not None
        and parent.promotable
        and inner.is_assigned
    ):
        return False

    return _role_fits(colocation.dependent_role, inner) and _role_fits(
        colocation.primary_role, role_resource(primary)
    )


def _role_fits(wanted: Role, rsc: Resource) -> bool:
    return wanted == Role.UNKNOWN or rsc.next_role in (Role.UNKNOWN, wanted)


def _sum_needed(resources: list[Resource]) -> dict[str, int]:
    """Return the total capacity that the unassigned *resources* need, counting each once."""
    counted: dict[Primitive, None] = {}
    for rsc in resources:
        _add_primitives(rsc, resources, counted)
    total: Counter[str] = Counter()
    for primitive in counted:
        if not primitive.is_assigned:
            total.update(primitive.utilization)
    return dict(total)


def _add_primitives(rsc: Resource, bound: list[Resource], counted: dict[Primitive, None]) -> None:
    """Add the primitives that represent *rsc*; for a clone, its first instance.

    A clone or bundle is skipped if one of its instances is in *bound* itself.
    """
    match rsc:
        case Primitive():
            counted[rsc] = None
        case ResourceGroup():
            for member in rsc.children:
                _add_primitives(member, bound, counted)
        case Clone():
            if not any(_is_descendant(other, rsc) for other in bound) and rsc.children:
                _add_primitives(rsc.children[0], bound, counted)
        case Bundle():
            if not any(_is_descendant(other, rsc) for other in bound) and rsc.replicas:
                counted[rsc.replicas[0].container] = None


def _is_descendant(rsc: Resource, collective: Resource) -> bool:
    parent = rsc.parent
    while parent is not None:
        if parent is collective:
            return True
        parent = parent.parent
    return False
