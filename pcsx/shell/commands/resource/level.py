"""The `resource` command group. Its subcommands are in the other modules of this package."""

from pcsx.shell.core.words import CommandGroup

command = CommandGroup(
    "resource",
    """Create, update, move and delete resources (the services that the cluster runs).

    \b
    Example: a virtual IP, monitored every ten seconds
        pcsx resource create vip ocf:heartbeat:IPaddr2 ip=192.0.2.9 op monitor interval=10s
    """,
    default="status",
)

command.add_package(str(__package__))
