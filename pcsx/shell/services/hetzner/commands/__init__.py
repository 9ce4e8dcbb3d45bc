"""`pcsx hetzner`, and what setup, joining and removal do on Hetzner Cloud."""

from __future__ import annotations

from pcsx.shell.services.hetzner.commands.level import command

__all__ = ["command"]
