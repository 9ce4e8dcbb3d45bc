"""`pcsx redo`: repeat a change that was undone."""

from __future__ import annotations

from pcsx.shell.history.changes import changes_command, undo_or_redo

command = changes_command(
    "redo",
    """Reapply the change that was last undone, or the change with the specified ID.

    \b
    Example:
        pcsx redo
    """,
    usage="[ID]",
    body=lambda run, words: undo_or_redo(run, words, back=False),
)
