"""`crm_resource`: agents' questions about resources, and changes of their own resources."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping

from pcsx.cib import Cib
from pcsx.cib.attributes import (
    agent_of,
    clone_around,
    has_resource,
    inherited_meta_attributes,
    lasting_attributes,
    members,
    outermost,
    primitives,
    resource_xml,
    with_attribute,
)
from pcsx.cib.edit import moves
from pcsx.daemon.state.records import OpRecord
from pcsx.daemon.tools.port import (
    EXISTS,
    FAILED,
    NO_SUCH,
    UNSUPPORTED,
    ToolFacts,
    ToolResult,
    Wrong,
    not_found,
)
from pcsx.daemon.tools.words import Options, parsed
from pcsx.protocol import Cleanup, FailResource
from pcsx.values import parse_duration_ms


def crm_resource(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call."""
    options, _ = parsed(
        words,
        """resource|r+ locate|W ban|B node|N|U+ lifetime|u= utilization|z meta|m
        get-parameter|g= set-parameter|p= delete-parameter|d= parameter-value|v= quiet|Q
        verbose|V list-operations|O list-all-operations|o list-raw|l cleanup|C refresh|R
        operation|n= interval|I= clear|U force|f fail|F output-as= list|L query-xml|q
        query-xml-raw|w move|M promoted|master""",
    )
    if "list" in options:
        return ToolResult(stdout=_listed(facts))
    if "list-operations" in options or "list-all-operations" in options:
        return _operations(options, facts)
    if "list-raw" in options:
        return ToolResult(stdout="".join(f"{name}\n" for name in primitives(facts.cib)))
    if "cleanup" in options or "refresh" in options:
        return _forgotten(options)
    resource = options.get("resource") or env.get("OCF_RESOURCE_INSTANCE", "")
    if not resource:
        raise Wrong("missing option --resource")
    if "locate" in options:
        return _located(resource, options, facts)
    if "fail" in options:
        if "node" not in options:
            raise Wrong("missing option --node")
        return ToolResult(then=FailResource(resource, options["node"]))
    if "query-xml" in options or "query-xml-raw" in options:
        text = resource_xml(facts.cib, resource)
        return (
            ToolResult(stdout=f"Resource XML:\n{text}\n")
            if text
            else not_found("Resource", resource)
        )
    if "move" in options:
        return _moved(resource, options, facts)
    if "ban" in options:
        return _banned(resource, options, facts)
    if "clear" in options:
        whole, role = outermost(facts.cib, _base(resource)), _role(options)
        role = role if "promoted" in options else ""
        return ToolResult(cib=moves.clear(facts.cib, whole, options.get("node", ""), role=role)[0])
    kind = "instance_attributes"
    if "utilization" in options:
        kind = "utilization"
    elif "meta" in options:
        kind = "meta_attributes"
    return _parameter(resource, kind, options, facts)


def _forgotten(options: Options) -> ToolResult:
    """Delete failures or all history, and have the resource probed again."""
    resource, node = options.get("resource", ""), options.get("node", "")
    interval_ms = parse_duration_ms(options["interval"]) if "interval" in options else -1
    if interval_ms is None:
        raise Wrong(f"'{options['interval']}' is not a time")
    wish = Cleanup(resource, node, "refresh" in options, options.get("operation", ""), interval_ms)
    what, where = resource or "all resources", node or "all nodes"
    return ToolResult(stdout=f"Cleaned up {what} on {where}\n", then=wish)


def _located(resource: str, options: Options, facts: ToolFacts) -> ToolResult:
    inside = members(facts.cib, resource)
    found = [
        entry
        for entry in facts.running()
        if _is(entry.resource, resource) or entry.resource.partition(":")[0] in inside
    ]
    if len(inside) > 1:  # a group runs where its members run, and is told once
        found = list({entry.node: entry for entry in found}.values())
    if "quiet" in options and found:
        return ToolResult(stdout="".join(f"{entry.node}\n" for entry in found))
    lines = [
        f"resource {resource} is running on: {entry.node}"
        + (" Promoted\n" if entry.role == "Promoted" else "\n")
        for entry in found
    ]
    if not lines and not has_resource(facts.cib, resource.partition(":")[0]):
        return not_found("Resource", resource)
    if not lines:
        return ToolResult(stderr=f"resource {resource} is NOT running\n")
    return ToolResult(stdout="".join(lines))


