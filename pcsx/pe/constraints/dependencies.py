"""Compute which resources a primitive depends on, through groups, colocations and orders."""

from collections.abc import Iterator

from pcsx.pe.model import Primitive, Resource, ResourceGroup, WorkingSet
from pcsx.values import INFINITY

type Relation = dict[str, list[Resource]]
"""The resources that a primitive, by its configured id, depends on."""


def dependency_relations(work: WorkingSet) -> tuple[Relation, Relation]:
    """Return two relations: what starts before each primitive, and what it is colocated with."""
    before: Relation = {}
    beside: Relation = {}
    for dependent, primary, is_before, is_beside in _dependencies(work):
        for id in dict.fromkeys(primitive.base_id for primitive in dependent.primitives()):
            for relation, applies in ((before, is_before), (beside, is_beside)):
                if applies:
                    relation.setdefault(id, []).append(primary)
    return before, beside


def _dependencies(work: WorkingSet) -> Iterator[tuple[Resource, Resource, bool, bool]]:
    for group in (rsc for top in work.resources for rsc in top.walk()):
        if isinstance(group, ResourceGroup):
            for earlier, later in zip(group.children, group.children[1:], strict=False):
                yield later, earlier, True, group.collocated
                yield earlier, later, False, group.collocated
    for colocation in work.colocations:
        if colocation.score >= INFINITY:
            yield colocation.dependent, colocation.primary, True, colocation.attribute == "#uname"
    for order in work.orderings:
        if order.first_rsc and order.then_rsc and order.then_task in ("start", "promote"):
            yield order.then_rsc, order.first_rsc, True, False


def transitive_dependencies(primitive: Primitive, relation: Relation) -> list[Primitive]:
    """Return the primitives that *primitive* depends on by *relation*, directly or transitively."""
    reachable = {primitive.base_id: primitive}
    pending = [primitive]
    while pending:
        for primary in relation.get(pending.pop().base_id, ()):
            for dependency in primary.primitives():
                if dependency.base_id not in reachable and not dependency.in_bundle:
                    reachable[dependency.base_id] = dependency
                    pending.append(dependency)
    return list(reachable.values())[1:]
