"""`pcsx history`: events in the cluster, and changes of the configuration with their authors."""

from __future__ import annotations

from pcsx.shell.changes import changes_command, list_changes

command = changes_command(
    "history",
    """Show what happened, newest first: changes, failures, fencing, moves and nodes.

    A change is shown with its number, author, node and command; undo it by pcsx undo. With a
    number, show what that change did; with the name of a node or resource, only its events. All
    nodes keep the same history. A line of the kind gap names a time of which events are missing.
    With --json, or if the output is not a terminal, only changes are listed unless --all, --since
    or a name is given.

    \b
    Example: what happened last night?
        pcsx history --since 12h
    Example: everything, also for a pager or a script
        pcsx history --all
    Example: what happened to web?
        pcsx history web
    Example: the last ten changes of the configuration
        pcsx history --changes --limit 10
    Example: what did change 17 do?
        pcsx history 17
    """,
    usage="[ID]",
    body=list_changes,
    options={
        "all": "Show all kinds of events, also in a pipe and with --json.",
        "changes": "Show only changes of the configuration.",
        "since": "Show what happened since TIME: 2h, 18:30, today, 2026-12-24T18:30.",
        "limit": "Show at most N entries.",
    },
)
