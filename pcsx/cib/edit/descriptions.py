"""Read and set the description of an element, a free text that has no effect on the cluster."""

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.tree import Element, edited, refuse
from pcsx.cib.schema.grammar import GRAMMAR


def description_of(cib: Cib, id: str) -> str:
    """Return the description of the element *id*, or an empty string."""
    return _require_describable(cib.tree.find("configuration"), id).get("description") or ""


def describe(cib: Cib, id: str, text: str) -> Cib:
    """Return *cib* with the description *text* for the element *id*. An empty text removes it."""

    def change(conf: Element) -> None:
        element = _require_describable(conf, id)
        if text:
            element.set("description", text)
        elif "description" in element.attrib:
            del element.attrib["description"]

    return edited(cib, change)


def _require_describable(conf: Element | None, id: str) -> Element:
    """Return the element *id* of *conf*. Raise `Refused` if it cannot have a description."""
    matching = (
        [candidate for candidate in conf.iter("*") if candidate.get("id") == id]
        if conf is not None
        else []
    )
    for element in matching:
        shape = GRAMMAR.get(element.tag)
        if shape is not None and "description" in shape.attributes:
            return element
    if matching:
        text = f"'{id}' is a {matching[0].tag}, which cannot have a description"
        raise refuse("no-description", id, text)
    raise no_such(conf, "id", id)
