"""The commands for committed changes: `history`, `undo`, `redo`, `diff` and `config keep`.

A `Record` is one entry of the change history; its `name` is the number that users type. A change
made with `--confirmed` (a "trial") is rolled back unless `config keep` confirms it in time.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from pcsx.change.intent import Intent, Origin
from pcsx.cib.security.subject import DAEMON
from pcsx.errors import Failed, FailureCause, Finding
from pcsx.shell.core import args
from pcsx.shell.core.words import Command
from pcsx.shell.sources import shadows
from pcsx.text.redact import redacted_command

if TYPE_CHECKING:
    from pcsx.cib.changes.history import ChangeHistory, Record
    from pcsx.cib.document import Cib
    from pcsx.shell.core.run import Run


def changes_command(
    name: str,
    help: str,
    *,
    usage: str,
    body: Callable[[Run, list[str]], None],
    options: Mapping[str, str] | tuple[str, ...] = (),
    intent: Intent = Intent.NONE,
) -> Command:
    """Return the top-level command *name*."""

    def command_body(run: Run, words: list[str]) -> None:
        body(run, words)

    command_body.__doc__ = help
    return Command(name, command_body, usage=usage, options=options, intent=intent)


def keep(run: Run, words: list[str]) -> None:
    """Confirm changes that were made with --confirmed TIME, before they are rolled back.

    Without a number, this keeps all changes that are waiting for confirmation. The cluster rolls
    back unconfirmed changes automatically, even if the terminal that made them is closed.

    \b
    Example:
        pcsx --confirmed 5m node standby n2
        pcsx config keep
    """
    from pcsx.cib.edit.read import node_names
    from pcsx.protocol import Confirm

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
    run.changed = True
    run.give(response)
    for name in response["kept"]:
        run.print(f"Change {name} has been confirmed and will be kept.")


def _require_kept(run: Run, name: str) -> None:
    """Raise `Failed` if the change *name* was undone or is still unconfirmed.

    Without a name, raise if the cluster has rolled back a change since a user last made one.
    """
    from pcsx.protocol import Changes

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


def option_names(run: Run) -> dict[str, str]:
    """Return the names of the options that are not private, by the id of their `nvpair`."""
    from pcsx.shell.agents.secrets import private_in
    from pcsx.shell.preview import change

    return change.option_names(run.cib(), private_in(run, run.cib()))


def history_of(run: Run) -> ChangeHistory:
    """Return the history of the configuration that *run* works on."""
    from pcsx.cib.changes.history import ChangeHistory

    return ChangeHistory(run.source.changes())


def undo_or_redo(run: Run, words: list[str], *, back: bool) -> None:
    """Undo (*back*) or redo the command that made the change in *words*, or else the last one."""
    run.cib()
    run.require_newest()  # a node that lags behind would pick the wrong change as the last
    history = history_of(run)
    if words:
        record = history.of_command(_find_change(run, history, words[0]))[-1]
    else:
        record = history.to_undo() if back else history.to_redo()
    # the history must record which change this was
    run.argv = ["undo" if back else "redo", record.name]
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
    verb = "Undid" if back else "Repeated"
    if not run.flag("dry-run"):
        text = f"{verb} {record.name}: {command}"
        run.note(
            text
            if changed
            else (
                f"Nothing changed, because {record.name} has already been reverted or overwritten."
            )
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
        from pcsx.shell.commands.resource.move import move

        run.take({"promoted": moved.is_promoted})
        move(run, [moved.resource, node])
        return
    run.changed = False
    text = (
        f"Nothing to {'undo' if back else 'repeat'}: '{command}' did not make any lasting changes "
        "to the configuration."
    )
    with suppress(Failed):
        if back:
            text += f" To undo the previous change: pcsx undo {history.to_undo(before=record).name}"
    run.note(text)


def format_record(record: Record) -> str:
    """Return *record* as one line of text."""
    change = record.change
    try:
        when = f"{datetime.fromisoformat(change.wall).astimezone():%Y-%m-%d %H:%M:%S}"
    except ValueError:
        when = change.wall or "-"
    who = change.user + (f"@{change.origin}" if change.origin else "")
    return f"{record.name:<8} {when}  {who:<12}  {redacted_command(change.command)}"


def to_json(record: Record, names: Mapping[str, str]) -> dict[str, object]:
    """Return *record* for `--json`; *names* maps the id of each `nvpair` to its option."""
    return {
        **record.to_json(),
        "command": redacted_command(record.change.command),
        "places": list(record.patch.summary(names)),
    }


def list_changes(run: Run, words: list[str]) -> None:
    """Print the timeline or, if *words* has the number of a change, the details of that change."""
    word = words[0] if words else ""
    history = history_of(run)
    if word and (word == "last" or word[0].isdigit()):
        _show_change(run, history, history.find(word))
        return
    since = run.option("since")
    if run.is_read_only:
        _show_timeline(run, history, since, word)
        return
    # Scripts that read the history expect only configuration changes.
    is_for_script = run.as_json or not sys.stdout.isatty()
    if run.flag("changes") or (is_for_script and not (since or word or run.flag("all"))):
        if run.is_live and not run.as_json and not run.flag("changes"):
            run.note(
                "Piped output lists only configuration changes. Add --all to include failures and "
                "moves."
            )
        records = history.newest(_limit(run))
        if run.as_json:
            names = option_names(run)
            run.give([to_json(record, names) for record in records])
        for record in records:
            run.print(format_record(record))
        return
    _show_timeline(run, history, since, word)


def _show_change(run: Run, history: ChangeHistory, record: Record) -> None:
    run.give(to_json(record, option_names(run)))
    run.print(format_record(record))
    lines = _difference_lines(run, history, record)
    if lines:
        run.print("\n".join(f"  {line}" for line in lines))


def _show_timeline(run: Run, history: ChangeHistory, since: str, about: str) -> None:
    """Print the events of the timeline, newest first."""
    from pcsx.shell.history.timeline import parse_since, timeline
    from pcsx.shell.pacemaker.cluster import find_pacemaker
    from pcsx.shell.pacemaker.history import pacemaker_timeline

    start_time = parse_since(since, datetime.now().astimezone()) if since else None
    # A file that pcsx has edited keeps the history of those edits.
    if not history.newest(1) and (cluster := find_pacemaker(run)):
        entries = pacemaker_timeline(run, cluster, start_time, about)[::-1]
        entries = [entry for entry in entries if entry.kind == "change" or not run.flag("changes")]
    else:
        entries = timeline(run, history, start_time)[::-1]
    if about:
        entries = [entry for entry in entries if about in entry.about or entry.kind == "gap"]
    entries = entries[: _limit(run)]
    run.give([entry.to_json() for entry in entries])
    for entry in entries:
        name = entry.id if entry.kind == "change" else entry.kind
        when = f"{entry.at.astimezone():%Y-%m-%d %H:%M:%S}"
        remark = f" ({entry.remark})" if entry.remark else ""
        run.print(f"{name:<8} {when}  {entry.who:<12}  {entry.text}{remark}")
    if not entries:
        where = f" about {about}" if about else ""
        run.note(f"No events were recorded{where}{' in that period' if since else ''}.")


def _limit(run: Run) -> int | None:
    text = run.option("limit")
    if not text:
        return None
    if not (text.isascii() and text.isdigit()):
        raise Failed(f"--limit={text}: expected an integer")
    return int(text)


def _difference_lines(run: Run, history: ChangeHistory, record: Record) -> Sequence[str]:
    """Return what *record* changed, in crm syntax if the previous state can be rebuilt."""
    from pcsx.cib.changes.patch import rebase
    from pcsx.errors import Conflict, Refused
    from pcsx.shell.agents.lookup import private_names
    from pcsx.shell.preview import change

    try:
        after = history.at(run.cib(), record.change.version)
        before = rebase(after, record.patch.inverse())
    except (Conflict, Failed, Refused):
        return record.patch.summary(option_names(run))
    return change.difference(before, after, private_names(run, before, after)).lines


def state_of(run: Run, word: str) -> Cib:
    """Return the configuration that *word* names: a file, a shadow, `live`, or a past version."""
    from pcsx.cib.document import Cib

    if word in ("", shadows.LIVE):
        return run.cib()
    if Path(word).is_file():
        from pcsx.shell.crm import formats
        from pcsx.shell.crm.session import read_file

        text = read_file(word)
        format = formats.format_of(text)
        loaded = formats.read(run, text, format)
        return loaded if format == "xml" else formats.within(run.cib(), loaded)
    if word in shadows.names():
        return Cib.from_bytes(shadows.existing(word).read_bytes())
    history = history_of(run)
    return history.at(run.cib(), history.find(word).change.version)


def compare(run: Run, words: list[str]) -> None:
    """Compare two configurations. One argument is compared with now; none shows the last change.

    An argument is a file, a shadow configuration, `live`, or the number of a change (the state
    after it).
    """
    from pcsx.cib.changes.patch import rebase
    from pcsx.shell.agents.lookup import private_names
    from pcsx.shell.preview import change

    if len(words) > 2:
        raise args.misused(run.usage)
    if words:
        old = state_of(run, words[0])
        new = state_of(run, words[1] if len(words) == 2 else "")
    else:
        new = run.cib()
        records = history_of(run).newest(1)
        old = rebase(new, records[0].patch.inverse()) if records else new
    difference = change.difference(old, new, private_names(run, old, new))
    run.give({**difference.to_json(), "differs": bool(difference.lines)})
    if difference.lines:
        run.print("\n".join(difference.lines))
    if difference.lines and run.flag("exit-code"):
        run.exit_status = 2
