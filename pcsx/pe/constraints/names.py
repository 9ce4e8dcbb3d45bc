"""Resolve the names in constraints (ids, templates and tags) to resources.

The name of a resource inside a clone refers to the clone, because instances have no names of their
own. As in Pacemaker, this works only after the resource has appeared in the history of a node.
Likewise, the name of the service in a bundle refers to all its copies.
"""

from collections.abc import Iterable, Iterator

from pcsx.cib.objects.constraints import ResourceSet
from pcsx.pe.model import Resource, WorkingSet


def resolve_name(work: WorkingSet, name: str | None) -> Resource | None:
    """Return the resource that *name* means in a constraint, or None."""
    if name is None:
        return None
    exact = work.by_id.get(name)
    if exact is not None:
        return exact
    for rsc in work.by_history_name.get(name, ()):
        if rsc.history_name == name:
            return rsc.top
    for rsc in work.by_base_id.get(name, ()):
        work.notices.append(
            f"A constraint refers to {name}, which is part of {rsc.top.id}. The constraint is "
            f"ignored until {name} has been started. Refer to {rsc.top.id} instead."
        )
        break
    return None


def members(work: WorkingSet, name: str | None) -> list[str] | None:
    """Return the ids in the template or tag *name*, or None if it is neither."""
    if name is None:
        return None
    ids = work.templates.get(name)
    return ids if ids is not None else work.tags.get(name)


def resolve_names(work: WorkingSet, names: Iterable[str | None]) -> list[Resource]:
    """Return the resources that *names* mean. Templates and tags are expanded in place."""
    return [rsc for _, rsc in resolve_each_name(work, names) if rsc is not None]


def resolve_each_name(
    work: WorkingSet, names: Iterable[str | None]
) -> list[tuple[str | None, Resource | None]]:
    """Return each name with its resource. Templates and tags are expanded in place.

    The resource is None for an unknown name.
    """
    entries: list[tuple[str | None, Resource | None]] = []
    for name in names:
        rsc = resolve_name(work, name)
        inner = members(work, name) if rsc is None else None
        if not inner:
            entries.append((name, rsc))
        for member in inner or ():
            if (rsc := resolve_name(work, member)) is not None:
                entries.append((member, rsc))
    return entries


def set_members(
    work: WorkingSet, origin: str | None, sets: Iterable[ResourceSet]
) -> Iterator[tuple[ResourceSet, Resource]]:
    """Yield each set with each of its resources, up to the first unknown resource.

    Like Pacemaker, ignore the rest of the constraint *origin* after that.
    """
    for resource_set in resolved_sets(work, sets):
        names = [ref.id for ref in resource_set.resources]
        for _, rsc in resolve_each_name(work, names):
            if rsc is None:
                work.notices.append(
                    f"{origin}: the set {resource_set.id} lists a resource that does not exist; "
                    "the rest of this constraint is ignored."
                )
                return
            yield resource_set, rsc


def resolved_sets(work: WorkingSet, sets: Iterable[ResourceSet]) -> Iterator[ResourceSet]:
    """Return *sets*, with references replaced by the sets that they refer to."""
    for resource_set in sets:
        if resource_set.id_ref is None:
            yield resource_set
        elif (referenced := work.cib.find(ResourceSet, resource_set.id_ref)) is not None:
            yield referenced
