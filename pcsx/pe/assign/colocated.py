"""Collect the colocations that apply to a resource, including inherited ones.

In a colocation, the *dependent* is placed relative to the *primary*. As in Pacemaker, `this_with`
lists the colocations in which a resource is the dependent, and `with_this` those in which it is the
primary.

Members inherit the constraints of their group and clone, instances those of their clone, and
containers those of their bundle. The lists are sorted by the other resource's priority, kind and
id. Of two constraints with the same other resource, the one configured later comes first.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable

from pcsx.pe.model import (
    Bundle,
    BundleReplica,
    Clone,
    Colocation,
    Node,
    Resource,
    ResourceGroup,
    ResourceKind,
)
from pcsx.values import INFINITY

type SortKey = tuple[int, int, bool, str]


def sort_key(rsc: Resource) -> SortKey:
    """Return the key by which *rsc* is sorted among the colocated resources of another one."""
    return (
        -rsc.priority,
        -rsc.kind,
        rsc.kind == ResourceKind.CLONE and not rsc.promotable,
        rsc.id,
    )


def _by_primary(colocation: Colocation) -> SortKey:
    return sort_key(colocation.primary)


def _by_dependent(colocation: Colocation) -> SortKey:
    return sort_key(colocation.dependent)


def link(colocation: Colocation) -> None:
    """Add *colocation* to the lists of both its resources."""
    _insert_this_with(colocation.dependent.this_with, (colocation,))
    _insert_with_this(colocation.primary.with_this, (colocation,))


def _insert_this_with(colocations: list[Colocation], additions: Iterable[Colocation]) -> None:
    for colocation in additions:
        colocations.insert(
            bisect_left(colocations, _by_primary(colocation), key=_by_primary), colocation
        )


def _insert_with_this(colocations: list[Colocation], additions: Iterable[Colocation]) -> None:
    for colocation in additions:
        colocations.insert(
            bisect_left(colocations, _by_dependent(colocation), key=_by_dependent), colocation
        )


def _merge_sources(sources: _Sources, insert: Callable[..., None]) -> list[Colocation]:
    """Merge the colocations of all *sources* into one sorted list.

    Pacemaker 3.0 inserts the first colocation of a later list N times and drops the others, which
    breaks mandatory colocations. Here each one is inserted once.
    """
    lists, individual = sources
    lists = [colocations for colocations in lists if colocations]
    if len(lists) == 1 and not individual:
        return lists[0]
    merged = list(lists[0]) if lists else []
    for colocations in lists[1:]:
        insert(merged, colocations)
    insert(merged, individual)
    return merged


def this_with(rsc: Resource) -> list[Colocation]:
    """Return the colocations in which *rsc*, or a resource that contains it, is the dependent."""
    if rsc.parent is None and rsc.kind == ResourceKind.PRIMITIVE:
        return rsc.this_with
    return _merge_sources(_sources_this_with(rsc), _insert_this_with)


def with_this(rsc: Resource) -> list[Colocation]:
    """Return the colocations in which *rsc*, or a resource that contains it, is the primary."""
    parent = rsc.parent
    if parent is None and rsc.kind == ResourceKind.PRIMITIVE:
        return rsc.with_this
    if isinstance(parent, ResourceGroup) and rsc is not parent.children[-1]:
        return rsc.with_this
    return _merge_sources(_sources_with_this(rsc), _insert_with_this)


type _Sources = tuple[list[list[Colocation]], list[Colocation]]
"""Sorted lists of colocations to merge, and further individual colocations."""


def _sources_this_with(rsc: Resource) -> _Sources:
    if isinstance(rsc, ResourceGroup):
        return _group_lists(rsc, "this_with"), _explicit_colocations(rsc.children, "this_with")
    parent = rsc.parent
    if isinstance(parent, ResourceGroup):
        return _member_this_with(rsc, parent)
    return [rsc.this_with, *(outer.this_with for outer in _enclosing_collectives(rsc))], []


def _sources_with_this(rsc: Resource) -> _Sources:
    if isinstance(rsc, ResourceGroup):
        return _group_lists(rsc, "with_this"), _explicit_colocations(rsc.children, "with_this")
    parent = rsc.parent
    if isinstance(parent, ResourceGroup):
        others = _explicit_colocations(parent.children, "with_this", excluded=rsc)
        return [rsc.with_this, *_group_lists(parent, "with_this")], others
    return [rsc.with_this, *(outer.with_this for outer in _enclosing_collectives(rsc))], []


def _group_lists(group: ResourceGroup, side: str) -> list[list[Colocation]]:
    return [getattr(rsc, side) for rsc in (group, group.parent) if rsc is not None]


def _member_this_with(rsc: Resource, group: ResourceGroup) -> _Sources:
    members = group.children
    if rsc is members[0]:
        others = _explicit_colocations(members, "this_with", excluded=rsc)
        return [rsc.this_with, *_group_lists(group, "this_with")], others
    for member in members:
        if member is rsc:
            break
        # An unmanaged member does not move, so later members need the group's mandatory colocations
        # themselves.
        if not member.managed:
            return [rsc.this_with], [
                colocation for colocation in group.this_with if colocation.score >= INFINITY
            ]
    return [rsc.this_with], []


def _explicit_colocations(
    members: list[Resource], side: str, excluded: Resource | None = None
) -> list[Colocation]:
    """Return the colocations that users configured for *members*, except for *excluded*.

    *side* is `this_with` or `with_this`.
    """
    return [
        colocation
        for member in members
        if member is not excluded
        for colocation in getattr(member, side)
        if colocation.explicit
    ]


def _enclosing_collectives(rsc: Resource) -> list[Resource]:
    """Return the clone and the bundle that contain *rsc*, if their colocations apply to it."""
    clone = [rsc.parent] if isinstance(rsc.parent, Clone) else []
    return [*clone, *_enclosing_bundle(rsc)]


def _enclosing_bundle(rsc: Resource) -> list[Bundle]:
    """Return the bundle that contains *rsc*, if its colocations apply to *rsc*.

    They apply to its containers. If the bundle's service is promotable, they also apply to the
    service, but only when the promoted copies are chosen.
    """
    parent = rsc.parent
    if isinstance(parent, Bundle):
        if isinstance(rsc, Clone):
            return [parent] if rsc.promotable and rsc.promotion_sorted else []
        return [parent] if replica_of(rsc) is not None else []
    if isinstance(parent, Clone) and isinstance(parent.parent, Bundle):
        return [parent.parent] if parent.promotable and rsc.is_assigned else []
    return []


def replica_of(container: Resource) -> BundleReplica | None:
    """Return the replica that *container* belongs to, or None if it is not in a bundle."""
    bundle = container.parent
    if not isinstance(bundle, Bundle):
        return None
    return next((replica for replica in bundle.replicas if replica.container is container), None)


def role_resource(rsc: Resource) -> Resource:
    """Return the resource whose role represents *rsc*: for a container, the service in it."""
    replica = replica_of(rsc)
    return rsc if replica is None or replica.child is None else replica.child


def has_influence(colocation: Colocation, primary: Resource) -> bool:
    """Return whether the dependent's preferences affect where *primary* is placed."""
    dependent = colocation.dependent
    # A bundle's connection must not make a healthy container move.
    if (
        dependent.is_connection
        and dependent.parent is not None
        and dependent.parent.kind == ResourceKind.BUNDLE
        and not primary.failed
        and len(primary.active) == 1
    ):
        return False
    return colocation.influence or not primary.active


def attribute_of(rsc: Resource, node: Node, attribute: str) -> str | None:
    """Return the value, in lower case, that colocations of *rsc* compare on *node*.

    For a node inside a container, this is the value of its host if *rsc* is the bundle's service,
    or if it has `container-attribute-target=host`.
    """
    host = host_for(rsc, node)
    if attribute == "#uname":
        return host.name.lower()
    value = host.attrs.get(attribute)
    return None if value is None else value.lower()


def host_for(rsc: Resource, node: Node) -> Node:
    """Return the node whose attributes apply to *rsc* on *node*: *node* itself or its host."""
    connection = node.connection
    if connection is None or connection.launcher is None:
        return node
    bundle = rsc.topmost
    is_service = isinstance(bundle, Bundle) and rsc.top is bundle.inner
    if (node.is_bundle and is_service) or rsc.container_attribute_target == "host":
        return connection.launcher.assigned or node
    return node
