"""`pcsx history`: events in the cluster, and changes of the configuration with their authors."""

from __future__ import annotations

from pcsx.change.intent import Intent
from pcsx.shell.history.changes import changes_command, list_changes

command = changes_command(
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
