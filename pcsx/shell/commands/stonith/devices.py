"""`stonith create`, `update`, `config`, `status`, `list` and `describe`."""

from pcsx.agents.names import AgentName
from pcsx.change.intent import Intent
from pcsx.shell.agents.lookup import Agents
from pcsx.shell.commands.resource import update as resource_update
from pcsx.shell.commands.resource.agents import print_agent, print_agents
from pcsx.shell.commands.resource.create import add, parse_operations, parse_place
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup
lazy from pcsx.shell.output.resource_status import show_running
lazy from pcsx.shell.output.resources import show_resources


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb(
        "create",
        usage="ID AGENT [NAME=VALUE]... [op (NAME [OPTION=VALUE]...)...]... [meta NAME=VALUE...]",
        intent=Intent.CONFIG,
        options={
            "group": "Add the device to this group.",
            "before": "Place the device before this group member.",
            "after": "Place the device after this group member.",
            "disabled": "Create the device in the disabled state.",
            "no-default-ops": (
                "Add only a monitor operation, instead of the agent's default operations."
            ),
            "agent-validation": "Have the agent validate the parameters.",
            "no-test": IGNORED,
        },
    )(create)
    level.verb(
        "update",
        usage="ID [NAME=VALUE]... [op (NAME [OPTION=VALUE]...)...]... [meta NAME=VALUE...]",
        intent=Intent.CONFIG,
        options={"agent-validation": "Have the agent validate the parameters."},
    )(update)

    level.verb(
        "config",
        "show",
        usage="[ID]...",
        intent=Intent.CONFIG,
        options={
            "output-format": "The output format: text, cmd or json.",
            "full": IGNORED,
            "show-secrets": "Show passwords in clear text.",
        },
    )(config)
    level.verb(
        "status",
        usage="[ID] [node=NODE]",
        intent=Intent.READS,
        options={
            "hide-inactive": "Hide resources that are not running.",
            "full": IGNORED,
        },
    )(status)

    level.verb(
        "list", usage="[FILTER]", intent=Intent.READS, options={"nodesc": "Omit descriptions."}
    )(list_agents)
    level.verb(
        "describe",
        usage="AGENT",
        intent=Intent.READS,
        options={"full": "Also show advanced parameters."},
    )(describe)


def create(run: Run, words: list[str]) -> None:
    """Create a fence device.

    \b
    Example:
        pcsx stonith create power-n1 fence_pcsx_ipmi ip=192.0.2.101 username=admin \\
            password=secret pcmk_host_list=n1 op monitor interval=60s
    """
    id = words[0]
    agent = words[1].removeprefix("stonith:")
    rest = words[2:]
    if ":" in agent:
        raise wrong_words(
            f"Invalid stonith agent name '{agent}'. Agent name cannot contain the ':' character. "
            "List of agents can be obtained by using command 'pcsx stonith list'."
        )

    parts = args.sections(rest, ("op", "meta"), once=("op",))
    params = args.pairs(args.flat(parts[""]))
    meta = args.pairs(args.flat(parts.get("meta")))
    ops = parse_operations(args.flat(parts.get("op")), "op" in parts)
    place = parse_place(run, {})
    add(
        run,
        id,
        agent_text=f"stonith:{agent}",
        params=params,
        meta=meta,
        ops=ops,
        place=place,
        kind="stonith",
    )


def update(run: Run, words: list[str]) -> None:
    """Update the parameters, operations and meta attributes of a fence device.

    \b
    Example:
        pcsx stonith update power-n1 ip=192.0.2.111
    """
    resource_update.change(run, words, kind="resource")


def config(run: Run, words: list[str]) -> None:
    """Show how fence devices are configured, as text, as commands or as JSON.

    \b
    Example:
        pcsx stonith config power-n1
    """
    show_resources(run, words, stonith=True)


def status(run: Run, words: list[str]) -> None:
    """Show which fence devices are running, and on which nodes.

    \b
    Example:
        pcsx stonith status
    """
    show_running(run, words, stonith=True)


def list_agents(run: Run, words: list[str]) -> None:
    """List the installed fence agents with their descriptions.

    \b
    Example:
        pcsx stonith list ipmi
    """
    print_agents(run, words, stonith=True)


def describe(run: Run, words: list[str]) -> None:
    """Show the parameters of a fence agent.

    \b
    Example:
        pcsx stonith describe fence_ipmilan
    """
    print_agent(run, Agents(run), AgentName("stonith", "", words[0].removeprefix("stonith:")))
