"""Make repeated `create` commands idempotent: move an existing resource into its container.

The container is the group, clone or bundle that the command names.
"""

from collections.abc import Sequence
from itertools import pairwise

from pcsx.cib.document import Cib
from pcsx.cib.edit import clones, groups, read
from pcsx.cib.edit.resources import put_in_bundle
from pcsx.cib.edit.tree import CLONES, Element, by_id, edited, parent_resource, refuse


def placed_like(present: Cib, desired: Cib, id: str, *, before: str = "", after: str = "") -> Cib:
    """Return *present* with *id* in the same container as in *desired*, if it has one there.

    In a group, any position *before* or *after* the given member is accepted, so that two commands
    that name the same neighbour do not move their resources back and forth.
    """
    current = by_id(present.tree, id)
    target = by_id(desired.tree, id)
    desired_parent = None if target is None else parent_resource(target)
    if current is None or desired_parent is None:
        return present

    current_parent = parent_resource(current)
    container = str(desired_parent.get("id"))
    if desired_parent.tag == "group":
        order = read.groups(present).get(container, [])
        if _is_in_order(order, [name for name in (after, id, before) if name]):
            return present
        return groups.add(present, container, [id], before=before, after=after)

    if desired_parent.tag in CLONES:
        is_cloned = current_parent is not None and current_parent.tag in CLONES
        return present if is_cloned else clones.clone(present, id, container, {})

    if current_parent is None:
        return edited(
            present, lambda conf: put_in_bundle(conf, container, _require_element(conf, id))
        )
    if current_parent.get("id") != container:
        raise refuse(
            "resource-inside",
            id,
            f"'{id}' is in the {current_parent.tag} '{current_parent.get('id')}'",
        )
    return present


def with_members(cib: Cib, group: str, ids: Sequence[str]) -> Cib:
    """Return *cib* with the missing *ids* added to *group*, each before its successor in *ids*."""
    for index in reversed(range(len(ids))):
        if ids[index] not in read.groups(cib).get(group, []):
            cib = groups.add(cib, group, [ids[index]], before="".join(ids[index + 1 : index + 2]))
    return cib


def with_order(cib: Cib, group: str, ids: Sequence[str]) -> Cib:
    """Return *cib* with the members *ids* of *group* in this order."""
    for first, then in pairwise(ids):
        if not _is_in_order(read.groups(cib)[group], [first, then]):
            cib = groups.add(cib, group, [then], after=first)
    return cib


def _is_in_order(members: Sequence[str], ids: Sequence[str]) -> bool:
    return [member for member in members if member in ids] == list(ids)


def _require_element(conf: Element, id: str) -> Element:
    element = by_id(conf, id)
    assert element is not None
    return element
