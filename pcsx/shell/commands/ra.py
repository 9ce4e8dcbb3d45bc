"""`pcsx ra`: crm's commands for resource agents."""

from pcsx.agents.names import AgentName
from pcsx.change.intent import Intent
from pcsx.shell.agents.lookup import Agents
from pcsx.shell.base.called import is_called
from pcsx.shell.commands.resource import agents, debug
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup

command = CommandGroup(
    "ra",
    """List agents, and show their parameters.

    \b
    Example: show the parameters of a virtual IP
        pcsx ra info ocf:heartbeat:IPaddr2
    """,
    intent=Intent.READS,
)


@command.verb("classes")
def classes(run: Run, words: list[str]) -> None:
    """List the standards of the locally installed agents.

    \b
    Example:
        pcsx ra classes
    """
    if not is_called("crm"):
        agents.standards(run, words)
        return
    names = Agents(run).names()  # crm lists fence agents too, and the providers
    providers = " ".join(sorted({name.provider for name in names if name.provider}))
    standards = {name.standard for name in names} | {"service"}
    lines = (
        f"ocf / {providers}" if standard == "ocf" else standard for standard in sorted(standards)
    )
    run.print("\n".join(lines))


@command.verb("providers", usage="[AGENT]")
def providers(run: Run, words: list[str]) -> None:
    """List the providers of the installed OCF agents, or of one agent type.

    \b
    Example:
        pcsx ra providers
    """
    agents.providers(run, words)


@command.verb("list", usage="[STANDARD[:PROVIDER]]")
def list_types(run: Run, words: list[str]) -> None:
    """List agents, optionally only those of one standard or provider.

    \b
    Example:
        pcsx ra list ocf:heartbeat
    """
    agents.agents(run, words)


@command.verb("info", "meta", usage="AGENT", options={"full": "Also show advanced parameters."})
def info(run: Run, words: list[str]) -> None:
    """Show an agent's description, parameters and recommended operations.

    \b
    Example:
        pcsx ra info ocf:heartbeat:IPaddr2
    """
    known = Agents(run)
    preferred = AgentName("ocf", "heartbeat", words[0])  # crm's default for a bare type
    is_preferred = ":" not in words[0] and preferred in known.names()
    agents.print_agent(run, known, preferred if is_preferred else known.resolve(words[0]))


@command.verb("validate", usage="AGENT [NAME=VALUE]... [node=NODE]")
def validate(run: Run, words: list[str]) -> None:
    """Have an agent validate parameters before you create a resource.

    \b
    Example:
        pcsx ra validate ocf:heartbeat:IPaddr2 ip=192.0.2.9
    """
    debug.validate_agent(run, words)
