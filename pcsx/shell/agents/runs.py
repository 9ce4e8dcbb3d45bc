"""Run one agent operation for a command: through the daemon, or locally when working on a file."""

lazy import os

from pcsx.agents.types import Exit, Outcome
from pcsx.errors import Failed
from pcsx.tools.local.run_here import run_here
lazy from pcsx.agents.find import ocf_root_of
lazy from pcsx.agents.invoke import Call, Host, fence_invocation, invocation_of
lazy from pcsx.agents.names import AgentName, parse_agent
lazy from pcsx.agents.outcome import agent_reply, outcome_of
lazy from pcsx.protocol import RunAgent
lazy from pcsx.replies import AgentReply
lazy from pcsx.shell.context import CommandContext


def validate(
    run: CommandContext, name: AgentName, values: dict[str, str], node: str = ""
) -> AgentReply:
    """Run the agent's `validate-all` with *values*; return the result in the daemon's format."""
    if run.is_read_only:
        raise Failed("no agent is run with --pacemaker, or on a report")
    params = (*sorted(values.items()), ("OCF_CHECK_LEVEL", "10"))
    request = RunAgent(str(name), "validate-all", "validation", params, node=node)
    return run.source.call(request) if run.is_live else run_without_daemon(request)


def run_without_daemon(request: RunAgent) -> AgentReply:
    """Run an agent on this machine; return the result in the daemon's format."""
    host = Host(ocf_root=ocf_root_of(os.environ))
    task = request.task
    params = request.params
    timeout_ms = request.timeout_ms
    if (name := parse_agent(request.agent)) is None:
        raise Failed(f"'{request.agent}' is not a valid agent name")

    if name.standard == "stonith":
        invocation = fence_invocation(name.type, task, dict(params), host, timeout_ms=timeout_ms)
    else:
        call = Call(
            agent=name.key,
            task=task,
            resource=request.resource,
            params=params,
            meta=request.meta,
            interval_ms=0,
            timeout_ms=timeout_ms,
            traced=request.traced,
        )
        invocation = invocation_of(call, host)

    if isinstance(invocation, Outcome):  # the agent cannot be run at all
        return agent_reply("this machine", invocation, Exit())
    exit = run_here(invocation)
    outcome = outcome_of(name.standard, task, exit)
    return agent_reply("this machine", outcome, exit)
