"""`pcsx confirm`: the older name of `pcsx config keep`."""

from pcsx.change.intent import Intent
from pcsx.cib.security.subject import DAEMON
from pcsx.errors import Failed, FailureCause
from pcsx.shell.core.words import top_level_command
from pcsx.shell.history.changes import history_of
lazy from pcsx.cib.edit.read import node_names
lazy from pcsx.protocol import Changes, Confirm
lazy from pcsx.shell.core.run import Run


def keep(run: Run, words: list[str]) -> None:
    """Confirm changes that were made with --confirmed TIME, before they are rolled back.

    Without a number, this keeps all changes that are waiting for confirmation. The cluster rolls
    back unconfirmed changes automatically, even if the terminal that made them is closed.

    \b
    Example:
        pcsx --confirmed 5m node standby n2
        pcsx config keep
    """
    run.live_only("pcsx config keep")
    if words and words[0] in node_names(run.cib()):
        raise Failed(
            f"{words[0]} is a node, but this command confirms a configuration change",
            f"To confirm that the node is powered off: pcsx stonith confirm {words[0]}",
        )

    name = words[0] if words else ""
    try:
        response = run.source.call(Confirm(name))
    except Failed as error:
        if not (run.flag("idempotent") and error.cause == FailureCause.NOTHING_TO_CONFIRM):
            raise
        _require_kept(run, name)
        run.give({"kept": []})
        run.is_settled(str(error))
        return

    run.mark_changed()
    run.give(response)
    for name in response["kept"]:
        run.print(f"Change {name} has been confirmed and will be kept.")


def _require_kept(run: Run, name: str) -> None:
    """Raise `Failed` if the change *name* was undone or is still unconfirmed.

    Without a name, raise if the cluster has rolled back a change since a user last made one.
    """
    history = history_of(run)
    change_name = history.find(name).name if name else ""
    if change_name in run.source.call(Changes())["trials"]:
        raise Failed(
            f"change {change_name} is waiting for confirmation", f"pcsx config keep {change_name}"
        )
    for record in history.newest():
        action, target = record.turns
        if action == "undo" and (
            target == change_name or (not name and record.change.user == DAEMON)
        ):
            text = f"change {target} was undone, so it cannot be kept"
            raise Failed(text, f"To apply it again, run: pcsx redo {target}")
        # Older records cannot affect the answer.
        if (target == change_name) if name else record.is_by_person:
            return


command = top_level_command(
    "confirm", keep.__doc__ or "", usage="[CHANGE]", intent=Intent.READS, body=keep
)
