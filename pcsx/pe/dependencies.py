"""The resources that a primitive depends on, by groups, colocations and orders."""

from __future__ import annotations

from collections.abc import Iterator

from pcsx.pe.model import Primitive, Resource, ResourceGroup, WorkingSet
from pcsx.values import INFINITY

Relation = dict[str, list[Resource]]
"""The resources that a primitive, by its configured id, depends on."""


def relations(work: WorkingSet) -> tuple[Relation, Relation]:
    """Return the resources that start before each primitive, and those that must run beside it."""
    before: Relation = {}
    beside: Relation = {}
    for dependent, primary, is_before, is_beside in _dependencies(work):
        for id in dict.fromkeys(one.base_id for one in dependent.primitives()):
            for relation, holds in ((before, is_before), (beside, is_beside)):
                if holds:
                    relation.setdefault(id, []).append(primary)
    return before, beside


def _dependencies(work: WorkingSet) -> Iterator[tuple[Resource, Resource, bool, bool]]:
    for group in (each for top in work.resources for each in top.walk()):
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


def reached(one: Primitive, relation: Relation) -> list[Primitive]:
    """Return the primitives that *one* depends on by *relation*, directly or not."""
    found, waiting = {one.base_id: one}, [one]
    while waiting:
        for primary in relation.get(waiting.pop().base_id, ()):
            for each in primary.primitives():
                if each.base_id not in found and not each.in_bundle:
                    found[each.base_id] = each
                    waiting.append(each)
    return list(found.values())[1:]
