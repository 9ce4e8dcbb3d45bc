"""Put existing resources where a repeated command names them: in a group, a clone or a bundle."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from pcsx.cib.document import Cib
from pcsx.cib.edit import clones, groups, read
from pcsx.cib.edit.resources import put_in_bundle
from pcsx.cib.edit.tree import CLONES, Element, by_id, edited, parent_resource, refuse


def placed_like(present: Cib, wished: Cib, id: str, *, before: str = "", after: str = "") -> Cib:
    """Return *present* with *id* in the container that it has in *wished*, if it has one there.

    In a group it may be anywhere *before* or *after* the other member. So two commands that name
    the same neighbour do not move their resources back and forth.
    """
    here, there = by_id(present.tree, id), by_id(wished.tree, id)
    wanted = None if there is None else parent_resource(there)
    if here is None or wanted is None:
        return present
    around, container = parent_resource(here), str(wanted.get("id"))
    if wanted.tag == "group":
        order = read.groups(present).get(container, [])
        if _is_in_order(order, [name for name in (after, id, before) if name]):
            return present
        return groups.add(present, container, [id], before=before, after=after)
    if wanted.tag in CLONES:
        is_cloned = around is not None and around.tag in CLONES
        return present if is_cloned else clones.clone(present, id, container, {})
    if around is None:
        return edited(present, lambda conf: put_in_bundle(conf, container, _element(conf, id)))
    if around.get("id") != container:
        raise refuse("resource-inside", id, f"'{id}' is in the {around.tag} '{around.get('id')}'")
    return present


def with_members(cib: Cib, group: str, ids: Sequence[str]) -> Cib:
    """Return *cib* with those of *ids* added to *group* that it lacks, each before the next one."""
    for at in reversed(range(len(ids))):
        if ids[at] not in read.groups(cib).get(group, []):
            cib = groups.add(cib, group, [ids[at]], before="".join(ids[at + 1 : at + 2]))
    return cib


def with_order(cib: Cib, group: str, ids: Sequence[str]) -> Cib:
    """Return *cib* with the members *ids* of *group* in this order."""
    for first, then in pairwise(ids):
        if not _is_in_order(read.groups(cib)[group], [first, then]):
            cib = groups.add(cib, group, [then], after=first)
    return cib


def _is_in_order(members: Sequence[str], ids: Sequence[str]) -> bool:
    return [member for member in members if member in ids] == list(ids)


def _element(conf: Element, id: str) -> Element:
    found = by_id(conf, id)
    assert found is not None
    return found
