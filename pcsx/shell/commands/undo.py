"""`pcsx undo`: undo any committed change, not only the last."""

from __future__ import annotations

from pcsx.shell.changes import changes_command, turn

command = changes_command(
    "undo",
    """Undo the last change that is not undone yet, or the change ID.

    Later changes at other places stay. If a later change touches the same place, nothing is changed
    and the place is named. The history keeps both changes. Repeat the undone one by pcsx redo.

    What an agent wrote, such as the state of a replica, is skipped and stays.

    \b
    Example: undo the last change
        pcsx undo
    Example: see what undoing change 17 would do
        pcsx undo 17 --dry-run
    """,
    usage="[ID]",
    body=lambda run, words: turn(run, words, back=True),
)
