"""`pcsx volume`: show and operate the volumes that `pcsx recipe app ... data=` creates."""

from pcsx.shell.services.volume.commands.level import command

__all__ = ["command"]
