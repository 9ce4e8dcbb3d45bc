"""Read and print groups, clones, promotables and bundles.

group ID RSC... [description=TEXT] [meta set]... [params set]...
clone|ms|master ID RSC [description=TEXT] [meta set]... [params set]...
bundle ID ENGINE k=v... [network k=v... [port-mapping k=v...]...]
    [storage (storage-mapping k=v...)...] [meta set]... [primitive RSC]
"""

from typing import Final

from pcsx.cib.editable import Element
from pcsx.cib.elements import RESOURCES
from pcsx.shell.crm.cursor import Cursor
from pcsx.shell.crm.definition import Definition, FindAgent
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible, join_clauses
from pcsx.shell.crm.lexer import pair
from pcsx.shell.crm.nvsets import SET_TAGS, format_description, format_set, read_set
from pcsx.shell.crm.resources import SET_KEYWORDS

_CLAUSES: Final = frozenset(("params", "meta", "utilization"))
_TAGS: Final = {"group": "group", "clone": "clone", "ms": "master", "master": "master"}
_KEYWORDS: Final = {"group": "group", "clone": "clone", "master": "ms"}
ENGINES: Final = ("docker", "podman", "rkt")
_BUNDLE_CLAUSES: Final = frozenset(("network", "storage", "primitive", "meta", "params"))


def read_container(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the group or clone that the line defines."""
    tag = _TAGS[cursor.take().lower()]
    element = Element(tag, {"id": cursor.take_id()})
    members = [cursor.take_id("the id of a resource")]
    while (
        tag == "group"
        and not cursor.is_at_end
        and cursor.keyword() not in _CLAUSES
        and not cursor.is_option()
    ):
        members.append(cursor.take_id("the id of a resource"))
    _read_sets(cursor, element)
    return Definition(element, "resources", cursor.line_number, tuple(members))


def _read_sets(cursor: Cursor, element: Element) -> None:
    while not cursor.is_at_end:
        word = cursor.keyword()
        if word.startswith("description="):
            element.attributes["description"] = cursor.take().partition("=")[2]
        elif word in _CLAUSES:
            cursor.take()
            element.children.append(read_set(cursor, SET_TAGS[word], _CLAUSES))
        elif cursor.is_option():
            element.children.append(read_set(cursor, "instance_attributes", _CLAUSES))
        else:
            cursor.fail("expected meta, params or description=")


def read_bundle(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the bundle that the line defines."""
    cursor.take()
    element = Element("bundle", {"id": cursor.take_id()})
    members: list[str] = []
    sets: list[Element] = []

    while not cursor.is_at_end:
        word = cursor.keyword()
        if word in ENGINES:
            if any(child.tag in ENGINES and child.tag != word for child in element.children):
                cursor.fail("a bundle can have only one container engine")
            _read_options(cursor, _ensure_child(element, cursor.take().lower()))
        elif word == "network":
            _read_mappings(cursor, _ensure_child(element, cursor.take().lower()), "port-mapping")
        elif word == "storage":
            _read_mappings(cursor, _ensure_child(element, cursor.take().lower()), "storage-mapping")
        elif word == "primitive":
            cursor.take()
            members.append(cursor.take_id("the id of a primitive"))
        elif word in ("meta", "params"):
            cursor.take()
            sets.append(read_set(cursor, SET_TAGS[word], {*_BUNDLE_CLAUSES, *ENGINES}))
        elif word.startswith("description="):
            element.attributes["description"] = cursor.take().partition("=")[2]
        else:
            cursor.fail(f"expected {', '.join(ENGINES)}, network, storage, primitive or meta")

    if not any(child.tag in ENGINES for child in element.children):
        cursor.fail(f"expected one of {', '.join(ENGINES)}", at_end=True)
    if len(members) > 1:
        cursor.fail("a bundle can have only one primitive", at_end=True)
    element.children += sets
    return Definition(element, "resources", cursor.line_number, tuple(members))


def _ensure_child(bundle: Element, tag: str) -> Element:
    """Return the child *tag* of *bundle*, creating it unless the keyword occurred before."""
    existing = next((child for child in bundle.children if child.tag == tag), None)
    return existing or bundle.add(tag)


def _read_options(cursor: Cursor, element: Element) -> None:
    while (option := cursor.take_option()) is not None:
        element.attributes[option[0].lstrip("$")] = option[1]


def _read_mappings(cursor: Cursor, element: Element, word: str) -> None:
    _read_options(cursor, element)
    while cursor.accept(word):
        _read_options(cursor, element.add(word))


# --- printing ----------------------------------------------------------------------------------


def format_container(formatter: CrmFormatter, element: Element) -> str:
    """Return the definition of a group or clone."""
    formatter.allow_attributes(element, ("id", "description"))
    members = [child.id for child in element.children if child.tag in RESOURCES]
    if not members or (element.tag != "group" and len(members) > 1):
        raise Inexpressible
    head = " ".join([_KEYWORDS[element.tag], element.id, *members])
    return join_clauses(head, [*format_description(element), *_format_sets(formatter, element)])


def _format_sets(formatter: CrmFormatter, element: Element) -> list[str]:
    return [
        format_set(formatter, SET_KEYWORDS[child.tag], child)
        for child in element.children
        if child.tag in SET_KEYWORDS
    ]


def format_bundle(formatter: CrmFormatter, element: Element) -> str:
    """Return the definition of a bundle."""
    formatter.allow_attributes(element, ("id", "description"))
    parts = format_description(element)
    for child in element.children:
        if child.tag in (*ENGINES, "network", "storage"):
            words = [child.tag, *(formatter.value(n, v) for n, v in child.attributes.items())]
            for mapping in child.children:
                words += [mapping.tag, *(pair(n, v) for n, v in mapping.attributes.items())]
            parts.append(" ".join(words))
    parts += _format_sets(formatter, element)
    parts += [f"primitive {child.id}" for child in element.children if child.tag == "primitive"]
    return join_clauses(f"bundle {element.id}", parts)
