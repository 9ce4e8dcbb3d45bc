"""`pcsx vm`: the definitions of virtual machines, and their conversion to the bundled agent."""

from pcsx.shell.services.vm.commands.level import command

__all__ = ["command"]
