"""`crm_node`: the nodes of the cluster, and its quorum."""

from collections.abc import Iterable
from typing import Final

from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import NO_HOST, NO_QUORUM, OK, ToolError
from pcsx.tools.markup import element, joined
from pcsx.tools.port import NodeFacts, ToolResult, shown

_COMMANDS: Final = ("name", "cluster-id", "list", "partition", "quorum", "name-for-id", "remove")


def crm_node(call: ToolCall) -> ToolResult:
    """Print the name or id of a node, the members of the cluster, or whether it has quorum."""
    command = call.options.last(_COMMANDS)  # agents rely on the last option winning
    if not command:
        raise ToolError("missing option: --name, --list, --partition or --quorum")

    facts = call.facts
    value = call.options[command]
    if command == "remove":  # pcsx keeps no cache of removed nodes
        if facts.node(value):
            raise ToolError(
                f"{value} is still a cluster node; run: pcsx cluster node remove {value}"
            )
        return ToolResult()

    if command == "quorum":
        xml = element("cluster-info", {"quorum": facts.quorate})
        return shown([str(int(facts.quorate))], xml, OK if facts.quorate else NO_QUORUM)
    if command == "partition":
        online = [node for node in facts.nodes if node.online]
        return shown([f"{' '.join(node.name for node in online)} "], _nodes_xml(online))
    if command == "list":
        lines = (f"{node.id} {node.name} {_state(node)}" for node in facts.nodes)
        return shown(lines, _nodes_xml(facts.nodes))
    if command == "name":
        name = call.env.get("PCSX_NODE") or facts.me
        id = next((node.id for node in facts.nodes if node.name == name), 0)
        return shown([name], element("node-info", {"nodeid": id, "uname": name}))

    target = facts.node(facts.me)
    # otherwise it means this node
    if command == "name-for-id" and value.isdigit() and value != "0":
        target = next((node for node in facts.nodes if str(node.id) == value), None)
    if target is None:
        raise ToolError("Node is not known to cluster", NO_HOST)
    if command == "cluster-id":
        return shown([str(target.id)], element("node-info", {"nodeid": target.id}))
    return shown([target.name], element("node-info", {"nodeid": target.id, "uname": target.name}))


def _state(node: NodeFacts) -> str:
    return "member" if node.online else "lost"


def _nodes_xml(nodes: Iterable[NodeFacts]) -> list[str]:
    rows = ({"id": node.id, "name": node.name, "state": _state(node)} for node in nodes)
    lines = joined(element("node", row) for row in rows)
    return element("nodes", None, lines) if lines else []


PROGRAM: Final = Program(
    crm_node,
    """name|n cluster-id|i list|l partition|p quorum|q name-for-id|N= remove|R= force|f quiet|Q
    corosync|C""",
    formats=("text", "xml"),
)
