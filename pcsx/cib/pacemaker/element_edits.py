"""The edits of Pacemaker's `cibadmin`: create, modify, replace, delete, patch.

Each function changes a copy of the tree according to the command-line options, and raises
`ElementEditError` if this is impossible. The caller validates the result.
"""

import re
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.pacemaker_diff import VERSION, apply_difference
from pcsx.cib.resources import drbd_fences
from pcsx.values import parse_count

Element = etree._Element
_SECTIONS: Final = (
    "configuration",
    "nodes",
    "resources",
    "constraints",
    "crm_config",
    "rsc_defaults",
    "op_defaults",
    "acls",
    "fencing-topology",
    "tags",
    "alerts",
    "status",
)
_REQUIRED_SECTIONS: Final = ("crm_config", "nodes", "resources", "constraints", "status")


class EditFailure(Enum):
    """Reasons why an edit is impossible. `OLD` means an outdated version."""

    USAGE = "usage"
    INVALID = "invalid"
    MISSING = "missing"
    EXISTS = "exists"
    OLD = "old"


class ElementEditError(Exception):
    """The edit cannot be applied. The message gives the reason."""

    def __init__(self, kind: EditFailure, text: str) -> None:
        super().__init__(text)
        self.kind = kind


def path_of(element: Element) -> str:
    """Return the XPath of *element*, with the ids of its ancestors."""
    steps = [element, *element.iterancestors()][::-1]
    return "".join(f"/{e.tag}" + (f"[@id='{e.get('id')}']" if e.get("id") else "") for e in steps)


def without_children(element: Element) -> str:
    """Return *element* as text, without its children."""
    shallow = etree.Element(str(element.tag))
    for name, value in element.attrib.items():
        shallow.set(name, value)
    return str(etree.tostring(shallow, encoding="unicode"))


def matches(root: Element, path: str) -> list[Element]:
    try:
        result = root.xpath(path)
    except etree.XPathError as error:
        raise ElementEditError(
            EditFailure.USAGE, f"'{path}' is not a valid XPath: {error}"
        ) from None
    items = result if isinstance(result, list) else []
    return [item for item in items if isinstance(item, etree._Element)]


def _parse_input(options: Mapping[str, str]) -> Element:
    if "xml-text" not in options:
        raise ElementEditError(
            EditFailure.USAGE, "missing element: use --xml-text, --xml-file or --xml-pipe"
        )

    try:
        parser = etree.XMLParser(
            remove_pis=True,
            encoding="utf-8",  # overrides the declaration, which described the file
            remove_blank_text=True,
            remove_comments=True,
            resolve_entities=False,
            no_network=True,
        )
        element = etree.fromstring(options["xml-text"].strip().encode(), parser)
    except etree.XMLSyntaxError as error:
        raise ElementEditError(
            EditFailure.INVALID, f"the element is not valid XML: {error}"
        ) from None

    if getattr(element.getroottree().docinfo, "doctype", ""):
        raise ElementEditError(EditFailure.INVALID, "the element has a DTD, which is not allowed")
    return element


def is_by_name(command: str, options: Mapping[str, str]) -> bool:
    """Return whether the valid edit *command* singles out what it changes, as opposed to loading
    XML in bulk.
    """
    if command in ("delete", "delete-all"):
        return True
    if command == "erase":
        return False

    element = _parse_input(options)
    if element.get("id", "").startswith(drbd_fences.PREFIX):
        return True
    if command in ("create", "modify"):
        return len(list(element.iter("nvpair"))) == 1
    return element.tag == "nvpair"


def _section(root: Element, options: Mapping[str, str], *, make: bool = False) -> Element | None:
    """Return the section given by --scope, or None without this option."""
    name = options.get("scope", "")
    if not name:
        return None
    section = root if name == "cib" else next(root.iter(name), None)
    if section is None and name in _SECTIONS and make:
        configuration = root.find("configuration")
        assert configuration is not None
        section = etree.SubElement(configuration, name)
    if section is None:
        raise ElementEditError(EditFailure.MISSING, "No such device or address")
    return section


def _find_matching(root: Element, wanted: Element) -> Element | None:
    """Return the element of *root* with the tag and the id of *wanted*."""
    for element in root.iter(str(wanted.tag)):
        if wanted.get("id") is None or element.get("id") == wanted.get("id"):
            return element
    return None


