"""`pcsx history`: events in the cluster, and changes of the configuration with their authors."""

import sys
from collections.abc import Sequence
from datetime import datetime

from pcsx.change.intent import Intent
from pcsx.cib.pacemaker.of_pacemaker import pacemaker_version
from pcsx.errors import Conflict, Failed, Refused
from pcsx.shell.core.words import top_level_command
from pcsx.shell.history.changes import format_record, history_of, option_names, to_json
lazy from pcsx.cib.changes.history import ChangeHistory, Record
lazy from pcsx.cib.changes.patch import rebase
lazy from pcsx.shell.agents.secrets import private_names
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.history.timeline import parse_since, timeline
lazy from pcsx.shell.pacemaker.detection import find_pacemaker
lazy from pcsx.shell.pacemaker.history import pacemaker_timeline
lazy from pcsx.shell.preview import change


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
    if not run.is_live and not history.newest(1):
        # This also reports a file that cannot be read. Pacemaker's records no changes of its own.
        is_of_pacemaker = bool(pacemaker_version(run.cib()))
        is_for_script = run.as_json or (is_for_script and not is_of_pacemaker)

    if run.flag("changes") or (is_for_script and not (since or word or run.flag("all"))):
        _show_changes(run, history)
    else:
        _show_timeline(run, history, since, word)


def _show_changes(run: Run, history: ChangeHistory) -> None:
    """Print the changes of the configuration, newest first."""
    if run.is_live and not run.as_json and not run.flag("changes"):
        run.note(
            "Piped output lists only configuration changes. Add --all to include failures and "
            "moves."
        )

    records = [record for record in history.newest() if not record.is_agent_record]
    records = records[: _limit(run)]
    if run.as_json:
        names = option_names(run)
        run.give([to_json(record, names) for record in records])
    for record in records:
        run.print(format_record(record))


def _show_change(run: Run, history: ChangeHistory, record: Record) -> None:
    run.give(to_json(record, option_names(run)))
    run.print(format_record(record))
    lines = _difference_lines(run, history, record)
    if lines:
        run.print("\n".join(f"  {line}" for line in lines))


def _show_timeline(run: Run, history: ChangeHistory, since: str, about: str) -> None:
    """Print the events of the timeline, newest first."""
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
    try:
        after = history.at(run.cib(), record.change.version)
        before = rebase(after, record.patch.inverse())
    except Conflict, Failed, Refused:
        return record.patch.summary(option_names(run))
    return change.difference(before, after, private_names(run, before, after)).lines


command = top_level_command(
    "history",
    """Show what happened, newest first: changes, failures, fencing, moves and node events.

    Each configuration change is shown with its number, author, node and command, and you can revert
    it with pcsx undo. Specify a change number to see what that change did. Specify a node or
    resource to see only its events. All nodes store the same history. A `gap` line marks a period
    for which events are missing. With --json, or if the output is not a terminal, only
    configuration changes are listed unless you add --all, --since or a name.

    \b
    Example: what happened last night?
        pcsx history --since 12h
    Example: all events, for a pager or a script
        pcsx history --all
    Example: what happened to web?
        pcsx history web
    Example: the last ten configuration changes
        pcsx history --changes --limit 10
    Example: what did change 17 do?
        pcsx history 17
    """,
    usage="[ID]",
    intent=Intent.READS,
    body=list_changes,
    options={
        "all": "Show all event types, even with --json or when the output is piped.",
        "changes": "Show only configuration changes.",
        "since": "Show events since TIME, such as 2h, 18:30, today or 2026-12-24T18:30.",
        "limit": "Show at most N entries.",
    },
)
