"""The `stonith` command group. Some of its subcommands are shared with `resource`."""

from typing import Final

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

MODULES: Final = {
    ".devices": "create update config show status list describe",
    ".levels": "level",
    ".fencing": "fence confirm history",
    ".testing": "test verify",
    ".sbd": "sbd",
    ".watchdog": "watchdog",
    ".scsi": "update-scsi-devices",
    "..resource.describing": "description secret",
    ".shared": "failcount delete remove meta enable disable cleanup refresh",
    "..resource.operations": "op",
    "..resource.defaults": "defaults",
}
"""An optional index of the subcommands in each module, so that only one has to be imported."""

command.add_package(str(__package__), MODULES)
