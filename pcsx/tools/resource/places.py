"""The `crm_resource` commands --locate, --move, --ban and --clear."""

from dataclasses import replace

from pcsx.cib.document import Cib
from pcsx.cib.edit import moves
from pcsx.cib.properties.attributes import members, outermost
from pcsx.tools.call import ToolCall
from pcsx.tools.exits import EXISTS, ToolError, failed, not_found
from pcsx.tools.markup import element, joined, text_of
from pcsx.tools.port import Running, ToolResult, shown
from pcsx.tools.resource.chosen import base_of, id_of, name_of


def _running(call: ToolCall) -> list[Running]:
    """Return the running instances of the resource, or of the primitives in it."""
    id = id_of(call)
    member_ids = members(call.facts.cib, id) or [id]
    return [
        instance for instance in call.facts.running() if base_of(instance.resource) in member_ids
    ]


def locate(call: ToolCall) -> ToolResult:
    """Return the nodes on which the resource, or any member of a group, is running."""
    name = name_of(call)
    instances = _running(call)
    instances = [instance for instance in instances if instance.resource == name] or instances
    nodes = {
        instance.node: instance.promoted
        for instance in sorted(instances, key=lambda instance: instance.promoted)
    }
    states = sorted(nodes.items())

    rows = (
        element("node", {"state": "promoted" if is_promoted else None}, text=node)
        for node, is_promoted in states
    )
    lines = [
        f"resource {name} is running on: {node}{' Promoted' if is_promoted else ''}"
        for node, is_promoted in states
    ]
    result = shown(
        sorted(nodes) if "quiet" in call.options else lines,
        element("nodes", {"resource": name}, joined(rows)),
    )

    if nodes or call.is_xml:
        return result
    return replace(result, stderr=f"resource {name} is NOT running\n")


def move(call: ToolCall) -> ToolResult:
    """Add a constraint that makes the resource prefer a node, or avoid its current one."""
    if "node" not in call.options:
        return ban(call)
    top_id = _outermost_id(call)
    node = _node(call)
    current_nodes = _current_nodes(call)
    is_forced = "force" in call.options
    until = _expiry(call)
    if current_nodes == {node} and not is_forced:
        raise failed(f"{name_of(call)} is already active on {node}", EXISTS)
    cib = moves.prefer(call.facts.cib, top_id, node, role=_role(call), until=until)
    if is_forced and len(current_nodes) == 1 and node not in current_nodes:
        return _add_ban(call, cib, current_nodes.pop())
    return ToolResult(stdout=_format_output(call, until), cib=cib)


def ban(call: ToolCall) -> ToolResult:
    """Ban the resource, or the clone that contains it, from a node."""
    current_nodes = _current_nodes(call)
    name = name_of(call)
    if "node" in call.options:
        return _add_ban(call, call.facts.cib, _node(call))
    if len(current_nodes) != 1:
        raise ToolError(
            f"Resource '{name}' not moved: active in {len(current_nodes)} locations.\n"
            f"To prevent '{name}' from running on a specific location, specify a node."
        )
    return _add_ban(call, call.facts.cib, current_nodes.pop())


def _add_ban(call: ToolCall, cib: Cib, node: str) -> ToolResult:
    top_id = _outermost_id(call)
    role = _role(call)
    until = _expiry(call)
    warning = (
        f"WARNING: Creating rsc_location constraint 'cli-ban-{top_id}-on-{node}' with a score of "
        f"-INFINITY for resource {top_id} on {node}.",
        f"\tThis will prevent {top_id} from "
        f"{'being promoted' if role == 'Promoted' else 'running'} "
        f"on {node} until {until or 'the constraint is removed by crm_resource --clear'}",
    )
    return ToolResult(
        stdout=_format_output(call, until, *warning),
        cib=moves.ban(cib, top_id, node, role=role, until=until),
    )


def clear(call: ToolCall) -> ToolResult:
    """Remove the constraints that moves and bans have created."""
    options = call.options
    cib = call.facts.cib
    expired_at = call.facts.wall if "expired" in options else None

    if expired_at is not None and "resource" not in options:
        call.require_limits()  # limit the time, as each resource costs a copy of the configuration
        constraints = (
            location
            for location in cib.tree.iter("rsc_location")
            if location.get("id", "").startswith("cli-")
        )
        ids = [constraint.get("rsc", "") for constraint in constraints]
    else:
        ids = [_outermost_id(call), id_of(call)]

    node = options.get("node", "")  # it may have left the cluster
    role = "Promoted" if "promoted" in options else ""
    removed = []
    for id in dict.fromkeys(ids):
        cib, removed_ids = moves.clear(cib, id, node, role=role, expired_at=expired_at)
        removed += removed_ids
        if node and "force" in options and expired_at is None:
            cib, removed_ids = moves.clear(cib, id, role=role, kind="prefer")
            removed += removed_ids

    return ToolResult(
        stdout=_format_output(call, "", *(f"Removing constraint: {id}" for id in removed)), cib=cib
    )


def _format_output(call: ToolCall, until: str, *lines: str) -> str:
    lifetime = [f"Migration will take effect until: {until}"] if until else []
    return "" if "quiet" in call.options else text_of((*lifetime, *lines))


def _outermost_id(call: ToolCall) -> str:
    return outermost(call.facts.cib, id_of(call))


def _node(call: ToolCall) -> str:
    if (node := call.facts.node(call.options["node"])) is None:
        raise not_found("Node", call.options["node"])
    return node.name


def _role(call: ToolCall) -> str:
    return "Promoted" if "promoted" in call.options else "Started"


def _expiry(call: ToolCall) -> str:
    """Return when the constraint expires (--lifetime), or "" if it is permanent."""
    if (lifetime := call.options.get("lifetime")) is None:
        return ""
    if (until := moves.end_of_lifetime(lifetime, call.facts.wall)) is None:
        raise ToolError(f"'{lifetime}' is not an ISO 8601 duration such as PT1H")
    return until


def _current_nodes(call: ToolCall) -> set[str]:
    """Return the nodes to move the resource from: where it is promoted, or else where it runs.

    A clone instance that is named by its own agent is the one on the local node.
    """
    instances = _running(call)
    local_node = call.facts.me
    if name_of(call) != id_of(call) and any(instance.node == local_node for instance in instances):
        return {local_node}
    promoted = {instance.node for instance in instances if instance.promoted}
    return promoted or (
        {instance.node for instance in instances} if "promoted" not in call.options else set()
    )