def _listed(facts: ToolFacts) -> str:
    """Return a line for each primitive with its agent, role and node."""
    running = facts.running()
    lines = []
    for id in primitives(facts.cib):
        here = [entry for entry in running if _is(entry.resource, id)]
        agent = ":".join(part for part in agent_of(facts.cib, id) if part)
        places = [f"{entry.role} {entry.node}" for entry in here] or ["Stopped"]
        lines += [f"  * {id}\t({agent}):\t {place}\n" for place in places]
    return "".join(lines) or "NO resources configured\n"


def _moved(resource: str, options: Options, facts: ToolFacts) -> ToolResult:
    """Make the resource prefer a node, or avoid its present one, until that is cleared."""
    if "node" not in options:
        return _banned(resource, options, facts)
    if not has_resource(facts.cib, _base(resource)):
        return not_found("Resource", resource)
    node = facts.node(options["node"])
    if node is None:
        return not_found("Node", options["node"])
    if _places(resource, options, facts) == {node.name} and "force" not in options:
        text = f"crm_resource: {resource} is already active on {node.name}\n"
        return ToolResult(EXISTS, stderr=f"{text}{FAILED}: Requested item already exists\n")
    until = _until(options, facts)
    whole, role = outermost(facts.cib, _base(resource)), _role(options)
    told = f"Migration will take effect until: {until}\n" if until else ""
    return ToolResult(
        stdout="" if "quiet" in options else told,
        cib=moves.prefer(facts.cib, whole, node.name, role=role, until=until),
    )


def _banned(resource: str, options: Options, facts: ToolFacts) -> ToolResult:
    """Ban the resource, or the clone that contains it, from a node until that is cleared."""
    base = _base(resource)
    if not has_resource(facts.cib, base):
        return not_found("Resource", base)
    if "node" in options:
        node = facts.node(options["node"])
        if node is None:
            return not_found("Node", options["node"])
        name = node.name
    else:
        places = _places(resource, options, facts)
        if len(places) != 1:
            raise Wrong(
                f"Resource '{resource}' not moved: active in {len(places)} locations.\n"
                f"To prevent '{resource}' from running on a specific location, specify a node."
            )
        name = places.pop()
    whole, role, until = outermost(facts.cib, base), _role(options), _until(options, facts)
    verb = "being promoted" if role == "Promoted" else "running"
    warning = (
        f"WARNING: Creating rsc_location constraint 'cli-ban-{whole}-on-{name}' with a score of "
        f"-INFINITY for resource {whole} on {name}.\n"
        f"\tThis will prevent {whole} from {verb} on {name} until "
        f"{until or 'the constraint is removed by crm_resource --clear'}\n"
    )
    return ToolResult(
        stdout="" if "quiet" in options else warning,
        cib=moves.ban(facts.cib, whole, name, role=role, until=until),
    )


def _base(resource: str) -> str:
    """Return the name without the number of an instance."""
    base, _, number = resource.rpartition(":")
    return base if number.isdigit() else resource


def _role(options: Options) -> str:
    return "Promoted" if "promoted" in options else "Started"


def _until(options: Options, facts: ToolFacts) -> str:
    """Return when the constraint stops counting; empty where it stays."""
    if "lifetime" not in options:
        return ""
    until = moves.end_of_lifetime(options["lifetime"], facts.wall)
    if until is None:
        raise Wrong(f"'{options['lifetime']}' is not an ISO 8601 duration such as PT1H")
    return until


