"""Exempt per-node triggers, such as OpenStack's for unfencing, from the forecast."""

from collections.abc import Iterator

from lxml import etree

from pcsx.cib.document import Cib


def exempt_triggers(cib: Cib, option: str) -> Cib:
    """Return *cib* with the meta attribute *option* set to false on each trigger."""

    def change(tree: etree._Element) -> None:
        for clone in [*_find_triggers(tree)]:
            id = f"{clone.get('id')}-{option}"
            block = etree.SubElement(clone, "meta_attributes", id=f"{id}-set")
            etree.SubElement(block, "nvpair", id=id, name=option, value="false")

    return cib.edited(change) if [*_find_triggers(cib.tree)] else cib


def _find_triggers(tree: etree._Element) -> Iterator[etree._Element]:
    """Yield the Dummy clones that are confined to some nodes, and not even probed on the others."""
    confined = {
        location.get("rsc")
        for location in tree.iterfind("configuration/constraints/rsc_location")
        if location.get("resource-discovery") in ("never", "exclusive")
    }
    # Any other agent might serve clients, whose outage must be reported.
    for clone in tree.iterfind("configuration/resources/clone/primitive[@type='Dummy']/.."):
        if clone.get("id") in confined:
            yield clone