def _create(root: Element, options: Mapping[str, str]) -> None:
    new = _parse_input(options)
    section = _section(root, options, make=True)
    if section is None:
        section = _find_matching(root, new) if new.get("id") is None else None
    if section is None:
        raise ElementEditError(EditFailure.MISSING, "No such device or address")
    additions = list(new) if new.tag == section.tag else [new]
    for element in additions:
        if element.get("id") is not None and _find_matching(section, element) is not None:
            raise ElementEditError(
                EditFailure.EXISTS, f"File exists ({element.tag} {element.get('id')})"
            )
        section.append(element)


def _modify(root: Element, options: Mapping[str, str]) -> None:
    new = _parse_input(options)
    section = _section(root, options, make="allow-create" in options)
    old = _find_matching(section if section is not None else root, new)
    if old is None and "allow-create" in options and section is not None:
        section.append(new)
    elif old is None:
        raise ElementEditError(EditFailure.MISSING, "No such device or address")
    else:
        _merge(old, new)


def _merge(old: Element, new: Element) -> None:
    for name, value in new.attrib.items():
        old.set(name, _apply_increment(old, str(name), str(value)))
    for child in list(new):
        known = next((e for e in old if (e.tag, e.get("id")) == (child.tag, child.get("id"))), None)
        if known is None:
            old.append(child)
        else:
            _merge(known, child)


def _apply_increment(old: Element, name: str, value: str) -> str:
    """Return *value*, or for `NAME++` and `NAME+=NUMBER` the sum with the attribute's number."""
    step = re.fullmatch(rf"{re.escape(name)}\+(?:\+|=([0-9]{{1,18}}))", value)
    if step is None:
        return value
    return str((parse_count(old.get(name, "")) or 0) + int(step[1] or 1))


def _replace(root: Element, options: Mapping[str, str]) -> None:
    replacement = _parse_input(options)
    section = _section(root, options)
    old: Element | None
    new: Element | None = replacement
    if replacement.tag == "cib":
        if _version(replacement) < _version(root):
            raise ElementEditError(EditFailure.OLD, "Update was older than existing configuration")
        old = section if section is not None else root.find("configuration")
        new = next(replacement.iter(str(old.tag)), None) if old is not None else None
    elif "xpath" in options:
        old = next(iter(matches(root, options["xpath"])), None)
    else:
        old = _find_matching(section if section is not None else root, replacement)
    if old is None or new is None or (parent := old.getparent()) is None:
        raise ElementEditError(EditFailure.MISSING, "No such device or address")
    parent.replace(old, new)


def _version(cib: Element) -> list[int]:
    numbers = [parse_count(cib.get(name) or "0") for name in VERSION]
    if None in numbers:
        raise ElementEditError(
            EditFailure.INVALID, f"{VERSION[numbers.index(None)]} is not an integer"
        )
    return [number or 0 for number in numbers]


def _delete(root: Element, options: Mapping[str, str]) -> None:
    if "xpath" in options:
        matching = matches(root, options["xpath"])
    else:
        wanted = _parse_input(options)
        section = _section(root, options)
        matching = [
            element
            for element in (section if section is not None else root).iter(str(wanted.tag))
            if all(element.get(name) == value for name, value in wanted.attrib.items())
        ]
    deletions = matching if "delete-all" in options else matching[:1]
    for element in deletions:
        if (parent := element.getparent()) is not None:
            parent.remove(element)


def _erase(root: Element, options: Mapping[str, str]) -> None:
    """Empty all sections except the nodes, which are the cluster's members."""
    for section in root.iterfind("configuration/*"):
        if section.tag != "nodes":
            del section[:]


def emptied(cib: Cib) -> Cib:
    """Return *cib* with nothing in it, as `cibadmin --erase` leaves a file: nodes are gone, too."""

    def change(root: Element) -> None:
        for section in [*root.iterfind("configuration/*"), *root.iterfind("status")]:
            del section[:]
            if (
                section.tag not in _REQUIRED_SECTIONS
                and (parent := section.getparent()) is not None
            ):
                parent.remove(section)

    return cib.edited(change)


def _patch(root: Element, options: Mapping[str, str]) -> None:
    diff = _parse_input(options)
    source = diff.find("version/source")
    version = _version(root)
    if source is not None and _version(source) != version:
        raise ElementEditError(EditFailure.OLD, "Update was older than existing configuration")
    apply_difference(root, diff)
    for name, number in zip(VERSION, version, strict=True):  # the commit increases them
        root.set(name, str(number))


type _Edit = Callable[[Element, Mapping[str, str]], None]
EDITS: Final[dict[str, _Edit]] = {
    "create": _create,
    "modify": _modify,
    "replace": _replace,
    "delete": _delete,
    "delete-all": _delete,
    "patch": _patch,
    "erase": _erase,
}
"""The edit of each command. It changes a copy of the tree."""
