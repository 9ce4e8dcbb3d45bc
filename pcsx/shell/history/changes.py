"""Read and print the history of committed changes.

A `Record` is one entry of the history; its `name` is the number that users type.
"""

from collections.abc import Mapping
from datetime import datetime

from pcsx.text.redact import redacted_command
lazy from pcsx.cib.changes.history import ChangeHistory, Record
lazy from pcsx.shell.agents.secrets import private_in
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.preview import change


def option_names(run: Run) -> dict[str, str]:
    """Return the names of the options that are not private, by the id of their `nvpair`."""
    return change.option_names(run.cib(), private_in(run, run.cib()))


def history_of(run: Run) -> ChangeHistory:
    """Return the history of the configuration that *run* works on."""
    return ChangeHistory(run.source.changes())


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
