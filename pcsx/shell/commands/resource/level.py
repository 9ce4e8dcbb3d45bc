"""The `resource` command group. Its subcommands are in the other modules of this package."""

from typing import Final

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

MODULES: Final = {
    ".create": "create delete remove",
    ".update": "update meta utilization",
    ".state": "enable start disable stop safe-disable manage unmanage cleanup refresh",
    ".confirm": "confirm-stopped",
    ".copy_config": "copy-config",
    ".restart": "restart",
    ".promoting": "promote demote",
    ".describing": "description secret",
    ".relocate": "relocate",
    ".move": "move move-with-constraint ban clear unmigrate unmove unban",
    ".groups": "group ungroup clone promotable unclone",
    ".bundles": "bundle",
    ".operations": "op",
    ".check": "check",
    ".defaults": "defaults",
    ".show": "config show relations status",
    ".history": "failcount timing",
    ".debug": "debug-start debug-stop debug-promote debug-demote debug-monitor validate agent",
    ".trace": "trace untrace",
    ".agents": "standards providers agents list describe",
}
"""An optional index of the subcommands in each module, so that only one has to be imported."""

command.add_package(str(__package__), MODULES)
