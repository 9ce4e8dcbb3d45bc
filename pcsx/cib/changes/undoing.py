"""Undo or redo a change that created elements to which agents have since added values.

A plain rebase would report these values as a conflict. They are therefore taken out, and put back
after the patch has been applied. An agent's value survives along with its set, unless its resource
is deleted.
"""

from collections.abc import Iterable, Iterator
from copy import deepcopy
from typing import Final

from lxml import etree

from pcsx.cib.changes.patch import Edit, Patch, rebase
from pcsx.cib.document import Cib, parse_element

_ATTRIBUTE_PATH: Final = (
    "configuration",
    "crm_config",
    "cluster_property_set",
    "nodes",
    "node",
    "instance_attributes",
    "nvpair",
)
"""The elements on the way from the root to a property or a node attribute."""


def rebased_around(present: Cib, patch: Patch, agent_patches: Iterable[Patch]) -> Cib:
    """Return *present* after *patch*, preserving the values added by the patches *agent_patches*.

    Raise `Conflict` if any other change is in the way.
    """
    inserted = {item.get("id") for item in _inserted_elements(patch.root)}
    affected = inserted | {item.get("id") for item in _inserted_elements(patch.inverse().root)}
    added_by_agents = {
        inner.get("id")
        for agent_patch in agent_patches
        for item in _inserted_elements(agent_patch.root)
        for inner in item.iter(etree.Element)
    }
    affected = affected - {None}
    added_by_agents = added_by_agents - {None}
    if not (affected and added_by_agents):
        return rebase(present, patch)
    kept: list[tuple[etree._Element, etree._Element, etree._Element]] = []
    """The values that were taken out, as (owner, set, value)."""

    def take_out(root: etree._Element) -> None:
        for element in [
            item for item in root.iter(etree.Element) if item.get("id") in added_by_agents
        ]:
            block = element.getparent()
            if block is None or affected.isdisjoint(
                ancestor.get("id") for ancestor in element.iterancestors()
            ):
                continue
            block.remove(element)
            owner = block.getparent()
            if element.tag == "nvpair" and block.get("id") in affected and owner is not None:
                kept.append((owner, block, element))
                if not len(block) and block.get("id") in inserted:
                    owner.remove(block)

    def put_back(root: etree._Element) -> None:
        for owner, block, value in kept:
            if (parent := _find_counterpart(root, owner)) is not None:
                target = _find_counterpart(parent, block)
                if target is None:
                    target = deepcopy(block)
                    del target[:]
                    parent.append(target)
                target.append(deepcopy(value))

    return rebase(present.edited(take_out), patch).edited(put_back)


def changed_names(present: Cib, patches: Iterable[Patch]) -> set[str]:
    """Return the names of the properties and node attributes that *patches* set or delete.

    A patch gives only the id of a value that it changes, so the name is looked up in *present*.
    """
    name_by_id = {pair.get("id"): pair.get("name", "") for pair in present.tree.iter("nvpair")}

    def names_in(edit: Edit) -> Iterator[str]:
        tag, id, _ = edit.key
        if tag == "nvpair":
            yield name_by_id.get(id, "")
        for placed in (*edit.deletions, *edit.insertions):
            if placed.xml is not None and placed.key[0] in _ATTRIBUTE_PATH:
                pairs = parse_element(placed.xml.encode()).iter("nvpair")
                yield from (pair.get("name", "") for pair in pairs)
        for inner in edit.inside:
            if inner.key[0] in _ATTRIBUTE_PATH:
                yield from names_in(inner)

    return {name for patch in patches if patch.root for name in names_in(patch.root)} - {""}


def _find_counterpart(within: etree._Element, wanted: etree._Element) -> etree._Element | None:
    """Return the element in *within* that has the tag and the id of *wanted*, or None."""
    matches = (
        element for element in within.iter(wanted.tag) if element.get("id") == wanted.get("id")
    )
    return next(matches, None)


def _inserted_elements(edit: Edit | None) -> Iterator[etree._Element]:
    """Yield the elements that *edit* inserts."""
    if edit is not None:
        yield from (
            parse_element(placed.xml.encode())
            for placed in edit.insertions
            if placed.xml is not None
        )
        for inner in edit.inside:
            yield from _inserted_elements(inner)
