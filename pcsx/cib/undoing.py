"""Undo or repeat a change that made elements into which agents have written since.

An agent's value in a set of attributes stays, with the set. It goes if its resource goes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from copy import deepcopy

from lxml import etree

from pcsx.cib.document import Cib, parse_element
from pcsx.cib.patch import Edit, Patch, rebase


def rebased_around(present: Cib, patch: Patch, of_agents: Iterable[Patch]) -> Cib:
    """Return *present* after *patch*, with the values that the patches *of_agents* have added.

    Raise `Conflict` if any other change is in the way.
    """
    inserted = {each.get("id") for each in _inserted(patch.root)}
    whole = inserted | {each.get("id") for each in _inserted(patch.inverse().root)}
    added = {
        inner.get("id")
        for of_agent in of_agents
        for each in _inserted(of_agent.root)
        for inner in each.iter(etree.Element)
    }
    whole, added = whole - {None}, added - {None}
    if not (whole and added):
        return rebase(present, patch)
    kept: list[tuple[etree._Element, etree._Element, etree._Element]] = []
    """Each value that was taken out, after its owner and its set."""

    def take_out(root: etree._Element) -> None:
        for element in [each for each in root.iter(etree.Element) if each.get("id") in added]:
            block = element.getparent()
            if block is None or whole.isdisjoint(a.get("id") for a in element.iterancestors()):
                continue
            block.remove(element)
            owner = block.getparent()
            if element.tag == "nvpair" and block.get("id") in whole and owner is not None:
                kept.append((owner, block, element))
                if not len(block) and block.get("id") in inserted:
                    owner.remove(block)

    def put_back(root: etree._Element) -> None:
        for owner, block, value in kept:
            if (parent := _like(root, owner)) is not None:
                target = _like(parent, block)
                if target is None:
                    target = deepcopy(block)
                    del target[:]
                    parent.append(target)
                target.append(deepcopy(value))

    return rebase(present.edited(take_out), patch).edited(put_back)


def _like(within: etree._Element, wanted: etree._Element) -> etree._Element | None:
    """Return the element in *within* that has the tag and the id of *wanted*, or None."""
    same = (each for each in within.iter(wanted.tag) if each.get("id") == wanted.get("id"))
    return next(same, None)


def _inserted(edit: Edit | None) -> Iterator[etree._Element]:
    """Yield the elements that *edit* inserts."""
    if edit is not None:
        yield from (parse_element(each.xml.encode()) for each in edit.come if each.xml is not None)
        for inner in edit.inside:
            yield from _inserted(inner)
