"""Warnings about changes that are valid, but are almost always a mistake."""

from __future__ import annotations

from collections.abc import Iterator

from pcsx.cib.document import Cib
from pcsx.cib.edit.read import node_names
from pcsx.cib.elements import RESOURCES
from pcsx.cib.options import META
from pcsx.errors import Finding, added_findings
from pcsx.shell.change.hazards import hazards


def new_mistakes(base: Cib | None, new: Cib) -> list[Finding]:
    """Return the warnings for *new* that *base* does not have."""
    current = list(_find_mistakes(new))
    known = _find_mistakes(base) if current and base is not None else ()
    return list(added_findings(known, current))


def _find_mistakes(cib: Cib) -> Iterator[Finding]:
    yield from _misspelt_meta(cib)
    yield from hazards(cib)
    resources = {
        str(element.get("id")): element
        for section in cib.tree.iterfind("configuration/resources")
        for element in section.iter(*RESOURCES)
    }
    for name in node_names(cib):
        if name in resources and resources[name].get("type") != "remote":
            text = (
                f"the resource {name} has the same name as a node, which will make messages "
                "ambiguous"
            )
            hint = f"pcsx configure rename {name} NEW"
            yield Finding.warning("named-like-node", name, text, hint=hint)
    for element in cib.tree.iterfind("configuration/constraints/rsc_colocation"):
        id, operands = str(element.get("id")), (element.get("rsc", ""), element.get("with-rsc", ""))
        for inner, outer in (operands, operands[::-1]):
            parents = resources[inner].iterancestors(*RESOURCES) if inner in resources else ()
            if any(parent.get("id") == outer for parent in parents):
                text = f"{id}: {inner} is part of {outer}, so the resource is colocated with itself"
                yield Finding.warning("colocation-self", id, text)


def _misspelt_meta(cib: Cib) -> Iterator[Finding]:
    names = {
        str(pair.get("name"))
        for pairs in cib.tree.iter("meta_attributes")
        for pair in pairs.iterchildren("nvpair")
    }
    for name in sorted(names - set(META)):
        from difflib import get_close_matches  # slow to load and rarely needed

        if similar := get_close_matches(name, META, 1, 0.85):
            text = f"the meta attribute {name} has no effect. Did you mean: {similar[0]}?"
            yield Finding.warning("meta-unknown", name, text)
