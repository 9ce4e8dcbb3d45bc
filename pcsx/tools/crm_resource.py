"""`crm_resource`: the state and the values of resources, and commands on them."""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from pcsx.errors import TimedOut
from pcsx.protocol import Cleanup, FailResource
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.cibadmin import edited
from pcsx.tools.exits import TIMED_OUT
from pcsx.tools.markup import element
from pcsx.tools.port import ToolResult
from pcsx.tools.resource import agents, constraints, lists, places, values
from pcsx.tools.resource.chosen import id_of, name_of

_WAIT_MS: Final = 3_600_000


def crm_resource(call: ToolCall) -> ToolResult:
    """List, locate, move or clean up resources; print or set their parameters."""
    command = call.options.last(_COMMANDS) or "list"
    if command not in ("digests", *agents.TASKS):
        call.options.refuse_others()
    return _COMMANDS[command](call)


def _clean_up(call: ToolCall) -> ToolResult:
    """Delete failures or all history, and have the resource probed again."""
    options = call.options
    interval_ms = call.duration_ms("interval")
    resource = options.get("resource", "")
    node = options.get("node", "")
    call.require_cluster()
    request = Cleanup(
        resource,
        node,
        refresh=options.last(("cleanup", "refresh")) == "refresh",
        operation=options.get("operation", ""),
        interval_ms=-1 if interval_ms is None else interval_ms,
        strict="force" in options,
    )
    line = f"Cleaned up {resource or 'all resources'} on {node or 'all nodes'}\n"
    return ToolResult(stdout=line, then=request)


def _fail(call: ToolCall) -> ToolResult:
    request = FailResource(name_of(call), call.options.required("node"))
    call.require_cluster()
    return ToolResult(then=request)


def _delete(call: ToolCall) -> ToolResult:
    (xml,) = element(call.options.required("resource-type"), {"id": id_of(call)})
    return edited("delete", {"xml-text": xml, "scope": "resources"}, call.facts.cib)


def _wait(call: ToolCall) -> ToolResult:
    return _run_pcsx(call, "status", "wait", _timeout_s(call))


def _restart(call: ToolCall) -> ToolResult:
    words = (call.options.required("resource"), *call.options.all_of("node")[-1:])
    return _run_pcsx(call, "resource", "restart", *words, f"--wait={_timeout_s(call)}")


def _timeout_s(call: ToolCall) -> str:
    return str(-(-(call.duration_ms("timeout") or _WAIT_MS) // 1000))


def _run_pcsx(call: ToolCall, *words: str) -> ToolResult:
    result = call.host.command(*words, captured=call.is_xml)
    return replace(result, status=TIMED_OUT) if result.status == TimedOut.exit_status else result


_COMMANDS: Final[dict[str, Callable[[ToolCall], ToolResult]]] = {
    "list": lists.resources,
    "list-raw": lists.names,
    "list-operations": lists.operations,
    "list-all-operations": lists.operations,
    "query-xml": lists.configuration,
    "query-xml-raw": lists.configuration,
    "why": lists.reasons,
    "constraints": constraints.constraints,
    "stack": constraints.constraints,
    "locate": places.locate,
    "move": places.move,
    "ban": places.ban,
    "clear": places.clear,
    "get-parameter": values.get_value,
    "set-parameter": values.set_value,
    "delete-parameter": values.delete_value,
    "digests": values.digests,
    "list-standards": agents.standards,
    "list-ocf-providers": agents.providers,
    "list-ocf-alternatives": agents.providers,
    "list-agents": agents.agents,
    "show-metadata": agents.metadata,
    **dict.fromkeys(agents.TASKS, agents.run_agent),
    "cleanup": _clean_up,
    "refresh": _clean_up,
    "fail": _fail,
    "delete": _delete,
    "wait": _wait,
    "restart": _restart,
}

PROGRAM: Final = Program(
    crm_resource,
    """list|L list-raw|l list-operations|O list-all-operations|o query-xml|q query-xml-raw|w why|Y
    constraints|a stack|A locate|W move|M ban|B clear|U get-parameter|g+ set-parameter|p+
    delete-parameter|d+ digests list-standards list-ocf-providers list-ocf-alternatives=
    list-agents= show-metadata= validate? force-check? force-start force-stop force-promote
    force-demote cleanup|C refresh|R fail|F delete|D wait restart resource|r+ node|host-uname|N|H+
    recursive resource-type|t= parameter-value|v= meta|m utilization|z operation|n= interval|I=
    expired|e lifetime|u= promoted|master class= provider= agent= option= set-name|s= nvpair|i=
    timeout|T= all force|f quiet|Q""",
    {
        "list-options=": "to list an agent's options, use pcsx resource describe",
        "element": "use cibadmin --modify to change an element's attributes",
        "list-cts|c": "use --list",
    },
    formats=("text", "xml"),
)
