"""The location constraints with which DRBD's fence-peer handler bans a peer that has outdated data.

They are running state. Once the primary is lost, nothing else knows that its peer has missed
writes, so without the constraint the peer would be promoted. An old constraint that came back would
ban the node that has the current data now. Only a command that names one may change it.
"""

from copy import deepcopy
from typing import Final

from lxml import etree

from pcsx.cib.changes.patch import BOOKKEEPING, Edit
from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import Element, edited, remove, section

PREFIX: Final = "drbd-fence-by-handler-"
"""Begins the ids of such a constraint, its rule and its expressions. They end with the clone's."""


def fences_of(root: Element) -> dict[str, Element]:
    """Return the fence constraints below *root*, by id."""
    locations = root.iterfind(".//constraints/rsc_location")
    return {id: item for item in locations if (id := item.get("id", "")).startswith(PREFIX)}


def changes_only_fences(edit: Edit | None) -> bool:
    """Return whether *edit* changes fence constraints and nothing else."""
    if edit is None or edit.key[1].startswith(PREFIX):
        return edit is not None
    return (
        all(change.name in BOOKKEEPING for change in edit.attributes)
        and all(placed.key[1].startswith(PREFIX) for placed in (*edit.deletions, *edit.insertions))
        and all(map(changes_only_fences, edit.inside))
    )


def with_fences_of(cib: Cib, current: Cib) -> Cib:
    """Return *cib* with the fence constraints of *current*.

    A resource that is new to the cluster keeps its saved ones, which are all that is known of it.
    """
    saved = fences_of(cib.tree)
    live = fences_of(current.tree)
    if not (saved or live):
        return cib

    def replace_fences(conf: Element) -> None:
        for fence in fences_of(conf).values():
            if _counterpart(fence, cib, current):
                remove(fence)
        constraints = section(conf, "constraints")
        for fence in live.values():
            if clone := _counterpart(fence, current, cib):
                position = len(list(fence.itersiblings(preceding=True)))
                constraints.insert(position, _copy_for(fence, clone))

    return edited(cib, replace_fences)


def _counterpart(fence: Element, source: Cib, target: Cib) -> str:
    """Return the id in *target* of the resource that *fence* bans in *source*, or "".

    A clone with another id is still the same if its primitive is, because DRBD keeps running then.
    """
    banned = fence.get("rsc", "")
    ids = _primitives_by_top(source).get(banned, set())
    candidates = _primitives_by_top(target)
    same = (top for top, inner in candidates.items() if inner & ids)
    return banned if banned in candidates else next(same, "")


def _primitives_by_top(cib: Cib) -> dict[str, set[str]]:
    return {
        top.get("id", ""): {primitive.get("id", "") for primitive in top.iter("primitive")}
        for top in cib.tree.iterfind("configuration/resources/*")
    }


def _copy_for(fence: Element, clone: str) -> Element:
    """Return *fence* for *clone*, with the ids by which the handler will find and remove it."""
    copy = deepcopy(fence)
    suffix = f"-{fence.get('rsc')}"
    copy.set("rsc", clone)
    for element in copy.iter(etree.Element):
        if (id := element.get("id", "")).endswith(suffix):
            element.set("id", f"{id.removesuffix(suffix)}-{clone}")
    return copy
