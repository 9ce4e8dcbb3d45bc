"""Edit nodes: their entries, permanent attributes (including standby) and utilization."""

import re
from collections.abc import Sequence
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.tree import (
    Element,
    Pairs,
    edited,
    free_id,
    pairs_of,
    put_pairs,
    remove,
    section,
)
from pcsx.cib.nodes.members import members_of

RESTART_MAINTENANCE_ID: Final = "pcsx-restart-maintenance"
"""How the id of a maintenance begins that ends with a restart of the daemon (`restarts.py`)."""


def _find_node(conf: Element, name: str) -> Element | None:
    for node in conf.iterfind("nodes/node"):
        if node.get("uname") == name:
            return node
    return None


def remote_names(cib: Cib) -> list[str]:
    """Return the names of remote and guest nodes, which resources define."""
    conf = cib.tree.find("configuration")
    return [] if conf is None else _remote_names(conf)


def forget(cib: Cib, name: str) -> Cib:
    """Return *cib* without the node *name*, its attributes and its utilization."""

    def change(conf: Element) -> None:
        node = _find_node(conf, name)
        if node is not None:
            remove(node)

    return edited(cib, change)


def _remote_names(conf: Element) -> list[str]:
    names = []
    for primitive in conf.iterfind("resources//primitive"):
        if primitive.get("provider") == "pacemaker" and primitive.get("type") == "remote":
            names.append(str(primitive.get("id")))
        guest = pairs_of(primitive, "meta_attributes").get("remote-node")
        if guest:
            names.append(guest)
    return names


def _require_node(conf: Element, name: str) -> Element:
    """Return the element of the node *name*. For a remote node, create it if necessary."""
    node = _find_node(conf, name)
    if node is not None:
        return node
    if name in _remote_names(conf):
        return etree.SubElement(section(conf, "nodes"), "node", id=name, uname=name, type="remote")
    raise no_such(conf, "node", name)


def set_attributes(cib: Cib, name: str, values: Pairs) -> Cib:
    """Return *cib* with new attributes of the node *name*. An empty value removes one."""

    def change(conf: Element) -> None:
        _set_values(conf, _require_node(conf, name), values)

    return edited(cib, change)


def _set_values(
    conf: Element, node: Element, values: Pairs, tag: str = "instance_attributes", suffix: str = ""
) -> None:
    """Set *values* in the set *tag* of *node*. The id of a new set ends with *suffix*."""
    attribute_set = node.find(tag)
    if attribute_set is None:
        if not any(values.values()):
            return
        attribute_set = etree.SubElement(
            node, tag, id=free_id(conf, f"nodes-{node.get('id')}{suffix}")
        )
    for pair in attribute_set.findall("nvpair"):
        # A maintenance that is requested during a restart needs a new id, or it would end with it.
        if pair.get("name") in values and pair.get("id", "").startswith(RESTART_MAINTENANCE_ID):
            remove(pair)
    put_pairs(conf, attribute_set, values)


def set_utilization(cib: Cib, name: str, values: Pairs) -> Cib:
    """Return *cib* with a new utilization of the node *name*. An empty value removes one."""

    def change(conf: Element) -> None:
        _set_values(conf, _require_node(conf, name), values, "utilization", "-utilization")

    return edited(cib, change)


def set_on_all(cib: Cib, names: Sequence[str], values: Pairs) -> Cib:
    """Return *cib* with *values* on each of the nodes. The error lists all unknown nodes."""

    def change(conf: Element) -> None:
        remote = _remote_names(conf)
        missing = [n for n in names if _find_node(conf, n) is None and n not in remote]
        if missing:
            raise no_such(conf, "node", *missing)
        for name in names:
            _set_values(conf, _require_node(conf, name), values)

    return edited(cib, change)


def attributes(cib: Cib) -> dict[str, dict[str, str]]:
    """Return the permanent attributes of every node."""
    return _values_by_node(cib, "instance_attributes")


def utilization(cib: Cib) -> dict[str, dict[str, str]]:
    """Return the utilization of every node."""
    return _values_by_node(cib, "utilization")


def _values_by_node(cib: Cib, tag: str) -> dict[str, dict[str, str]]:
    conf = cib.tree.find("configuration")
    if conf is None:
        return {}
    return {str(node.get("uname")): pairs_of(node, tag) for node in conf.iterfind("nodes/node")}


def with_core_node(cib: Cib, id: str, name: str) -> Cib:
    """Return *cib* with the cluster node *name*, which is added if it does not exist."""

    def change(conf: Element) -> None:
        if _find_node(conf, name) is None:
            etree.SubElement(section(conf, "nodes"), "node", id=id, uname=name)

    return edited(cib, change)


def with_node_id(cib: Cib, name: str, id: str) -> Cib:
    """Return *cib* with the id *id* for the node *name*."""

    def change(conf: Element) -> None:
        node = _find_node(conf, name)
        if node is not None:
            node.set("id", id)

    return cib if dict(members_of(cib)).get(id) == name else edited(cib, change)


def without_core_node(cib: Cib, name: str) -> Cib:
    """Return *cib* without the node *name*. Constraints on it remain, without effect."""

    def change(conf: Element) -> None:
        node = _find_node(conf, name)
        if node is not None:
            section(conf, "nodes").remove(node)

    return edited(cib, change)


def with_node_renamed(cib: Cib, old: str, new: str) -> Cib:
    """Return *cib* with a new name for a node, in all elements that refer to it.

    Fence devices continue to use the plug that they had for the old name.
    """

    def change(conf: Element) -> None:
        node = _find_node(conf, old)
        if node is not None:
            node.set("uname", new)
        for constraint in conf.iterfind("constraints/rsc_location"):
            if constraint.get("node") == old:
                constraint.set("node", new)
        for level in conf.iterfind("fencing-topology/fencing-level"):
            if level.get("target") == old:
                level.set("target", new)
        for expression in conf.iter("expression"):
            if expression.get("attribute") == "#uname" and expression.get("value") == old:
                expression.set("value", new)
        for tag in ("primitive", "template"):
            for device in conf.iterfind(f"resources//{tag}[@class='stonith']"):
                _rename_in_device(conf, device, old, new)

    return edited(cib, change)


def _rename_in_device(conf: Element, device: Element, old: str, new: str) -> None:
    """Make the fence *device* use the same plug for the node *new* as for *old*."""
    pairs = {pair.get("name"): pair for pair in device.iterfind("instance_attributes/nvpair")}

    def rename_in(name: str, terminator: str) -> bool:
        """Rename the node in the parameter *name* where *terminator* follows; report a change."""
        pair = pairs.get(name)
        if pair is None:
            return False
        text = str(pair.get("value"))
        changed = re.sub(rf"(?<![^\s,;]){re.escape(old)}(?={terminator})", new, text)
        pair.set("value", changed)
        return changed != text

    rename_in("pcmk_delay_base", "[:=]")
    is_mapped = rename_in("pcmk_host_map", "[:=]")
    is_listed = rename_in("pcmk_host_list", r"[\s,;]|$")
    if is_mapped or not is_listed:
        return

    # A listed node without a mapping was fenced by its old name, so map the new name to that.
    plug = f"{new}:{old}"
    mapped = pairs.get("pcmk_host_map")
    if mapped is not None:
        mapped.set("value", f"{mapped.get('value')};{plug}")
        return
    attributes = pairs["pcmk_host_list"].getparent()
    assert attributes is not None
    put_pairs(conf, attributes, {"pcmk_host_map": plug})
