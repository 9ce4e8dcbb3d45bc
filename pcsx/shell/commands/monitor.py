"""`pcsx monitor`: a live screen of the cluster's state."""

import sys
lazy from contextlib import suppress
lazy from datetime import UTC, datetime, timedelta

import click

from pcsx.change.intent import Intent
from pcsx.errors import Failed, PcsxError
from pcsx.shell.core.words import Command
lazy from pcsx.common.status_model import Status
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.history.changes import history_of
lazy from pcsx.shell.history.timeline import timeline
lazy from pcsx.shell.monitor.monitor import Monitor
lazy from pcsx.shell.monitor.state import read_state


def monitor(run: Run, words: list[str]) -> None:
    """Show a live view of nodes, resources and events.

    Keys: Enter or w explains the selected resource or node; s toggles standby for the node; f shows
    only failures; / filters by name; n, r and e toggle the node, resource and event panes; ? shows
    this help; q quits.

    \b
    Example:
        pcsx monitor
    """
    if not sys.stdin.isatty() or not sys.stdout.isatty():
        raise Failed("the live view requires a terminal", "In scripts, use: pcsx status --json")

    def read_status() -> Status:
        run.reread()
        return read_state(run)[0]

    root = click.get_current_context().find_root().command
    assert isinstance(root, click.Group)
    options = ["-f", run.file] if run.file else []
    if run.flag("pacemaker"):
        options.append("--pacemaker")
    Monitor(root, options, read_status, _recent_events(run)).run()


def _recent_events(run: Run) -> list[str]:
    """Return the events of the last hour, so that the screen does not begin empty."""
    with suppress(PcsxError):
        entries = timeline(run, history_of(run), datetime.now(UTC) - timedelta(hours=1))
        return [f"{entry.at.astimezone():%H:%M:%S} {entry.text}" for entry in entries]
    return []


command: click.Command = Command("monitor", monitor, usage="", intent=Intent.READS, options={})
