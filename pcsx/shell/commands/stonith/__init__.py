"""`pcsx stonith`: fence devices, their levels, and fencing itself."""

from pcsx.shell.commands.stonith.level import command

__all__ = ["command"]
