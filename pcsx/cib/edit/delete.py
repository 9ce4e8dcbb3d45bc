"""Delete resources, with their members, empty containers and all references to them.

Deleting the last member deletes its group, and deleting the content of a clone deletes the clone. A
bundle remains.
"""

from pcsx.cib.document import Cib
from pcsx.cib.edit import references
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.tree import (
    Element,
    edited,
    members,
    parent_resource,
    primitives,
    remove,
    resource,
)
from pcsx.cib.elements import RESOURCES
from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class Deleted:
    """The CIB without the resources, and a line for each deleted element."""

    cib: Cib
    notes: tuple[str, ...]


def delete(cib: Cib, id: str) -> Deleted:
    """Return *cib* without the resource *id*."""
    notes: list[str] = []
    deleted: list[str] = []

    def change(conf: Element) -> None:
        target = resource(conf, id)
        if target is None:
            raise no_such(conf, "resource", id)
        for primitive in primitives(target):
            deleted.append(str(primitive.get("id")))
        outermost = _outermost_to_delete(target)
        resources = [outermost, *outermost.iterdescendants(*RESOURCES)]
        for element in resources:
            notes.extend(references.drop(conf, str(element.get("id"))))
        notes.extend(f"Deleting Resource - {name}" for name in deleted)
        remove(outermost)

    return Deleted(edited(cib, change), tuple(notes))


def _outermost_to_delete(element: Element) -> Element:
    """Return the outermost resource that would become empty, or *element*."""
    outer = parent_resource(element)
    while outer is not None and outer.tag != "bundle" and members(outer) == [element]:
        element = outer
        outer = parent_resource(outer)
    return element
