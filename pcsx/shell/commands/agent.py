"""`pcsx agent`: list, describe and validate agents of resources and fence devices."""

from pcsx.change.intent import Intent
from pcsx.shell.commands.resource import agents, debug
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup

command = CommandGroup(
    "agent",
    """List and describe agents, and validate their parameters.

    \b
    Example: validate the parameters of a virtual IP
        pcsx agent validate ocf:heartbeat:IPaddr2 ip=192.0.2.9
    """,
    intent=Intent.READS,
)


@command.verb("list", usage="[STANDARD[:PROVIDER]]")
def list_types(run: Run, words: list[str]) -> None:
    """List agents, optionally only those of one standard or provider.

    \b
    Example:
        pcsx agent list ocf:heartbeat
    """
    agents.agents(run, words)


@command.verb("describe", usage="AGENT", options={"full": "Also show advanced parameters."})
def describe(run: Run, words: list[str]) -> None:
    """Show an agent's description, parameters and recommended operations.

    \b
    Example:
        pcsx agent describe stonith:fence_ipmilan
    """
    agents.describe(run, words)


@command.verb("validate", usage="AGENT [NAME=VALUE]... [node=NODE]")
def validate(run: Run, words: list[str]) -> None:
    """Have an agent validate parameters before you create a resource.

    \b
    Example:
        pcsx agent validate ocf:heartbeat:IPaddr2 ip=192.0.2.9 cidr_netmask=24
    """
    debug.validate_agent(run, words)
