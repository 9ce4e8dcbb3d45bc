"""Read the nodes from a corosync.conf, with the names that they have in Pacemaker."""

import ipaddress
from collections.abc import Iterator, Mapping

from pcsx.errors import Failed
from pcsx.shell.base.files import read_text
from pcsx.shell.foreign.corosync_conf import Section, parse


def read_corosync_conf(path: str) -> Section:
    """Parse the file *path*; raise `Failed` unless it is a complete corosync.conf."""
    hint = "Specify the file with --corosync_conf FILE; it is usually /etc/corosync/corosync.conf."
    try:
        text = read_text(path)
    except Failed as error:
        raise Failed(str(error), error.hint or hint) from error

    root = parse(text)
    lines = [line for line in map(str.strip, text.splitlines()) if not line.startswith("#")]
    if not text.strip():
        problem = "is empty"
    elif text.lstrip().startswith("<"):
        problem = "contains XML instead of a Corosync configuration"
    elif not any(section.name in ("totem", "nodelist") for section in root.inside):
        problem = "has neither a totem nor a nodelist section"
    elif sum(line.endswith("{") for line in lines) > lines.count("}"):
        # The missing part may have had further nodes, or a quorum device.
        problem = "ends in the middle of a section, so it is incomplete"
    else:
        return root
    raise Failed(f"{path} {problem}", hint)


def nodes_of(root: Section, names: Mapping[str, str]) -> list[tuple[str, tuple[str, ...]]]:
    """Return the name and the addresses of each node.

    *names* maps node ids to Pacemaker's names, because many files have no names. If both lack a
    name, the node's first address is used.
    """
    nodes = []
    for keys in [*_nodelist_entries(root)] or [*_corosync1_members(root)]:
        links = sorted(key for key in keys if key.startswith("ring") and key.endswith("_addr"))
        if addresses := tuple(keys[key] for key in links):
            ids = [keys["nodeid"]] if "nodeid" in keys else _ids_by_address(addresses[0])
            known = [names[id] for id in ids if id in names]
            nodes.append((keys.get("name") or next(iter(known), addresses[0]), addresses))
    return nodes


def _nodelist_entries(root: Section) -> Iterator[dict[str, str]]:
    for section in root.inside:
        if section.name == "nodelist":
            yield from (dict(node.keys) for node in section.inside)


def _corosync1_members(root: Section) -> list[dict[str, str]]:
    """Return the nodes from a file of Corosync 1, which lists them for each ring."""
    nodes: list[dict[str, str]] = []
    rings = [
        inner
        for section in root.inside
        if section.name == "totem"
        for inner in section.inside
        if inner.name == "interface"
    ]
    for ring, interface in enumerate(rings):
        members = [dict(member.keys) for member in interface.inside if member.name == "member"]
        for number, keys in enumerate(members):
            if number == len(nodes):
                nodes.append({})
            nodes[number][f"ring{ring}_addr"] = keys.get("memberaddr", "")
    return nodes


def _ids_by_address(address: str) -> list[str]:
    """Return the ids that Corosync may derive from an IPv4 address, with and without its MSB."""
    try:
        number = int(ipaddress.IPv4Address(address))
    except ValueError:
        return []
    return [str(number), str(number & 0x7FFFFFFF)]
