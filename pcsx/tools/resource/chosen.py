"""Resolves the --resource and --node options of `crm_resource`."""

from pcsx.cib.properties.attributes import has_resource
from pcsx.pe.model import Node, Resource
from pcsx.tools.call import ToolCall
from pcsx.tools.exits import ToolError, not_found


def name_of(call: ToolCall) -> str:
    """Return the name of the resource. When an agent calls, it defaults to the agent's own."""
    if not (name := call.options.get("resource") or call.env.get("OCF_RESOURCE_INSTANCE")):
        raise ToolError("missing option --resource")
    return name


def base_of(name: str) -> str:
    """Return *name* without its clone instance number."""
    base, _, number = name.rpartition(":")
    return base if number.isdigit() else name


def id_of(call: ToolCall) -> str:
    """Return the id that the resource has in the configuration."""
    name = name_of(call)
    for id in (name, base_of(name)):
        if has_resource(call.facts.cib, id):
            return id
    raise not_found("Resource", name)


def resource_of(call: ToolCall) -> Resource:
    """Return the resource in the scheduler's working set, or for a clone its first instance."""
    name = name_of(call)
    work = call.work
    rsc = work.by_id.get(name) or next(iter(work.by_base_id.get(base_of(name), ())), None)
    if rsc is None:
        raise not_found("Resource", name)
    return rsc


def node_of(call: ToolCall) -> Node | None:
    """Return the node in the working set, or None without --node."""
    if (name := call.options.get("node")) is None:
        return None
    if (node := call.work.node_of(name)) is None:
        raise not_found("Node", name)
    return node
