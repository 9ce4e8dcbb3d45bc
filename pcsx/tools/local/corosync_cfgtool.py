"""`corosync-cfgtool`, for the Ansible roles and exporters that parse its output."""

from typing import Final

from pcsx.corosync.facts import ClusterFacts
from pcsx.replies import LinkStats
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import ERROR, ToolError
from pcsx.tools.local.ring_facts import Links, ring_facts
from pcsx.tools.port import ToolResult, shown


def corosync_cfgtool(call: ToolCall) -> ToolResult:
    """Print the state of this node's links. A reload does nothing and always succeeds."""
    options = call.options
    if "reload" in options:
        return shown(["Reloading corosync.conf...", "Done"])
    if "reopen" in options:
        return ToolResult()
    if not options.keys() & {"status", "nodes", "address"}:
        raise ToolError("missing option: -s, -n, -a NODEID or -R")
    facts, links = ring_facts()
    if "address" in options:
        nodes = [node for node in facts.nodes if str(node.id) == options["address"]]
        missing = f"Could not get node address for nodeid {options['address']}"
        return shown([" ".join(nodes[0].addresses)]) if nodes else shown([missing], status=ERROR)
    title = f"Local node ID {facts.me}, transport knet"
    if "nodes" in options:
        return ToolResult(stdout=f"{title}\n{peers_text(facts, links)}")
    return shown([title, links_text(facts, links, is_brief="brief" in options)])


def links_text(facts: ClusterFacts, links: Links, *, is_brief: bool = False) -> str:
    """Return each link with the nodes that can be reached over it."""
    local_node = facts.node(0)
    lines = []
    for number, address in enumerate(local_node.addresses if local_node else ()):
        is_up = {
            id: number < len(peer_links) and _is_link_up(peer_links[number])
            for id, peer_links in links.items()
        }
        lines += [f"LINK ID {number} udp", f"\taddr\t= {address}"]

        if is_brief:
            signs = (
                "n" if node.id == facts.me else "3" if is_up.get(str(node.id)) else "1"
                for node in facts.nodes
            )
            lines.append(f"\tstatus\t= {''.join(signs)}")
            continue

        lines.append("\tstatus:")
        for node in facts.nodes:
            state = "connected" if is_up.get(str(node.id)) else "disconnected"
            state = "localhost" if node.id == facts.me else state
            lines.append(f"\t\tnodeid: {node.id:>10}:\t{state}")

    return "\n".join(lines)


def peers_text(facts: ClusterFacts, links: Links) -> str:
    """Return each node that can be reached, with its links."""
    local_node = facts.node(0)
    text = ""
    for node in facts.nodes:
        peer_links = links.get(str(node.id), [])
        if (
            local_node is None
            or node.id == facts.me
            or not any(_is_link_up(link) for link in peer_links)
        ):
            continue
        text += f"nodeid: {node.id} reachable\n"
        for number, (link, local, remote) in enumerate(
            zip(peer_links, local_node.addresses, node.addresses, strict=False)
        ):
            connected = " connected" if _is_link_up(link) else ""
            text += f"   LINK: {number} udp ({local}->{remote}) enabled{connected} "
            text += f"mtu: {link['size']}\n"
        text += "\n"
    return text


def _is_link_up(link: LinkStats) -> bool:
    return bool(link["reaches"]) and link["silent_ms"] is not None


PROGRAM: Final = Program(
    corosync_cfgtool,
    "status|s nodes|n brief|b interface|i= address|a= reload|R reopen|L",
    {"k=": "use pcsx stonith fence NODE", "H force": "use pcsx cluster stop"},
)
