"""Find the few elements that an edit modifies, so that validation can skip the rest of the CIB.

Most changes set a value in one resource or one set of options. Checks that look at a single child
of a section then only need to run on those children.
"""

from pcsx.cib.changes.patch import Edit, edits_inside
from pcsx.cib.document import Cib
from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class ChangedElement:
    """A changed child of *section* (a tag): its canonical text before and after."""

    section: str
    before: bytes
    after: bytes


def touched_children(old: Cib, new: Cib, edit: Edit | None) -> list[ChangedElement] | None:
    """Return the children of sections that *edit* modifies in turning *old* into *new*.

    Return None if *edit* is unknown, if it changes anything else (by adding or deleting children,
    or changing a section's attributes), or if the children have no unique ids.
    """
    edits = edits_inside(edit) if edit is not None else None
    if edits is None or not (old.sections and new.sections):
        return None
    changed = []
    for place in edits:
        before = old.child(place)
        after = new.child(place)
        if before is None or after is None:
            return None
        changed.append(ChangedElement(place[0], before.text, after.text))
    return changed
