"""The nodes on which a resource runs, and the constraints that move it."""

from __future__ import annotations

from dataclasses import replace

from pcsx.cib.attributes import members, outermost
from pcsx.cib.document import Cib
from pcsx.cib.edit import moves
from pcsx.tools.call import ToolCall
from pcsx.tools.exits import EXISTS, ToolError, failed, not_found
from pcsx.tools.markup import element, joined, text_of
from pcsx.tools.port import Running, ToolResult, shown
from pcsx.tools.resource.chosen import base_of, id_of, name_of


def _running(call: ToolCall) -> list[Running]:
    """Return the running instances of the resource, or of the primitives in it."""
    id = id_of(call)
    inside = members(call.facts.cib, id) or [id]
    return [one for one in call.facts.running() if base_of(one.resource) in inside]


def locate(call: ToolCall) -> ToolResult:
    """Return the nodes of the resource; a group runs where its members run."""
    name, found = name_of(call), _running(call)
    found = [one for one in found if one.resource == name] or found
    nodes = {one.node: one.promoted for one in sorted(found, key=lambda one: one.promoted)}
    states = sorted(nodes.items())
    rows = (
        element("node", {"state": "promoted" if up else None}, text=node) for node, up in states
    )
    lines = [
        f"resource {name} is running on: {node}{' Promoted' if up else ''}" for node, up in states
    ]
    result = shown(
        sorted(nodes) if "quiet" in call.options else lines,
        element("nodes", {"resource": name}, joined(rows)),
    )
    if nodes or call.is_xml:
        return result
    return replace(result, stderr=f"resource {name} is NOT running\n")


def move(call: ToolCall) -> ToolResult:
    """Make the resource prefer a node, or avoid its present one, until that is cleared."""
    if "node" not in call.options:
        return ban(call)
    whole, node, places = _whole(call), _node(call), _places(call)
    is_forced, until = "force" in call.options, _until(call)
    if places == {node} and not is_forced:
        raise failed(f"{name_of(call)} is already active on {node}", EXISTS)
    cib = moves.prefer(call.facts.cib, whole, node, role=_role(call), until=until)
    if is_forced and len(places) == 1 and node not in places:
        return _banned(call, cib, places.pop())
    return ToolResult(stdout=_note(call, until), cib=cib)


def ban(call: ToolCall) -> ToolResult:
    """Ban the resource, or the clone that contains it, from a node until that is cleared."""
    places, name = _places(call), name_of(call)
    if "node" in call.options:
        return _banned(call, call.facts.cib, _node(call))
    if len(places) != 1:
        raise ToolError(
            f"Resource '{name}' not moved: active in {len(places)} locations.\n"
            f"To prevent '{name}' from running on a specific location, specify a node."
        )
    return _banned(call, call.facts.cib, places.pop())


def _banned(call: ToolCall, cib: Cib, node: str) -> ToolResult:
    whole, role, until = _whole(call), _role(call), _until(call)
    warning = (
        f"WARNING: Creating rsc_location constraint 'cli-ban-{whole}-on-{node}' with a score of "
        f"-INFINITY for resource {whole} on {node}.",
        f"\tThis will prevent {whole} from {'being promoted' if role == 'Promoted' else 'running'} "
        f"on {node} until {until or 'the constraint is removed by crm_resource --clear'}",
    )
    return ToolResult(
        stdout=_note(call, until, *warning), cib=moves.ban(cib, whole, node, role=role, until=until)
    )


def clear(call: ToolCall) -> ToolResult:
    """Remove the constraints that moves and bans have created."""
    options, cib = call.options, call.facts.cib
    expired_at = call.facts.wall if "expired" in options else None
    if expired_at is not None and "resource" not in options:
        call.limit()  # each resource costs a copy of the configuration
        made = (e for e in cib.tree.iter("rsc_location") if e.get("id", "").startswith("cli-"))
        ids = [each.get("rsc", "") for each in made]
    else:
        ids = [_whole(call), id_of(call)]
    node = options.get("node", "")  # it may have left the cluster
    role, removed = "Promoted" if "promoted" in options else "", []
    for id in dict.fromkeys(ids):
        cib, gone = moves.clear(cib, id, node, role=role, expired_at=expired_at)
        removed += gone
        if node and "force" in options and expired_at is None:
            cib, gone = moves.clear(cib, id, role=role, kind="prefer")
            removed += gone
    return ToolResult(
        stdout=_note(call, "", *(f"Removing constraint: {id}" for id in removed)), cib=cib
    )


def _note(call: ToolCall, until: str, *lines: str) -> str:
    lifetime = [f"Migration will take effect until: {until}"] if until else []
    return "" if "quiet" in call.options else text_of((*lifetime, *lines))


def _whole(call: ToolCall) -> str:
    return outermost(call.facts.cib, id_of(call))


def _node(call: ToolCall) -> str:
    if (node := call.facts.node(call.options["node"])) is None:
        raise not_found("Node", call.options["node"])
    return node.name


def _role(call: ToolCall) -> str:
    return "Promoted" if "promoted" in call.options else "Started"


def _until(call: ToolCall) -> str:
    """Return when the constraint stops counting; empty where it stays."""
    if (lifetime := call.options.get("lifetime")) is None:
        return ""
    if (until := moves.end_of_lifetime(lifetime, call.facts.wall)) is None:
        raise ToolError(f"'{lifetime}' is not an ISO 8601 duration such as PT1H")
    return until


def _places(call: ToolCall) -> set[str]:
    """Return the nodes that the resource could leave: where it is promoted, else where it runs.

    The instance of a clone that an agent names is the one on its own node.
    """
    found, me = _running(call), call.facts.me
    if name_of(call) != id_of(call) and any(one.node == me for one in found):
        return {me}
    promoted = {one.node for one in found if one.promoted}
    return promoted or ({one.node for one in found} if "promoted" not in call.options else set())
