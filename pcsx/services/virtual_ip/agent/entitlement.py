"""Decide whether a node may take back an address that has gone missing or points elsewhere.

A monitor keeps running on a node that has lost quorum, or whose service has failed, until the
cluster stops its resource. If it took the address then, it would draw the clients away from the
node that serves them.
"""

from collections.abc import Iterator
from typing import Final
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.tools import call_tool

_ACTIVE_ROLES: Final = ("Started", "Starting", "Unpromoted", "Promoting", "Promoted")


def ask_for_objection(resource: str, node: str, *, needs_quorum: bool = True) -> str:
    """Return why *node* must not take the address of *resource*, or "" if it may."""
    try:
        status = ElementTree.fromstring(call_tool("crm_mon", "--output-as=xml", "--inactive"))
        constraints = ElementTree.fromstring(
            call_tool("cibadmin", "--query", "--scope=constraints")
        )
    except ActionFailed, OSError, ElementTree.ParseError:
        return "the state of the cluster is unknown"
    return find_objection(status, constraints, resource, node, needs_quorum=needs_quorum)


def is_known_to_lack_quorum() -> bool:
    """Return whether the daemon reports that this node has no quorum."""
    try:
        summary = call_tool("crm_mon", "--output-as=xml", "--exclude=all", "--include=dc")
        return not _has_quorum(ElementTree.fromstring(summary))
    except ActionFailed, OSError, ElementTree.ParseError:
        return False


def _has_quorum(status: Element) -> bool:
    return status.find("summary/current_dc[@with_quorum='true']") is not None


def find_objection(
    status: Element, constraints: Element, resource: str, node: str, *, needs_quorum: bool = True
) -> str:
    """Return the objection that follows from crm_mon's *status* and the *constraints*, or ""."""
    if needs_quorum and not _has_quorum(status):
        return f"{node} has no quorum"

    own = [*_find_instances(status, resource, node)]
    if not any(_is_working(instance) for instance in own):
        return f"{resource} is not running on {node}"
    # The administrator may be moving the address by hand.
    if any(instance.get("managed") != "true" for instance in own):
        return f"{resource} is not managed"

    for id, role in _list_dependencies(status, constraints, resource):
        instances = [*_find_instances(status, id, node)]
        if not instances or not all(_is_working(instance) for instance in instances):
            return f"{id} is not running on {node}"
        if role in ("Promoted", "Master") and all(i.get("role") != "Promoted" for i in instances):
            return f"{id} is not promoted on {node}"
    return ""


def _find_instances(status: Element, id: str, node: str) -> Iterator[Element]:
    """Yield the primitives on *node* that are the resource *id*, or are in it."""
    for element in status.iterfind("resources//*[@id]"):
        if element.tag != "node" and _base_id(element) == id:
            for primitive in element.iter("resource"):
                if any(host.get("name") == node for host in primitive.iterfind("node")):
                    yield primitive


def _base_id(element: Element) -> str:
    return element.get("id", "").partition(":")[0]


def _is_working(primitive: Element) -> bool:
    return primitive.get("role") in _ACTIVE_ROLES and primitive.get("failed") != "true"


def _list_dependencies(
    status: Element, constraints: Element, resource: str
) -> Iterator[tuple[str, str]]:
    """Yield the resources that *resource* must run with, each with its required role or ""."""
    for group in status.iterfind("resources//group"):
        members = [_base_id(member) for member in group.iterfind("resource")]
        if resource in members:
            yield from ((member, "") for member in members[: members.index(resource)])

    for colocation in constraints.iter("rsc_colocation"):
        is_mandatory = colocation.get("score") in ("INFINITY", "+INFINITY")
        # With another node attribute, such as the site, the two need not share a node.
        is_by_node = colocation.get("node-attribute", "#uname") == "#uname"
        if is_mandatory and is_by_node and colocation.get("rsc") == resource:
            yield colocation.get("with-rsc", ""), colocation.get("with-rsc-role", "")
