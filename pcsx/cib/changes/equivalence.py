"""Compare and merge elements by content, ignoring generated ids.

Commands use this to be idempotent: they compare the `present` CIB with the `desired` one to see
whether anything would change. The order of name-value pairs and operations does not matter, but the
order within groups and resource sets does.
"""

from copy import deepcopy
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib, canonical
from pcsx.cib.edit.tree import CLONES, by_id, parent_resource
from pcsx.cib.elements import RESOURCES
from pcsx.values import parse_role

_TAGS_WITH_GENERATED_IDS: Final = frozenset(
    (
        "nvpair",
        "op",
        "instance_attributes",
        "meta_attributes",
        "utilization",
        "rule",
        "expression",
        "date_expression",
        "rsc_expression",
        "op_expression",
        "date_spec",
        "duration",
        "resource_set",
        "acl_permission",
    )
)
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
            wrapper = parent_resource(element)
            parent = wrapper.getparent() if wrapper is not None else None
            if wrapper is not None and parent is not None and wrapper.tag in CLONES:
                parent.remove(wrapper)  # a bundle can be empty
            elif (container := element.getparent()) is not None:
                container.remove(element)

    return cib.edited(change)


def unwrapped(cib: Cib, ids: list[str]) -> Cib:
    """Return *cib* with the resources *ids* moved out of their clones, which are deleted."""

    def change(tree: etree._Element) -> None:
        for id in ids:
            element = by_id(tree, id)
            wrapper = parent_resource(element) if element is not None else None
            parent = wrapper.getparent() if wrapper is not None else None
            if element is not None and wrapper is not None and parent is not None:
                parent.replace(wrapper, element)

    return cib.edited(change)


def added(before: Cib, after: Cib) -> list[str]:
    """Return the ids of the children of sections, and of recipients, that only *after* has."""

    def ids(cib: Cib) -> list[str]:
        elements = [*cib.tree.iterfind("configuration/*/*"), *cib.tree.iter("recipient")]
        return [element.get("id", "") for element in elements]

    known = set(ids(before))
    return [id for id in ids(after) if id and id not in known]


def repeats_sibling(cib: Cib, id: str) -> bool:
    """Return whether the last child of the element *id* has the same content as an earlier one."""
    parent = by_id(cib.tree, id)
    assert parent is not None
    *earlier, last = (_normalized_xml(child) for child in parent.iterchildren("*"))
    return last in earlier


def is_like(present: Cib, desired: Cib, id: str, name: str = "") -> bool:
    """Return whether *id* in *present* has the same content as *name* (default: *id*) in *desired*.

    If it has a parent resource in *desired*, it must have the same parent in *present*. Otherwise
    its position does not matter.
    """
    current = by_id(present.tree, id)
    target = by_id(desired.tree, name or id)
    if current is None or target is None:
        return False
    current_parent = parent_resource(current)
    target_parent = parent_resource(target)
    if target_parent is not None:
        if (
            current_parent is None
            or current_parent.tag != target_parent.tag
            or current_parent.get("id") != target_parent.get("id")
        ):
            return False
        if target_parent.tag in _WRAPPERS:
            current = current_parent
            target = target_parent
    return _normalized_xml(current) == _normalized_xml(target)


def completed(present: Cib, desired: Cib, id: str, name: str = "") -> Cib:
    """Return *desired*, with the settings of *id* that only *present* has added to it.

    That way only the options given in a command are compared, and the others survive when the
    element is replaced.
    """

    def change(tree: etree._Element) -> None:
        current = by_id(present.tree, id)
        target = by_id(tree, name or id)
        if current is None or target is None or current.tag not in _MERGEABLE_TAGS:
            return
        _merge_missing(target, current)
        current_parent = parent_resource(current)
        target_parent = parent_resource(target)
        if (
            current_parent is not None
            and target_parent is not None
            and current_parent.tag == target_parent.tag
            and current_parent.tag in _WRAPPERS
        ):
            _merge_missing(target_parent, current_parent)

    return desired.edited(change)


_MERGEABLE_TAGS: Final = (
    *_WRAPPERS,
    "group",
    "primitive",
    "template",
    "alert",
    "recipient",
    "acl_role",
    "tag",
)
_SETS: Final = ("instance_attributes", "meta_attributes", "utilization")


def _merge_missing(target: etree._Element, current: etree._Element) -> None:
    """Add to *target* what only *current* has, and put its children in the order of *current*."""
    for attribute, value in current.items():
        if attribute != "id" and attribute not in target.attrib:
            target.set(attribute, value)

    original_index: dict[etree._Element, int] = {}
    for index, child in enumerate(current):
        if current.tag == "group" and child.tag in RESOURCES:
            continue  # members keep the desired order

        # Prefer the counterpart with the same interval, which is what tells operations apart.
        candidates = [
            candidate
            for candidate in target
            if candidate not in original_index and _sibling_key(candidate) == _sibling_key(child)
        ]
        candidates.sort(key=lambda candidate: candidate.get("interval") != child.get("interval"))
        match = candidates[0] if candidates else None
        if match is not None and match.get("interval") != child.get("interval"):
            others = [
                sibling
                for sibling in current
                if _sibling_key(sibling) == _sibling_key(child) and sibling is not child
            ]
            if any(sibling.get("interval") == match.get("interval") for sibling in others):
                match = None  # another operation with this name and role matches better

        if match is None and child.tag in RESOURCES and current.tag != "bundle":
            continue
        if match is None:
            match = deepcopy(child)
            target.append(match)
        elif child.tag in (*_SETS, "operations", "op"):
            _merge_missing(match, child)
        original_index[match] = index

    target[:] = sorted(target, key=lambda child: original_index.get(child, len(current)))


def _sibling_key(element: etree._Element) -> tuple[str, ...]:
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


def replaced(present: Cib, desired: Cib, id: str, name: str = "") -> Cib:
    """Return *present* with the element *id* replaced by *name* (default: *id*) from *desired*."""
    source = by_id(desired.tree, name or id)
    assert source is not None
    source_parent = parent_resource(source)

    def change(tree: etree._Element) -> None:
        target = by_id(tree, id)
        assert target is not None
        new = source
        current_parent = parent_resource(target)
        if source_parent is not None and source_parent.tag in _WRAPPERS:
            new = source_parent
            if current_parent is not None and current_parent.tag in _WRAPPERS:
                target = current_parent
        parent = target.getparent()
        assert parent is not None
        copy = deepcopy(new)
        if new is source:
            copy.set("id", id)
        parent.replace(target, copy)

    return present.edited(change)


def _normalized_xml(element: etree._Element) -> bytes:
    copy = deepcopy(element)
    copy.set("id", "")
    for inner in copy.iter(etree.Element):
        if inner.tag in _TAGS_WITH_GENERATED_IDS and inner is not copy:
            inner.attrib.pop("id", "")
    for inner in copy.iter(*_UNORDERED):
        if not any(child.tag in RESOURCES for child in inner):
            inner[:] = sorted(inner, key=canonical)

    # In a group, the members go last and keep their order, because the sort is stable.
    for inner in copy.iter("group"):
        inner[:] = sorted(inner, key=lambda child: child.tag in RESOURCES)
    return canonical(copy)
