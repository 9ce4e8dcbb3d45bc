"""`pcsx redo`: repeat a change that was undone."""

from pcsx.shell.commands.undo import undo_or_redo
from pcsx.shell.core.words import top_level_command

command = top_level_command(
    "redo",
    """Reapply the change that was last undone, or the change with the specified ID.

    \b
    Example:
        pcsx redo
    """,
    usage="[ID]",
    body=lambda run, words: undo_or_redo(run, words, back=False),
)
