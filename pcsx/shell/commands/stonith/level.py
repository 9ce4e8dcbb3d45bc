"""The `stonith` command group. Some of its subcommands are shared with `resource`."""

from pcsx.shell.core.words import CommandGroup

command = CommandGroup(
    "stonith",
    """Configure fence devices, and fence nodes.

    \b
    Example:
        pcsx stonith create power-n1 fence_pcsx_ipmi ip=192.0.2.101 username=admin \\
            password=secret pcmk_host_list=n1
    """,
    default="status",
)

command.add_package(str(__package__))
