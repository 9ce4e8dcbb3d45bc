"""`pcsx undo`: undo any committed change, not only the last."""

from contextlib import suppress

from pcsx.change.intent import Origin
from pcsx.errors import Failed, Finding
from pcsx.shell.core.words import top_level_command
from pcsx.shell.history.changes import history_of, option_names, to_json
from pcsx.text.redact import redacted_command
lazy from pcsx.cib.changes.history import ChangeHistory, Record
lazy from pcsx.shell.commands.resource.move import move
lazy from pcsx.shell.core.run import Run


def undo_or_redo(run: Run, words: list[str], *, back: bool) -> None:
    """Undo (*back*) or redo the command that made the change in *words*, or else the last one."""
    run.cib()
    run.require_newest()  # a node that lags behind would pick the wrong change as the last
    history = history_of(run)
    if words:
        record = history.of_command(_find_change(run, history, words[0]))[-1]
    else:
        record = history.to_undo() if back else history.to_redo()
    # The history must record which change this was.
    # the history must record which change this was
    run.record_as(["undo" if back else "redo", record.name])
    command = redacted_command(record.change.command)
    run.give(to_json(record, option_names(run)))

    effect = history.effect(run.cib(), record)
    if not effect:
        _undo_or_redo_transient(run, history, record, back=back)
        return
    effect = effect.inverse() if back else effect
    changed = run.change(
        lambda present: history.turned(present, record, effect), origin=Origin.HISTORY
    )

    if run.flag("dry-run"):
        return
    if changed:
        run.note(f"{'Undid' if back else 'Repeated'} {record.name}: {command}")
    else:
        run.note(
            f"Nothing changed, because {record.name} has already been reverted or overwritten."
        )


def _find_change(run: Run, history: ChangeHistory, word: str) -> Record:
    """Return the change that *word* names; `last` is the last one by a user.

    A change made by an agent or by the cluster requires `--force`.
    """
    if word == "last" and (
        by_users := [change for change in history.newest() if change.is_by_person]
    ):
        return by_users[0]
    record = history.find(word)
    if not record.is_by_person:
        command = redacted_command(record.change.command)
        text = (
            f"change {record.name} was made by an agent or by the cluster itself (command: "
            f"{command})"
        )
        run.judge([Finding.error("not-by-person", record.name, text, force="not-by-person")])
    return record


def _undo_or_redo_transient(
    run: Run, history: ChangeHistory, record: Record, *, back: bool
) -> None:
    """Undo or redo a command that left no lasting change in the configuration.

    A completed move is such a command, because its constraint is gone. The resource is moved back
    (or moved again).
    """
    command = record.command_line
    moved = record.move
    if moved and (node := moved.source if back else moved.target):
        run.take({"promoted": moved.is_promoted})
        move(run, [moved.resource, node])
        return
    run.mark_no_change()
    text = (
        f"Nothing to {'undo' if back else 'repeat'}: '{command}' did not make any lasting changes "
        "to the configuration."
    )
    with suppress(Failed):
        if back:
            text += f" To undo the previous change: pcsx undo {history.to_undo(before=record).name}"
    run.note(text)


command = top_level_command(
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
