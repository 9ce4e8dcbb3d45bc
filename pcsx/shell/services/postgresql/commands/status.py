"""`postgresql status`: the role and health of each server."""

from pcsx.change.intent import Intent
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.postgresql.commands.database import find_database, read_servers


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("status", usage="[ID]", intent=Intent.READS)(status)


def status(run: Run, words: list[str]) -> None:
    """Show the role and health of each server.

    \b
    Example:
        pcsx postgresql status
    """
    database = find_database(run.cib(), *words)
    servers = read_servers(run, database)
    rows = [
        {"node": node, "role": "primary" if is_primary else "replica", "health": health.line}
        for node, is_primary, health in servers
    ]
    run.give({"id": database.id, "servers": rows})
    if not servers:
        run.print(f"{database.id} is not running on any node.")
    for row in rows:
        run.print(f"{row['node']}: {row['health'] or row['role']}")
