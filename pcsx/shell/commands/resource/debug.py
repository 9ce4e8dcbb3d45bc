"""`resource debug-start` and its siblings, `validate` and `agent validate`: run agents manually."""

from collections.abc import Callable
from typing import Final

from pcsx.agents.names import AgentName, parse_agent
from pcsx.change.intent import Intent
from pcsx.errors import Failed, Finding
from pcsx.replies import AgentReply
from pcsx.shell.change.after_wait import nodes_running
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.agents.outcome import RC_TEXT
lazy from pcsx.agents.types import OperationStatus
lazy from pcsx.change.rules.parameters import check_new_parameters
lazy from pcsx.cib.edit import read
lazy from pcsx.cib.evaluate import duration_ms_of
lazy from pcsx.pe.read.parameters import params_of
lazy from pcsx.protocol import NodeInfo, RunAgent
lazy from pcsx.shell.agents.lookup import Agents
lazy from pcsx.shell.agents.runs import validate as validate_on_node
lazy from pcsx.shell.output.running import read_now

TASKS: Final = ("start", "stop", "promote", "demote", "monitor")
ACTIVATING_TASKS: Final = frozenset(("start", "promote"))
DEFAULT_TIMEOUT_MS: Final = 60_000


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    for task in TASKS:
        level.verb(
            f"debug-{task}",
            usage="ID [node=NODE]",
            options={"full": "Trace the commands that the agent's shell script runs."},
        )(_make_debug_command(task))
    level.verb("validate", usage="ID [node=NODE]", intent=Intent.READS)(validate)
    agent = CommandGroup("agent", "Have an agent validate parameters.")
    agent.verb("validate", usage="AGENT [NAME=VALUE]... [node=NODE]", intent=Intent.READS)(
        validate_agent
    )
    level.add_command(agent)


def _make_debug_command(task: str) -> Callable[[Run, list[str]], None]:
    def body(run: Run, words: list[str]) -> None:
        _run_manually(run, words, task)

    body.__doc__ = f"""Run the agent's {task} action manually on any node, and show its output.

    --full traces each step of the agent. The start and promote actions are refused while the
    resource is running on another node, because it would then be active on two nodes. --force skips
    this check.

    \b
    Example:
        pcsx resource debug-{task} web --full
    """
    return body


def _run_manually(run: Run, words: list[str], task: str) -> None:
    run.live_only("it runs an agent on a node")
    names, options = args.leading_and_pairs(words)
    if len(names) != 1 or set(options) - {"node"}:
        raise args.misused(run.usage)
    id = names[0]
    node = options.get("node", "")

    agent, params, meta, timeout_ms = _agent_call_settings(run, id, task)
    if task in ACTIVATING_TASKS:
        other_nodes = [
            name for name in nodes_running(run, id) if name != (node or _local_node(run))
        ]
        if other_nodes:
            text = (
                f"'{id}' is running on {', '.join(other_nodes)}, and a second instance "
                "could corrupt data"
            )
            run.judge([Finding.error("runs-elsewhere", id, text, force="runs-elsewhere")])

    request = RunAgent(
        agent=str(agent),
        task=task,
        resource=id,
        params=params,
        meta=meta,
        timeout_ms=timeout_ms,
        node=node,
        traced=run.flag("full"),
    )
    _print_result(run, id, task, run.source.call(request, timeout_s=timeout_ms / 1000 + 30))


def _local_node(run: Run) -> str:
    return str(run.source.call(NodeInfo()).get("name", ""))


def _print_result(run: Run, what: str, task: str, answer: AgentReply) -> None:
    run.give(answer)
    rc = int(answer["rc"])
    reason = str(answer["reason"])

    for name in ("stdout", "stderr"):
        text = str(answer[name]).rstrip()
        if text:
            run.print(text)

    summary = (
        f"{task} of {what} on {answer['node']}: {_describe_exit(answer)} after "
        f"{answer['took_ms']} ms"
    )
    if reason:
        summary += f": {reason}"
    run.print(summary)
    if rc != 0 or answer["status"]:
        run.set_exit_status(1)


def _describe_exit(answer: AgentReply) -> str:
    if answer["status"] == OperationStatus.TIMEOUT:
        return "timed out"
    rc = int(answer["rc"])
    return f"{RC_TEXT.get(rc, 'error')} ({rc})"


def _agent_call_settings(
    run: Run, id: str, task: str
) -> tuple[AgentName, tuple[tuple[str, str], ...], tuple[tuple[str, str], ...], int]:
    """Return the agent of the primitive *id*, its parameters, meta attributes and timeout."""
    read.require_resource(run.cib(), id)
    work = read_now(run.cib())
    resource = work.by_id.get(id) or next(iter(work.by_base_id.get(id, ())), None)
    primitives = list(resource.primitives()) if resource is not None else []
    if len(primitives) != 1 and not all(p.base_id == id for p in primitives):
        raise Failed(
            f"'{id}' is not a primitive resource; specify one of its members",
            f"Members: {', '.join(dict.fromkeys(p.base_id for p in primitives))}",
        )
    primitive = primitives[0]
    timeout_ms = next(
        (duration_ms_of(op.timeout) for op in primitive.ops if op.name == task and op.timeout), 0
    )
    params = tuple(sorted(params_of(work, primitive, None).items()))
    meta = tuple(sorted(primitive.meta.items()))
    return AgentName(*primitive.agent), params, meta, timeout_ms or DEFAULT_TIMEOUT_MS


def validate(run: Run, words: list[str]) -> None:
    """Have a resource's agent validate its parameters, on this node or another one.

    \b
    Example:
        pcsx resource validate fs node=n2
    """
    _run_manually(run, words, "validate-all")


def validate_agent(run: Run, words: list[str]) -> None:
    """Have an agent validate parameters before you create a resource.

    \b
    Example:
        pcsx resource agent validate ocf:heartbeat:IPaddr2 ip=192.0.2.9 cidr_netmask=24
    """
    names, options = args.leading_and_pairs(words)
    if len(names) != 1:
        raise args.misused(run.usage)
    node = options.pop("node", "")

    agents = Agents(run)
    name = agents.resolve(names[0])
    metadata = agents.metadata(name)
    if metadata is not None:
        run.judge(check_new_parameters(name, metadata, options, kind="resource"))
        if not metadata.has_action("validate-all"):
            raise wrong_words(
                f"{name} cannot validate parameters, because it does not support the validate-all "
                "action"
            )
    elif parse_agent(str(name)) is None:
        raise wrong_words(f"'{names[0]}' is not the name of an agent")

    if node:
        run.live_only("it runs an agent on another node")
    _print_result(run, str(name), "validate-all", validate_on_node(run, name, options, node))
