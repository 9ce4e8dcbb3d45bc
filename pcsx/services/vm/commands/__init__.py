"""`pcsx vm`: the definitions of virtual machines, and their conversion to the bundled agent."""

from __future__ import annotations

from pcsx.services.vm.commands.level import command

__all__ = ["command"]
