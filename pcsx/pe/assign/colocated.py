"""Colocations that apply to a resource, including those of its group, clone or bundle.

Members inherit the constraints of their group and clone, instances those of their clone, containers
those of their bundle. The lists are sorted by the other resource: by priority, kind and id. Of two
constraints with the same other resource, the one configured later comes first.
"""

from __future__ import annotations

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

SortKey = tuple[int, int, bool, str]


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


def _insert_this_with(found: list[Colocation], more: Iterable[Colocation]) -> None:
    for colocation in more:
        found.insert(bisect_left(found, _by_primary(colocation), key=_by_primary), colocation)


def _insert_with_this(found: list[Colocation], more: Iterable[Colocation]) -> None:
    for colocation in more:
        found.insert(bisect_left(found, _by_dependent(colocation), key=_by_dependent), colocation)


def _combined(sources: _Sources, insert: Callable[..., None]) -> list[Colocation]:
    """Return the colocations of all *sources* in one list.

    Pacemaker 3.0 inserts the first colocation of a later list N times and drops the others, which
    breaks mandatory colocations. Here each one counts once.
    """
    lists, single = sources
    lists = [own for own in lists if own]
    if len(lists) == 1 and not single:
        return lists[0]
    found = list(lists[0]) if lists else []
    for own in lists[1:]:
        insert(found, own)
    insert(found, single)
    return found


def this_with(rsc: Resource) -> list[Colocation]:
    """Return the colocations in which *rsc*, or a resource that contains it, is the dependent."""
    if rsc.parent is None and rsc.kind == ResourceKind.PRIMITIVE:
        return rsc.this_with
    return _combined(_sources_this_with(rsc), _insert_this_with)


def with_this(rsc: Resource) -> list[Colocation]:
    """Return the colocations in which *rsc*, or a resource that contains it, is the primary."""
    parent = rsc.parent
    if parent is None and rsc.kind == ResourceKind.PRIMITIVE:
        return rsc.with_this
    if isinstance(parent, ResourceGroup) and rsc is not parent.children[-1]:
        return rsc.with_this
    return _combined(_sources_with_this(rsc), _insert_with_this)


_Sources = tuple[list[list[Colocation]], list[Colocation]]
"""Lists of colocations that `_combined` merges as a whole, and single colocations."""


def _sources_this_with(rsc: Resource) -> _Sources:
    if isinstance(rsc, ResourceGroup):
        return _of_group(rsc, "this_with"), _explicit(rsc.children, "this_with")
    parent = rsc.parent
    if isinstance(parent, ResourceGroup):
        return _member_this_with(rsc, parent)
    return [rsc.this_with, *(outer.this_with for outer in _around(rsc))], []


def _sources_with_this(rsc: Resource) -> _Sources:
    if isinstance(rsc, ResourceGroup):
        return _of_group(rsc, "with_this"), _explicit(rsc.children, "with_this")
    parent = rsc.parent
    if isinstance(parent, ResourceGroup):
        others = _explicit(parent.children, "with_this", but=rsc)
        return [rsc.with_this, *_of_group(parent, "with_this")], others
    return [rsc.with_this, *(outer.with_this for outer in _around(rsc))], []


def _of_group(group: ResourceGroup, side: str) -> list[list[Colocation]]:
    return [getattr(holder, side) for holder in (group, group.parent) if holder is not None]


def _member_this_with(rsc: Resource, group: ResourceGroup) -> _Sources:
    members = group.children
    if rsc is members[0]:
        others = _explicit(members, "this_with", but=rsc)
        return [rsc.this_with, *_of_group(group, "this_with")], others
    for member in members:
        if member is rsc:
            break
        if not member.managed:
            return [rsc.this_with], [c for c in group.this_with if c.score >= INFINITY]
    return [rsc.this_with], []


def _explicit(members: list[Resource], side: str, but: Resource | None = None) -> list[Colocation]:
    """Return the configured colocations of *members* other than *but*."""
    return [c for m in members if m is not but for c in getattr(m, side) if c.explicit]


def _around(rsc: Resource) -> list[Resource]:
    """Return the clone and the bundle that contain *rsc*, if their colocations apply to it."""
    clone = [rsc.parent] if isinstance(rsc.parent, Clone) else []
    return [*clone, *_bundle_around(rsc)]


def _bundle_around(rsc: Resource) -> list[Bundle]:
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
    return next((r for r in bundle.replicas if r.container is container), None)


def role_resource(rsc: Resource) -> Resource:
    """Return the resource whose role counts for *rsc*: for a container, the service in it."""
    replica = replica_of(rsc)
    return rsc if replica is None or replica.child is None else replica.child


def has_influence(colocation: Colocation, primary: Resource) -> bool:
    """Return whether the dependent's preferences count when *primary* is placed."""
    dependent = colocation.dependent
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
    """Return the node whose attributes count for *rsc* on *node*."""
    connection = node.connection
    if connection is None or connection.launcher is None:
        return node
    bundle = rsc.topmost
    is_service = isinstance(bundle, Bundle) and rsc.top is bundle.inner
    if (node.is_bundle and is_service) or rsc.container_attribute_target == "host":
        return connection.launcher.assigned or node
    return node
