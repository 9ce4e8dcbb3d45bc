"""Where resources run, as the scheduler reads it from the status section."""

from collections.abc import Iterable
from datetime import UTC, datetime

from pcsx.cib.document import Cib
from pcsx.pe.model import Primitive, Resource, Role, WorkingSet
from pcsx.pe.read.working_set import working_set


def read_now(cib: Cib) -> WorkingSet:
    """Return the scheduler's working set of *cib* for the present time."""
    return working_set(cib, datetime.now(UTC))


def resources_named(work: WorkingSet, id: str) -> list[Resource]:
    """Return the resource *id*, or all its instances if it is inside a clone."""
    resource = work.by_id.get(id)
    if resource is not None:
        return [resource]
    return list(work.by_base_id.get(id, ()))


def primitives_of(work: WorkingSet, id: str) -> list[Primitive]:
    """Return the primitives in the resource *id*, with all their instances."""
    return [
        primitive for resource in resources_named(work, id) for primitive in resource.primitives()
    ]


def primitive_ids(cib: Cib, id: str) -> list[str]:
    """Return the configured ids of the primitives in *id*, or just *id* if it has none."""
    return [*dict.fromkeys(rsc.base_id for rsc in primitives_of(read_now(cib), id))] or [id]


def active_nodes(primitives: Iterable[Primitive]) -> list[str]:
    """Return the nodes on which any of *primitives* is active."""
    return sorted({node.name for primitive in primitives for node in primitive.active})


def nodes_of(cib: Cib, id: str) -> list[str]:
    """Return the nodes on which the resource *id*, or any resource inside it, is running."""
    return active_nodes(primitives_of(read_now(cib), id))


def promoted_on(cib: Cib, id: str) -> list[str]:
    """Return the nodes on which an instance of *id* is promoted."""
    return active_nodes(
        primitive
        for primitive in primitives_of(read_now(cib), id)
        if primitive.role is Role.PROMOTED
    )


def running_on(cib: Cib, name: str) -> list[str]:
    """Return the ids of the resources on the node *name*, without fence devices."""
    ids = {
        primitive.base_id
        for resource in read_now(cib).resources
        for primitive in resource.primitives()
        if primitive.agent[0] != "stonith"
        for node in primitive.active
        if node.name == name
    }
    return sorted(ids)
