"""Confine a clone, or only its promoted role, to one node."""

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import edited, section


def confine(cib: Cib, id: str, clone: str, node: str, *, only_promoted: bool) -> Cib:
    """Return *cib* with the constraint *id*. Where *clone* may not run, it is not probed either."""

    def change(configuration: etree._Element) -> None:
        constraints = section(configuration, "constraints")
        location = etree.SubElement(constraints, "rsc_location", id=id, rsc=clone)
        rule = etree.SubElement(location, "rule", id=f"{id}-rule", score="-INFINITY")
        test = {"id": f"{id}-node", "attribute": "#uname", "operation": "ne", "value": node}
        etree.SubElement(rule, "expression", test)
        if only_promoted:
            rule.set("role", "Promoted")
        else:
            location.set("resource-discovery", "never")

    return edited(cib, change)
