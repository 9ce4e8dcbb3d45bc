"""The `postgresql` command group. Its subcommands are in the other modules of this package."""

from pcsx.shell.core.words import CommandGroup

command = CommandGroup(
    "postgresql",
    """Operate a PostgreSQL database that was created by `pcsx recipe run postgresql`.

    ID is the id that you specified when you ran the recipe. You can omit it if the cluster has only
    one database.

    \b
    Example:
        pcsx postgresql status
    """,
    default="status",
)

command.add_package(str(__package__))
