"""The `constraint` command group. Its subcommands are in the other modules of this package."""

from pcsx.change.intent import Intent
from pcsx.shell.core.words import CommandGroup

command = CommandGroup(
    "constraint",
    """Control where resources run, which run together, and in which order they start.

    \b
    Example: start the database before the web server
        pcsx constraint order db then web
    """,
    default="config",
    intent=Intent.CONFIG | Intent.MOVES,
)

command.add_package(str(__package__))
