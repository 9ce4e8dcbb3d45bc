"""Keep the reservation keys of `fence_scsi` from being mixed up in a migration from Pacemaker.

By default the agent derives a node's key from a number: its index in Corosync's node list, which
starts at 0, but its id in pcsx, which starts at 1. The key that pcsx gives a node may therefore
already be on the disk, registered for the next node. The agent may then register nothing, and later
fence the wrong machine. With `key_value=hash`, it derives the key from the node's name instead.
"""

from lxml import etree

from pcsx.cib.edit.tree import free_id

_PAIRS = "instance_attributes/nvpair[@name='key_value']"


def with_numbered_keys(tree: etree._Element) -> list[etree._Element]:
    """Return the `fence_scsi` primitives and templates in *tree* that derive keys from numbers."""
    return [
        element
        for element in tree.iter("primitive", "template")
        if (element.get("class"), element.get("type")) == ("stonith", "fence_scsi")
        and {pair.get("value") for pair in element.iterfind(_PAIRS)} != {"hash"}
    ]


def use_names(tree: etree._Element) -> None:
    """Make all such devices derive their keys from node names."""
    for element in with_numbered_keys(tree):
        pairs = element.findall(_PAIRS)
        if not pairs:
            id = free_id(tree, f"{element.get('id')}-keys")
            values = etree.SubElement(element, "instance_attributes", id=id)
            id = free_id(tree, f"{id}-key_value")
            pairs = [etree.SubElement(values, "nvpair", id=id, name="key_value")]
        for pair in pairs:
            pair.set("value", "hash")
