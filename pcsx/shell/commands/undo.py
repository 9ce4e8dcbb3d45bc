"""`pcsx undo`: undo any committed change, not only the last."""

from __future__ import annotations

from pcsx.shell.history.changes import changes_command, undo_or_redo

command = changes_command(
    "undo",
    """Undo the last change that has not been undone yet, or the change with the specified ID.

    Later changes to other objects are kept. If a later change conflicts, nothing is undone and the
    conflict is shown. The history records both the change and the undo. To reapply the change, use
    `pcsx redo`.

    Changes made by agents, such as updates to the state of a replica, are skipped and stay in
    effect.

    \b
    Example: undo the last change
        pcsx undo
    Example: see what undoing change 17 would do
        pcsx undo 17 --dry-run
    """,
    usage="[ID]",
    body=lambda run, words: undo_or_redo(run, words, back=True),
)
