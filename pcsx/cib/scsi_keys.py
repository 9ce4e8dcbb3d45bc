"""`fence_scsi` devices whose keys on the disks would be mixed up in a move from Pacemaker.

By default the agent makes a node's key from a number: its place in Corosync's list, from 0, but its
id in pcsx, from 1. So the key that pcsx gives a node may be on the disk already, for the next node.
Then the agent may register nothing, and later fence the wrong machine. With `key_value=hash` it
makes the key from the node's name.
"""

from __future__ import annotations

from lxml import etree

from pcsx.cib.edit.tree import free_id

_PAIRS = "instance_attributes/nvpair[@name='key_value']"


def with_numbered_keys(tree: etree._Element) -> list[etree._Element]:
    """Return the primitives and templates of `fence_scsi` in *tree* that use numbers."""
    return [
        element
        for element in tree.iter("primitive", "template")
        if (element.get("class"), element.get("type")) == ("stonith", "fence_scsi")
        and {pair.get("value") for pair in element.iterfind(_PAIRS)} != {"hash"}
    ]


def use_names(tree: etree._Element) -> None:
    """Have all those devices make their keys from the names of nodes."""
    for element in with_numbered_keys(tree):
        pairs = element.findall(_PAIRS)
        if not pairs:
            id = free_id(tree, f"{element.get('id')}-keys")
            values = etree.SubElement(element, "instance_attributes", id=id)
            id = free_id(tree, f"{id}-key_value")
            pairs = [etree.SubElement(values, "nvpair", id=id, name="key_value")]
        for pair in pairs:
            pair.set("value", "hash")
