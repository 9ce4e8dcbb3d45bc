"""`pcsx postgresql`: operate a database of the recipe `postgresql`; one file for each command."""

from __future__ import annotations

from pcsx.shell.commands.postgresql.level import command

__all__ = ["command"]
