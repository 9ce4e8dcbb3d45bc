"""Warn if a change starts a virtual machine for which the hosts lack memory.

That includes a guest that fits now, but could not fail over after the loss of a host.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.shell.core.context import CommandContext


def warn_of_memory(run: CommandContext, base: Cib, new: Cib) -> None:
    """Warn if the change from *base* to *new* starts guests that use up the hosts' memory."""
    if base.sections.get("resources") == new.sections.get("resources"):
        return
    if not new.tree.xpath("//nvpair[@name='pcsx-memory' or @name='guest-memory']"):
        return
    from pcsx.readiness.guest_memory import memory_warnings

    for id, text in memory_warnings(base, new, datetime.now(UTC)):
        run.warn(text, code="reserve", subject=id, hint="pcsx status")
