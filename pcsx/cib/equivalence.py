"""Compare elements by content. Ids that nothing refers to are ignored.

It shows whether a command would change anything. The order of name-value pairs and operations does
not matter, but the order in groups and resource sets does.
"""

from __future__ import annotations

from copy import deepcopy
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib, canonical
from pcsx.cib.edit.tree import CLONES, by_id, parent_resource
from pcsx.cib.elements import RESOURCES
from pcsx.values import parse_role

_NAMELESS: Final = frozenset(
    (
        "nvpair", "op", "instance_attributes", "meta_attributes", "utilization", "rule",
        "expression", "date_expression", "rsc_expression", "op_expression", "date_spec", "duration",
        "resource_set", "acl_permission",
    )
)  # fmt: skip
_UNORDERED: Final = frozenset(
    ("instance_attributes", "meta_attributes", "utilization", "operations", "primitive", "clone")
)
_WRAPPERS: Final = (*CLONES, "bundle")


def without(cib: Cib, ids: list[str]) -> Cib:
    """Return *cib* without the elements *ids*, and without clones that become empty."""

    def change(tree: etree._Element) -> None:
        for id in ids:
            element = by_id(tree, id)
            if element is None:
                continue
            around = parent_resource(element)
            parent = around.getparent() if around is not None else None
            if around is not None and parent is not None and around.tag in CLONES:
                parent.remove(around)  # a bundle can be empty
            elif (inside := element.getparent()) is not None:
                inside.remove(element)

    return cib.edited(change)


def unwrapped(cib: Cib, ids: list[str]) -> Cib:
    """Return *cib* with the resources *ids* moved out of their clones, which are deleted."""

    def change(tree: etree._Element) -> None:
        for id in ids:
            element = by_id(tree, id)
            around = parent_resource(element) if element is not None else None
            parent = around.getparent() if around is not None else None
            if element is not None and around is not None and parent is not None:
                parent.replace(around, element)

    return cib.edited(change)


def added(before: Cib, after: Cib) -> list[str]:
    """Return the ids of the children of sections, and of recipients, that only *after* has."""

    def ids(cib: Cib) -> list[str]:
        found = [*cib.tree.iterfind("configuration/*/*"), *cib.tree.iter("recipient")]
        return [element.get("id", "") for element in found]

    known = set(ids(before))
    return [id for id in ids(after) if id and id not in known]


def repeats_sibling(cib: Cib, id: str) -> bool:
    """Return whether the last child of the element *id* has the same content as an earlier one."""
    parent = by_id(cib.tree, id)
    assert parent is not None
    *earlier, last = (_essence(child) for child in parent.iterchildren("*"))
    return last in earlier


def is_like(present: Cib, wished: Cib, id: str, name: str = "") -> bool:
    """Return whether *id* in *present* has the same content as it (or *name*) in *wished*.

    If it is in another resource in *wished*, it must be so in *present* too. Otherwise its place
    does not matter.
    """
    here, there = by_id(present.tree, id), by_id(wished.tree, name or id)
    if here is None or there is None:
        return False
    around, wanted = parent_resource(here), parent_resource(there)
    if wanted is not None:
        if around is None or around.tag != wanted.tag or around.get("id") != wanted.get("id"):
            return False
        if wanted.tag in _WRAPPERS:
            here, there = around, wanted
    return _essence(here) == _essence(there)


def completed(present: Cib, wished: Cib, id: str, name: str = "") -> Cib:
    """Return *wished* plus what *present* has in the element *id* and *wished* does not mention.

    So only the options of a command are compared, and the others are not lost when the element is
    replaced.
    """

    def change(tree: etree._Element) -> None:
        here, there = by_id(present.tree, id), by_id(tree, name or id)
        if here is None or there is None or here.tag not in _COMPLETED:
            return
        _complete(there, here)
        around, wanted = parent_resource(here), parent_resource(there)
        if around is not None and wanted is not None and around.tag == wanted.tag in _WRAPPERS:
            _complete(wanted, around)

    return wished.edited(change)


_COMPLETED: Final = (
    *_WRAPPERS, "group", "primitive", "template", "alert", "recipient", "acl_role", "tag",
)  # fmt: skip
_SETS: Final = ("instance_attributes", "meta_attributes", "utilization")


def _complete(there: etree._Element, here: etree._Element) -> None:
    for attribute, value in here.items():
        if attribute != "id" and attribute not in there.attrib:
            there.set(attribute, value)
    places: dict[etree._Element, int] = {}
    for at, child in enumerate(here):
        if here.tag == "group" and child.tag in RESOURCES:
            continue  # members stay in the wished order
        alike = [own for own in there if own not in places and _thing(own) == _thing(child)]
        alike.sort(key=lambda own: own.get("interval") != child.get("interval"))
        twin = alike[0] if alike else None
        if twin is not None and twin.get("interval") != child.get("interval"):
            others = [each for each in here if _thing(each) == _thing(child) and each is not child]
            if any(each.get("interval") == twin.get("interval") for each in others):
                twin = None  # another operation with this name and role matches better
        if twin is None and child.tag in RESOURCES and here.tag != "bundle":
            continue
        if twin is None:
            twin = deepcopy(child)
            there.append(twin)
        elif child.tag in (*_SETS, "operations", "op"):
            _complete(twin, child)
        places[twin] = at
    there[:] = sorted(there, key=lambda child: places.get(child, len(here)))


def _thing(element: etree._Element) -> tuple[str, ...]:
    """Return the key that identifies *element* among its siblings."""
    tag = str(element.tag)
    match tag:
        case "nvpair":
            return tag, element.get("name", "")
        case "op":
            role = parse_role(element.get("role", "Started"))
            return tag, element.get("name", ""), str(role)
        case "recipient":
            return tag, element.get("value", "")
        case "acl_permission":
            return tag, *(str(item) for item in sorted(element.items()) if item[0] != "id")
        case "obj_ref":
            return tag, element.get("id", "")
    return (tag,)


def replaced(present: Cib, wished: Cib, id: str, name: str = "") -> Cib:
    """Return *present* with the element *id* replaced by it (or *name*) from *wished*."""
    source = by_id(wished.tree, name or id)
    assert source is not None
    wanted = parent_resource(source)

    def change(tree: etree._Element) -> None:
        target = by_id(tree, id)
        assert target is not None
        new = source
        around = parent_resource(target)
        if wanted is not None and wanted.tag in _WRAPPERS:
            new = wanted
            if around is not None and around.tag in _WRAPPERS:
                target = around
        parent = target.getparent()
        assert parent is not None
        made = deepcopy(new)
        if new is source:
            made.set("id", id)
        parent.replace(target, made)

    return present.edited(change)


def _essence(element: etree._Element) -> bytes:
    copy = deepcopy(element)
    copy.set("id", "")
    for inner in copy.iter(etree.Element):
        if inner.tag in _NAMELESS and inner is not copy:
            inner.attrib.pop("id", "")
    for inner in copy.iter(*_UNORDERED):
        if not any(child.tag in RESOURCES for child in inner):
            inner[:] = sorted(inner, key=canonical)
    for inner in copy.iter("group"):
        inner[:] = sorted(inner, key=lambda child: child.tag in RESOURCES)
    return canonical(copy)
