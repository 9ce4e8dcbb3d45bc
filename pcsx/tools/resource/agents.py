"""`crm_resource` commands for agents: list them, show their metadata, and run them by hand."""

from typing import Final

from pcsx.cib.evaluate import duration_ms_of
from pcsx.pe.model import Bundle, Clone, Primitive
from pcsx.pe.output.status_details import RESULTS, STATES
from pcsx.pe.read.parameters import params_of
from pcsx.protocol import RunAgent
from pcsx.tools.call import ToolCall
from pcsx.tools.exits import ERROR, NO_SUCH, UNSAFE, UNSUPPORTED, ToolError, failed
from pcsx.tools.markup import element, item_list, joined, text_of
from pcsx.tools.mon.xml import agent_name
from pcsx.tools.port import ToolResult, shown
from pcsx.tools.resource.chosen import resource_of
from pcsx.tools.resource.values import overrides_of

TASKS: Final = {
    "validate": "validate-all",
    "force-check": "monitor",
    "force-start": "start",
    "force-stop": "stop",
    "force-promote": "promote",
    "force-demote": "demote",
}
_LIMIT_MS: Final = 20_000


def _names(call: ToolCall, *words: str) -> list[str]:
    if not (names := call.host.command(*words).stdout.split()):
        raise failed(f"No results found for {words[-1]}", NO_SUCH)
    return names


def standards(call: ToolCall) -> ToolResult:
    """Return the standards of the installed agents."""
    names = _names(call, "resource", "standards")
    return shown(names, item_list("standards", names))


def providers(call: ToolCall) -> ToolResult:
    """Return all providers of OCF agents, or those of one agent."""
    agent = call.options.get("list-ocf-alternatives")
    names = _names(call, "ra", "providers", *([agent] if agent else []))
    about = {"for": agent} if agent else {"standard": "ocf"}
    return shown(
        names, element("providers", about, joined(element("provider", text=n) for n in names))
    )


def agents(call: ToolCall) -> ToolResult:
    """Return the agents of a standard, or of one of its providers."""
    wanted = call.options["list-agents"]
    names = _names(call, "resource", "agents", wanted)
    standard, _, provider = wanted.partition(":")
    about = {"standard": standard, "provider": provider or None}
    return shown(names, element("agents", about, joined(element("agent", text=n) for n in names)))


def metadata(call: ToolCall) -> ToolResult:
    """Return the metadata of an agent unchanged."""
    text = call.host.metadata(call.options["show-metadata"])
    return shown([text], element("metadata", text=text))


def run_agent(call: ToolCall) -> ToolResult:
    """Run an action of an agent on this machine; the exit status is the agent's."""
    host = call.host
    command = call.options.last(TASKS)
    request = _request(call, command)
    reply = host.run_agent(request)
    rc = int(reply["rc"])
    status = int(reply["status"])

    result = RESULTS.get(rc, "unknown")
    reason = f": {reply['reason']}" if reply["reason"] else ""
    subject = f" for {request.resource}" if "resource" in call.options else ""
    line = f"Operation {command}{subject} ({request.agent}) "
    if status:
        line += f"could not be executed ({STATES.get(status, 'unknown')}{reason})"
    else:
        line += f"returned {rc} ({result}{reason})"

    standard, *provider, type_ = request.agent.split(":")
    about = {
        "action": command,
        "class": standard,
        "type": type_,
        "rsc": call.options.get("resource"),
        "provider": "".join(provider) or None,
    }
    outcome = {
        "code": rc,
        "message": result,
        "execution_code": status,
        "execution_message": STATES.get(status, "unknown"),
        "reason": reply["reason"] or None,
    }

    streams = {name: reply[name] for name in ("stdout", "stderr") if reply[name]}
    outputs = joined(element("output", {"source": name}, text=streams[name]) for name in streams)
    inner = element("agent-status", outcome)
    if outputs:
        inner += element("command", {"code": rc}, outputs)

    return ToolResult(
        rc or (ERROR if status else 0),
        text_of([line, *(text.rstrip() for text in streams.values())]),
        xml=element("resource-agent-action", about, inner),
    )


def _request(call: ToolCall, command: str) -> RunAgent:
    options = call.options
    task = TASKS[command]
    params = overrides_of(call)
    meta = {}
    timeout_ms = call.duration_ms("timeout")

    if command == "validate" and "resource" not in options:
        parts = (options.required("class"), options.get("provider"), options.required("agent"))
        agent = ":".join(filter(None, parts))
        id = "test"
        # Pacemaker's agent inherits the environment, where callers put the parameters to validate.
        inherited = (name for name in call.env if name.startswith("OCF_RESKEY_"))
        params = {name.removeprefix("OCF_RESKEY_"): call.env[name] for name in inherited} | params
    else:
        rsc = _primitive(call, task)
        agent = agent_name(rsc)
        id = rsc.base_id
        meta = rsc.meta
        params = params_of(call.work, rsc, call.work.node_of(call.view.me)) | params
        timeouts = (duration_ms_of(op.timeout) for op in rsc.ops if op.name == task and op.timeout)
        timeout_ms = timeout_ms or next(timeouts, 0)

    if level := options[command]:
        params["OCF_CHECK_LEVEL"] = level
    return RunAgent(
        agent,
        task,
        id,
        tuple(sorted(params.items())),
        tuple(sorted(meta.items())),
        timeout_ms or _LIMIT_MS,
        traced=len(options.all_of("verbose")) > 1,
    )


def _primitive(call: ToolCall, task: str) -> Primitive:
    """Return the resource whose agent is to be run. Refuse to start it on a second node."""
    requested = resource_of(call)
    rsc = (
        requested.children[0] if isinstance(requested, Clone) and requested.children else requested
    )
    if not isinstance(rsc, Primitive) or isinstance(rsc.top, Bundle):
        raise failed(
            f"'{requested.id}' must be a primitive resource that is not in a bundle", UNSUPPORTED
        )
    instances = call.work.by_base_id.get(rsc.base_id) or [rsc]
    active_nodes = sorted({node.name for instance in instances for node in instance.active})
    is_risky = active_nodes and (rsc.instance is not None or active_nodes != [call.view.me])
    if task in ("start", "promote") and is_risky and "force" not in call.options:
        nodes = ", ".join(active_nodes)
        text = f"{rsc.base_id} is already running on {nodes}; running it twice may corrupt data"
        raise ToolError(f"{text}. Use --force to override", UNSAFE)
    return rsc
