"""Parts of a CIB that the scheduler can read on their own."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.elements import CONSTRAINTS, RESOURCES

SAMPLE: Final = 20
"""How many other resources take part if a change may concern all resources."""
_OF_SINGLE_RESOURCES: Final = ("resources", "constraints")

Sections = Mapping[str, bytes]
"""A configuration as `Cib.sections`."""


def nodes_only(cib: Cib) -> Cib:
    """Return *cib* with nothing but the nodes and whether they are online."""

    def change(tree: etree._Element) -> None:
        for section in tree.findall("configuration/*"):
            if section.tag != "nodes":
                section.clear()
        for node in (*tree.iterfind("configuration/nodes/*"), *tree.iterfind("status/*")):
            del node[:]

    return cib.edited(change)


def changed_part(before: Sections, after: Sections) -> Cib:
    """Return *after* without the resources and constraints that the change does not concern.

    All nodes are online, and run nothing.
    """
    tree = etree.fromstring(
        b'<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration>%s</configuration>'
        b"<status/></cib>" % b"".join(after.values())
    )
    configuration, status = tree
    for node in configuration.iterfind("nodes/node"):
        state = {"id": node.get("id", ""), "uname": node.get("uname", ""), "in_ccm": "true"}
        etree.SubElement(status, "node_state", state, crmd="online", join="member")
    resources, constraints = (configuration.findall(f"{tag}/*") for tag in _OF_SINGLE_RESOURCES)
    old = {
        etree.tostring(child)
        for tag in _OF_SINGLE_RESOURCES
        for child in etree.fromstring(before.get(tag, b"<none/>"))
    }
    kept = {each for each in (*resources, *constraints) if etree.tostring(each) not in old}
    ids = {id for each in resources if each in kept for id in _ids_in(each)}
    kept.update(each for each in constraints if ids & _named_by(each))
    ids.update(*(_named_by(each) for each in constraints if each in kept))
    ids.update(ref.get("id", "") for ref in configuration.iterfind("tags/tag/obj_ref"))
    kept.update(each for each in resources if each.tag == "template" or ids & _ids_in(each))
    others = (tag for tag in after if tag not in _OF_SINGLE_RESOURCES)
    if any(before.get(tag) != after[tag] for tag in others) or any(map(_concerns_many, kept)):
        kept.update(resources[:SAMPLE])
    for section in (each for each in configuration if each.tag in _OF_SINGLE_RESOURCES):
        section[:] = [child for child in section if child in kept]
    return Cib(tree)


def _ids_in(resource: etree._Element) -> set[str]:
    return {each.get("id", "") for each in resource.iter(*RESOURCES)}


def _named_by(constraint: etree._Element) -> set[str]:
    named = (constraint.get(name, "") for name in CONSTRAINTS.get(str(constraint.tag), ()))
    return {*named, *(ref.get("id", "") for ref in constraint.iter("resource_ref"))}


def _concerns_many(element: etree._Element) -> bool:
    return element.tag == "template" or element.get("rsc-pattern") is not None
