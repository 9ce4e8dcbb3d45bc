"""`pcsx hetzner`, and what setup, joining and removal do on Hetzner Cloud."""

from pcsx.shell.services.hetzner.commands.level import command

__all__ = ["command"]
