"""Extract small but self-contained parts of a CIB, on which the scheduler can run quickly."""

from collections.abc import Mapping
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.elements import CONSTRAINTS, RESOURCES

SAMPLE: Final = 20
"""Number of other resources to include if a change may affect all resources."""
_PER_RESOURCE_SECTIONS: Final = ("resources", "constraints")

type Sections = Mapping[str, bytes]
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
    """Return *after* without the resources and constraints that the change does not affect.

    In the result, all nodes are online and run nothing.
    """
    tree = etree.fromstring(
        b'<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration>%s</configuration>'
        b"<status/></cib>" % b"".join(after.values())
    )
    configuration, status = tree
    for node in configuration.iterfind("nodes/node"):
        state = {"id": node.get("id", ""), "uname": node.get("uname", ""), "in_ccm": "true"}
        etree.SubElement(status, "node_state", state, crmd="online", join="member")

    resources, constraints = (configuration.findall(f"{tag}/*") for tag in _PER_RESOURCE_SECTIONS)
    old = {
        etree.tostring(child)
        for tag in _PER_RESOURCE_SECTIONS
        for child in etree.fromstring(before.get(tag, b"<none/>"))
    }
    kept = {element for element in (*resources, *constraints) if etree.tostring(element) not in old}

    # Add the constraints of the changed resources, and every resource that these or a tag refer to.
    ids = {id for element in resources if element in kept for id in _ids_in(element)}
    kept.update(element for element in constraints if ids & _resources_named_by(element))
    ids.update(*(_resources_named_by(element) for element in constraints if element in kept))
    ids.update(ref.get("id", "") for ref in configuration.iterfind("tags/tag/obj_ref"))
    kept.update(
        element for element in resources if element.tag == "template" or ids & _ids_in(element)
    )

    # A change that can affect any resource is tried on a sample of them.
    others = (tag for tag in after if tag not in _PER_RESOURCE_SECTIONS)
    if any(before.get(tag) != after[tag] for tag in others) or any(
        map(_affects_many_resources, kept)
    ):
        kept.update(resources[:SAMPLE])

    for section in (element for element in configuration if element.tag in _PER_RESOURCE_SECTIONS):
        section[:] = [child for child in section if child in kept]
    return Cib(tree)


def _ids_in(resource: etree._Element) -> set[str]:
    return {element.get("id", "") for element in resource.iter(*RESOURCES)}


def _resources_named_by(constraint: etree._Element) -> set[str]:
    named = (constraint.get(name, "") for name in CONSTRAINTS.get(str(constraint.tag), ()))
    return {*named, *(ref.get("id", "") for ref in constraint.iter("resource_ref"))}


def _affects_many_resources(element: etree._Element) -> bool:
    return element.tag == "template" or element.get("rsc-pattern") is not None
