"""Give a timed setting the time limit of the command that sets it again.

Such a command changes nothing in the configuration. Without this, the earlier timer would end a
maintenance that the administrator has just extended, or has asked for without a limit.
"""

from collections.abc import Callable, Iterator

from pcsx.cib.changes.history import ChangeHistory
from pcsx.cib.changes.patch import rebase
from pcsx.cib.changes.replica import Change
from pcsx.cib.changes.written_settings import reverted, whole_change
from pcsx.cib.document import Cib
from pcsx.errors import Failed, NotAuthorised
from pcsx.protocol import Changes, Confirm, MoveDeadline
from pcsx.shell.core.run import Run


def retime_repeated(run: Run, edit: Callable[[Cib], Cib]) -> None:
    """Move or cancel the timers of the unconfirmed changes that *edit* repeats."""
    if not run.is_live or edit(run.cib()) != run.cib():
        return
    for name in list(_repeated_changes(run, edit)):
        if not run.confirm_s:
            run.mark_changed()
            if run.acts(f"cancel the timer of change {name}"):
                run.source.call(Confirm(name))
                run.note(f"The timer of change {name} has been cancelled.")
        elif not run.flag("dry-run"):
            _move_deadline(run, name, run.confirm_s)


def _move_deadline(run: Run, name: str, after_s: float) -> None:
    try:
        run.source.call(MoveDeadline(name, int(after_s * 1000)))
    except Failed as error:  # scripts have always been able to repeat the command
        run.warn(str(error), hint=error.hint)
        run.reread()
    else:
        run.note_new_deadline(name)


def _repeated_changes(run: Run, edit: Callable[[Cib], Cib]) -> Iterator[str]:
    """Yield the unconfirmed changes that consist only of settings which *edit* also writes."""
    try:
        reply = run.source.call(Changes())
    except NotAuthorised:
        text = "you may not read the history, so an earlier time limit may still undo this setting"
        run.warn(text, code="not-checked")
        return
    if not reply["trials"]:
        return

    run.reread()
    cib = run.cib()
    history = ChangeHistory(Change.from_bytes(text.encode()) for text in reply["changes"])
    for record in (record for record in history.newest() if record.name in reply["trials"]):
        after = history.at(cib, record.change.version)
        # Confirming a change that has other parts would also keep those.
        if settings := whole_change(rebase(after, record.patch.inverse()), after):
            repeated = edit(reverted(cib, settings))
            if all(setting.is_in_effect(repeated) for setting in settings):
                yield record.name
