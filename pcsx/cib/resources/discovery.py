"""Find the resources that `resource-discovery` keeps the cluster from looking for on a node.

There, the same service is the machine's own business. The scheduler decides this exactly. This
module serves the daemon, and errs on the side of leaving a service alone.
"""

from collections.abc import Collection

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.evaluate import RuleContext, passes
from pcsx.cib.objects.constraints import LocationConstraint
from pcsx.cib.objects.document import Document

_RESTRICTIONS = "configuration/constraints/rsc_location[@resource-discovery]"


def find_undiscovered(cib: Cib, ids: Collection[str], node: RuleContext) -> set[str]:
    """Return those of the primitives *ids* that are not probed on the *node*."""
    if not ids or cib.tree.find(_RESTRICTIONS) is None:
        return set()

    document = Document(cib)
    never: set[str] = set()
    exclusive: set[str] = set()
    exclusive_here: set[str] = set()
    for element in cib.tree.iterfind(_RESTRICTIONS):
        location = document.find(LocationConstraint, element.get("id", ""))
        if location is None:
            continue

        affected = _list_affected(cib, element, ids)
        is_here = _selects(location, node, document)
        if location.resource_discovery == "never" and is_here:
            never |= affected
        elif location.resource_discovery == "exclusive":
            exclusive |= affected
            if is_here:
                exclusive_here |= affected
    return never | (exclusive - exclusive_here)


def _selects(location: LocationConstraint, node: RuleContext, document: Document) -> bool:
    if location.node is not None:
        return location.node.lower() == (node.attributes or {}).get("#uname", "").lower()
    return any(passes(rule, node, document) for rule in location.rules)


def _list_affected(cib: Cib, location: etree._Element, ids: Collection[str]) -> set[str]:
    """Return those of *ids* that *location* may apply to."""
    names = {location.get("rsc"), *(ref.get("id") for ref in location.iter("resource_ref"))}

    affected = set()
    for resource in cib.tree.iterfind("configuration/resources//*[@id]"):
        if resource.get("id") in names and resource.tag != "template":
            affected |= {primitive.get("id", "") for primitive in resource.iter("primitive")}

    # It names a pattern, a tag or a template. A user's pattern could block the daemon.
    return affected.intersection(ids) if affected else set(ids)
