"""Structural queries on resource elements: which groups are ordered, and what is promotable."""

from collections.abc import Iterator

from lxml import etree

from pcsx.cib.elements import RESOURCES
from pcsx.values import parse_bool


def ordered_groups(root: etree._Element) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield id and members of each group below *root* that starts its members in order."""
    for group in root.iter("group"):
        if is_ordered_group(group):
            yield str(group.get("id")), tuple(str(member.get("id")) for member in _members(group))


def is_ordered_group(resource: etree._Element) -> bool:
    """Return whether *resource* is a group that starts its members in order."""
    return resource.tag == "group" and parse_bool(_meta(resource, "ordered") or "") is not False


def promotables(root: etree._Element) -> Iterator[str]:
    """Yield the ids of promotable clones and bundles, and of everything in them."""
    for clone in root.iter("clone", "master", "bundle"):
        engine = clone.find("docker") if clone.tag == "bundle" else None
        engine = clone.find("podman") if clone.tag == "bundle" and engine is None else engine
        maximum = None if engine is None else engine.get("promoted-max") or engine.get("masters")
        if (
            clone.tag == "master"
            or parse_bool(_meta(clone, "promotable") or "") is True
            or maximum not in (None, "", "0")
        ):
            yield from (str(resource.get("id")) for resource in clone.iter(*RESOURCES))


def same_group(root: etree._Element, first: str, second: str) -> bool:
    """Return whether both resources are members of the same group."""
    return any(
        {first, second} <= {str(member.get("id")) for member in _members(group)}
        for group in root.iter("group")
    )


def _members(element: etree._Element) -> list[etree._Element]:
    return [child for child in element if child.tag in RESOURCES]


def _meta(element: etree._Element, name: str) -> str | None:
    for pair in element.iterfind("meta_attributes/nvpair"):
        if pair.get("name") == name:
            return pair.get("value")
    return None
