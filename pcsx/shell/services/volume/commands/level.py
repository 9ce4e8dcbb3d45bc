"""The `volume` command group. Its subcommands are in the other modules of this package."""

from pcsx.shell.core.words import CommandGroup

command = CommandGroup(
    "volume",
    """Operate the mirrored data of a service that was created with `pcsx recipe app ... data=DIR`.

    ID is the service or its volume. You can omit it if the cluster has only one volume.

    \b
    Example:
        pcsx volume status
    """,
    default="status",
)

command.add_package(str(__package__))
