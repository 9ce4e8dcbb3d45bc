"""`pcsx confirm`: the older name of `pcsx config keep`."""

from __future__ import annotations

from pcsx.change.intent import Intent
from pcsx.shell.history.changes import changes_command, keep

command = changes_command(
    "confirm", keep.__doc__ or "", usage="[CHANGE]", intent=Intent.READS, body=keep
)