def _places(resource: str, options: Options, facts: ToolFacts) -> set[str]:
    """Return the nodes that the resource could leave: where it is promoted, else where it runs.

    The instance of a clone that an agent names is the one on its own node.
    """
    inside = members(facts.cib, _base(resource)) or [_base(resource)]
    found = [one for one in facts.running() if one.resource.partition(":")[0] in inside]
    if resource != _base(resource) and any(one.node == facts.me for one in found):
        return {facts.me}
    promoted = {one.node for one in found if one.role == "Promoted"}
    return promoted or ({one.node for one in found} if "promoted" not in options else set())


def _is(instance: str, resource: str) -> bool:
    return instance == resource or instance.rpartition(":")[0] == resource


def _parameter(resource: str, kind: str, options: Options, facts: ToolFacts) -> ToolResult:
    """Show, set or delete a value of the resource, or a meta attribute of the clone around it."""
    id = next((name for name in (resource, _base(resource)) if has_resource(facts.cib, name)), "")
    if not id:
        return not_found("Resource", resource)
    name = options.get("get-parameter", "")
    if name:
        of_all = inherited_meta_attributes if kind == "meta_attributes" else _own(kind)
        value = of_all(facts.cib, id).get(name)
        text = f"Attribute '{name}' not found for '{resource}'\n"
        return (
            ToolResult(NO_SUCH, stderr=text) if value is None else ToolResult(stdout=f"{value}\n")
        )
    around = clone_around(facts.cib, id) if kind == "meta_attributes" else ""
    owner = around if around and "force" not in options else id
    present = _own(kind)(facts.cib, owner)
    name, value = options.get("set-parameter", ""), options.get("parameter-value")
    if name and value is not None:
        verb = "update"
        cib = with_attribute(facts.cib, owner, name, value, kind, of="resource")
    elif name := options.get("delete-parameter", ""):
        verb, value = "delete", None
        cib = with_attribute(facts.cib, owner, name, None, kind, of="resource")
    else:
        return ToolResult(
            UNSUPPORTED, stderr="crm_resource: this is not supported here; use pcsx resource\n"
        )
    told = f"Performing {verb} of '{name}' on '{owner}', the parent of '{id}'\n"
    return ToolResult(
        stdout=told if owner != id and "quiet" not in options else "",
        cib=facts.cib if present.get(name) == value else cib,
    )


def _own(kind: str) -> Callable[[Cib, str], dict[str, str]]:
    return lambda cib, id: lasting_attributes(cib, id, kind, of="resource")


# --- operations -----------------------------------------------------------------------------------


def _operations(options: Options, facts: ToolFacts) -> ToolResult:
    """Return a line for each operation. Its last word is "complete" or "pending".

    Without --list-all-operations, only operations on online nodes are listed.
    """
    wanted, node = options.get("resource", ""), options.get("node", "")
    running = facts.running()
    roles = {entry.resource: entry.role for entry in running}
    roles |= {entry.resource: entry.role for entry in running if entry.role == "Promoted"}
    here = {(entry.resource, entry.node): entry.role for entry in running}
    counted = {each.name for each in facts.nodes if each.online or "list-all-operations" in options}
    lines = []
    for name, record in facts.records():
        if name not in counted or (node and name != node):
            continue
        if wanted and not _is(record.resource, wanted):
            continue
        role = here.get((record.resource, name)) or roles.get(record.resource, "Stopped")
        lines.append(_operation(name, role, record))
    return ToolResult(stdout="".join(lines))


def _operation(node: str, role: str, record: OpRecord) -> str:
    agent = ":".join(part for part in record.agent if part)
    when = time.strftime("%a %b %e %H:%M:%S %Y", time.localtime(record.changed_s))
    what = f"{record.resource}_{record.task}_{record.interval_ms}"
    end = "pending" if record.status < 0 else "complete"
    return (
        f"{record.resource}\t({agent}):\t {role}: {what} (node={node}, call={record.call}, "
        f"rc={record.rc}, last-rc-change='{when}', exec={record.exec_ms}ms): {end}\n"
    )
