"""Validate ids, and the references from one element to another."""

import re
from collections import Counter
from collections.abc import Iterator
from typing import Final

from lxml import etree

from pcsx.cib.elements import ELEMENTS
from pcsx.cib.validation.loops import cyclic_components
from pcsx.cib.validation.pieces import Piece, PieceIndex, subject_of
from pcsx.errors import Finding

_XML_ID: Final = re.compile(r"[^\W\d][\w.\-]*")


def check_id_forms(piece: Piece) -> Iterator[Finding]:
    for name in piece.defined_ids:
        if not _XML_ID.fullmatch(name):
            yield Finding.error(
                "id-invalid",
                name,
                f"{name!r} is not a valid id: it must begin with a letter or '_', and contain "
                "only letters, digits, '_', '.' and '-'",
            )


def check_missing_ids(piece: Piece) -> Iterator[Finding]:
    for element in piece.elements:
        if (
            element.tag in ELEMENTS
            and ELEMENTS[element.tag].needs_id
            and not element.get("id")
            and not element.get("id-ref")
        ):
            yield Finding.error(
                "id-missing", subject_of(element), f"A <{element.tag}> element has no id"
            )


def check_ids(index: PieceIndex) -> Iterator[Finding]:
    seen: set[str] = set()
    for piece in index.pieces:
        for name in piece.defined_ids:
            if name in seen:
                yield Finding.error("id-twice", name, f"Duplicate id {name}")
            seen.add(name)


def check_nodes(index: PieceIndex) -> Iterator[Finding]:
    """Yield an error for each id and each name that two nodes have."""
    members = [member for piece in index.pieces for member in piece.members]
    for column, field in ((0, "id"), (1, "name")):
        for value, count in Counter(member[column] for member in members).items():
            if count > 1:
                names = ", ".join(
                    dict.fromkeys(name for id, name in members if value in (id, name))
                )
                yield Finding.error(
                    "node-twice", value, f"Two nodes have the same {field} {value}: {names}"
                )


def check_references(index: PieceIndex) -> Iterator[Finding]:
    for element in (referrer for piece in index.pieces for referrer in piece.referring):
        if (name := element.get("id-ref")) is not None:
            target = index.by_id.get(name)
            if target is None:
                yield unknown_reference(
                    element, name, f"id-ref: {element.tag} {name} does not exist"
                )
            elif target.tag != element.tag:
                yield unknown_reference(
                    element, name, f"{name} is a {target.tag}, not a {element.tag}"
                )

        template = element.get("template")
        element_id = element.get("id", "")
        if element.tag == "primitive" and template and template not in index.templates:
            yield unknown_reference(element, template, f"template {template} does not exist")

        if element.tag == "obj_ref" and element_id not in index.by_id:
            yield Finding.warning(
                "reference-unknown",
                subject_of(element),
                f"The tag refers to {element_id}, which does not exist",
            )
        if (
            element.tag in ("role", "role_ref")
            and _tag_of(index.by_id.get(element_id)) != "acl_role"
        ):
            yield unknown_reference(element, element_id, f"role {element_id} does not exist")


def unknown_reference(element: etree._Element, name: str, text: str) -> Finding:
    return Finding.error(
        "reference-unknown",
        subject_of(element),
        text,
        hint=f"Create {name} first.",
        force="reference-unknown",
    )


def _tag_of(element: etree._Element | None) -> str:
    return "" if element is None else str(element.tag)


def check_rule_loops(index: PieceIndex) -> Iterator[Finding]:
    """Yield an error for each rule that contains itself through references."""
    references: dict[str, list[str]] = {}
    for element in (referrer for piece in index.pieces for referrer in piece.referring):
        if element.tag == "rule":
            for outer in (element, *element.iterancestors("rule")):
                references.setdefault(outer.get("id", ""), []).append(element.get("id-ref", ""))
    for component in cyclic_components(references):
        name = min(component)
        yield Finding.error("rule-loop", name, f"The rule {name} refers to itself through id-ref")
