"""Helpers that `test_draining.py` shares with other tests."""

from lxml import etree


def set_memory(tree: etree._Element, sizes_mib: dict[str, int]) -> None:
    for node in tree.iterfind("configuration/nodes/node"):
        name = node.get("uname")
        block = etree.SubElement(node, "utilization", id=f"{name}-capacity")
        pair = {"id": f"{name}-mib", "name": "guest-memory", "value": str(sizes_mib[name])}
        etree.SubElement(block, "nvpair", pair)
