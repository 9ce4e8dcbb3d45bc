"""`pcsx resource`: manage resources, with the commands of `pcs resource`."""

from pcsx.shell.commands.resource.level import command

__all__ = ["command"]
