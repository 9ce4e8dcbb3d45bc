"""`pcsx diff`: what differs between two states of the configuration."""

from __future__ import annotations

from pcsx.change.intent import Intent
from pcsx.shell.history.changes import changes_command, compare

command = changes_command(
    "diff",
    """Compare two versions of the configuration, in crm syntax.

    Without arguments, this shows the last change. A version can be a file, a shadow configuration
    (see pcsx cib), a change number, or `live`. With --exit-code, the exit status is 2 if the
    versions differ.

    \b
    Example: since change 17
        pcsx diff 17
    Example: between a file and the cluster
        pcsx diff work.xml live
    """,
    usage="[A [B]]",
    intent=Intent.READS,
    body=compare,
)
