"""`attrd_updater`: transient attributes of nodes, with dampening."""

from typing import Final

from pcsx.cib.state.transient import (
    AttributeChange,
    Delay,
    FlushAttributes,
    Update,
    apply_increment,
)
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import NO_SUCH, ToolError
from pcsx.tools.markup import element, joined
from pcsx.tools.port import NodeFacts, ToolResult, shown

_COMMANDS: Final = ("update", "update-both", "update-delay", "delete", "query", "refresh")


def attrd_updater(call: ToolCall) -> ToolResult:
    """Print, set or delete attributes that last until their node restarts."""
    options = call.options
    command = options.last(_COMMANDS) or "query"
    if "pattern" in options and command not in ("update", "update-both", "delete"):
        raise ToolError("--pattern can only be used with --update, --update-both or --delete")
    if command != "refresh" and not (options.get("name") or "pattern" in options):
        raise ToolError("missing option --name")
    if command == "query":
        return _query(call, options["name"])
    call.require_cluster()
    if command == "refresh":
        return ToolResult(transient=(FlushAttributes(),))
    node = call.node()
    if "pattern" in options:
        names = call.filter_names(options["pattern"], node.attributes)
    else:
        names = [options["name"]]
    return ToolResult(transient=tuple(_change(call, command, node, name) for name in names))


def _change(call: ToolCall, command: str, node: NodeFacts, name: str) -> AttributeChange:
    options = call.options
    delay_ms = call.duration_ms("delay")
    stored_name = node.storage_name(
        name, private="private" in options, block=options.get("set", "")
    )
    if command == "update-delay":
        return Delay(stored_name, delay_ms or 0)
    if command == "delete":
        return Update(node.id, stored_name, None)
    value = apply_increment(options[command], node.attributes.get(name, ""))
    return Update(
        node.id, stored_name, value, (delay_ms or 0) if command == "update-both" else delay_ms
    )


def _query(call: ToolCall, name: str) -> ToolResult:
    nodes_with_value = [
        node for node in (*call.facts.nodes, *call.facts.remotes) if name in node.attributes
    ]
    if not nodes_with_value:
        raise ToolError(f"Could not query value of {name}: attribute does not exist", NO_SUCH)
    # If another node has the attribute, a node without a value is not an error.
    nodes = nodes_with_value if "all" in call.options else [call.node()]
    values = [(node.name, node.attributes.get(name, "")) for node in nodes]
    return shown(
        (f'name="{name}" host="{host}" value="{value}"' for host, value in values),
        joined(element("attribute", {"name": name, "value": v, "host": h}) for h, v in values),
    )


PROGRAM: Final = Program(
    attrd_updater,
    """name|n= pattern|P= update|U|v= update-both|B= update-delay|Y query|Q delete|D refresh|R
    delay|d= set|s= section|S= node|N= all|A lifetime|l= private|p wait|W? quiet|q""",
    {"utilization|z": "to set a permanent capacity, use crm_attribute --utilization"},
    formats=("text", "xml"),
)
