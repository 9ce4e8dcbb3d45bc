"""Differences between two CIBs in the format of Pacemaker's tools (`crm_diff`, version 2).

They are for programs that exchange such files. The cluster itself uses `pcsx.cib.changes.patch`.
"""

from collections.abc import Iterator
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.errors import Finding, Refused

Element = etree._Element
VERSION: Final = ("admin_epoch", "epoch", "num_updates")


def difference(old: Element, new: Element, *, with_version: bool = True) -> Element | None:
    """Return the `diff` element that changes *old* to *new*, or None if they are equal."""
    root = etree.Element("diff", format="2")
    if with_version:
        version = etree.SubElement(root, "version")
        for tag, cib in (("source", old), ("target", new)):
            etree.SubElement(version, tag, {name: cib.get(name, "0") for name in VERSION})
    ignored = () if with_version else VERSION
    changes = [*_deletions(old, new, ""), *_changes(old, new, "", ignored)]
    root.extend(changes)
    return root if changes else None


def _path(parent: str, element: Element) -> str:
    id = element.get("id")
    return f"{parent}/{element.tag}" + (f"[@id='{id}']" if id is not None else "")


def _match_children(old: Element, new: Element) -> list[tuple[Element | None, Element]]:
    """Return each child of *new* with the corresponding child of *old*, or None."""
    known: dict[str, list[Element | None]] = {}
    for child in old:
        known.setdefault(_path("", child), []).append(child)

    pairs = []
    for child in new:
        unmatched = known.get(_path("", child))
        pairs.append((unmatched.pop(0) if unmatched else None, child))
    return pairs


def _deletions(old: Element, new: Element, parent: str) -> Iterator[Element]:
    path = _path(parent, new)
    pairs = _match_children(old, new)
    kept = [before for before, _ in pairs if before is not None]
    for child in old:
        if not any(child is survivor for survivor in kept):
            yield etree.Element("change", operation="delete", path=_path(path, child))
    for before, after in pairs:
        if before is not None:
            yield from _deletions(before, after, path)


def _changes(
    old: Element, new: Element, parent: str, ignored: tuple[str, ...] = ()
) -> Iterator[Element]:
    """Yield the modified, created and moved elements, in the order of *new*."""
    path = _path(parent, new)

    names = dict.fromkeys((*old.attrib, *new.attrib))
    differing = [
        attribute
        for attribute in names
        if attribute not in ignored and old.get(attribute) != new.get(attribute)
    ]
    if differing:
        change = etree.Element("change", operation="modify", path=path)
        listed = etree.SubElement(change, "change-list")
        for name in map(str, differing):
            value = new.get(name)
            change_attributes = {"name": name, "operation": "unset"}
            if value is not None:
                change_attributes = {"name": name, "operation": "set", "value": value}
            etree.SubElement(listed, "change-attr", change_attributes)
        result = etree.SubElement(change, "change-result")
        etree.SubElement(
            result,
            str(new.tag),
            {str(attribute): str(text) for attribute, text in new.attrib.items()},
        )
        yield change

    # `order` follows the children as the changes so far would leave them.
    pairs = _match_children(old, new)
    order = [child for child in old if any(child is before for before, _ in pairs)]
    for position, (before, after) in enumerate(pairs):
        if before is None:
            change = etree.Element("change", operation="create", path=path, position=str(position))
            change.append(_copy(after))
            order.insert(position, after)
            yield change
            continue

        if order[position] is not before:
            order.remove(before)
            order.insert(position, before)
            place = _path(path, after)
            yield etree.Element("change", operation="move", path=place, position=str(position))

        yield from _changes(before, after, path)


def _copy(element: Element) -> Element:
    return etree.fromstring(etree.tostring(element, with_tail=False))


def apply_difference(cib: Element, diff: Element) -> None:
    """Apply *diff* to *cib*. Raise `Refused` if it does not fit."""
    try:
        _apply_changes(cib, diff.findall("change"))
    # raised by an invalid name, position or element
    except (ValueError, IndexError, OverflowError) as error:
        text = f"the patch is invalid: {error}"
        raise Refused([Finding.error("patch-garbled", "", text)]) from None


def _apply_changes(cib: Element, changes: list[Element]) -> None:
    for change in changes:
        if change.get("operation") == "delete":
            target = _find_target(cib, change)
            parent = target.getparent()
            if parent is not None:
                parent.remove(target)
        elif change.get("operation") == "modify":
            target = _find_target(cib, change)
            for item in change.iterfind("change-list/change-attr"):
                name = item.get("name", "")
                value = item.get("value")
                if item.get("operation") == "set" and value is not None:
                    target.set(name, value)
                else:
                    target.attrib.pop(name, "")

    # In ascending order, so that each position counts the elements that were placed before it.
    placed = [item for item in changes if item.get("operation") in ("create", "move")]
    for change in sorted(placed, key=lambda item: int(item.get("position", "0"))):
        target = _find_target(cib, change)
        position = int(change.get("position", "0"))
        if change.get("operation") == "create":
            target.insert(position, _copy(change[0]))
        elif (parent := target.getparent()) is not None:
            parent.remove(target)
            parent.insert(position, target)


def _find_target(cib: Element, change: Element) -> Element:
    path = change.get("path", "")
    try:
        matches = cib.xpath(path)
    except etree.XPathError:
        matches = None
    if not isinstance(matches, list) or not matches or not isinstance(matches[0], etree._Element):
        text = f"the patch does not apply: {path} does not exist"
        raise Refused([Finding.error("patch-garbled", path, text)])
    return matches[0]


def plain_tree(cib: Cib) -> Element:
    """Return the CIB without comments, as other programs read it."""
    return read_element(cib.to_bytes())


def read_element(text: bytes) -> Element:
    """Parse *text* as an element. Raise `Refused` if it is not valid XML."""
    parser = etree.XMLParser(
        remove_blank_text=True, remove_comments=True, resolve_entities=False, no_network=True
    )
    try:
        return etree.fromstring(text, parser)
    except etree.XMLSyntaxError as error:
        raise Refused([Finding.error("cib-not-xml", "", f"invalid XML: {error}")]) from None


def text_of(element: Element) -> str:
    """Return *element* as indented XML."""
    return str(etree.tostring(element, encoding="unicode", pretty_print=True))
