"""The timeline of `pcsx history`: changes, failures, fencing, actions, and node membership.

These events are in the cluster's replicated log. For the time before it recorded them, they are
reconstructed from the scheduler decisions that nodes store: each has its input state, and the
actions that followed.
"""

import re
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Final

from pcsx.agents.outcome import RC_TEXT
from pcsx.agents.types import OperationStatus
from pcsx.cib.changes.history import ChangeHistory, Record
from pcsx.cib.evaluate import moment_of
from pcsx.common.history_model import EventJson, EventKind, HistoryPage
from pcsx.common.lean import dataclass
from pcsx.errors import Failed, PcsxError
from pcsx.pe.model import FailedOperation, WorkingSet
from pcsx.pe.output import transition_lines
from pcsx.pe.read.working_set import working_set
from pcsx.protocol import FenceHistory, Transitions
from pcsx.shell.core.run import Run
from pcsx.shell.history.recorded_events import read_events, time_of
from pcsx.shell.preview.past_decision import past_decision
from pcsx.text.redact import redacted, redacted_command
from pcsx.values import parse_duration_ms

DECISIONS_MAX: Final = 100
READ_LIMIT_S: Final = 1.0
_KIND_ORDER: Final = {kind: position for position, kind in enumerate(EventKind)}
_UNITS: Final = {"minute": "min", "hour": "h", "day": "d", "second": "s", "week": "w"}
_OCF_NOT_RUNNING: Final = 7


@dataclass(frozen=True, slots=True)
class TimelineEntry:
    """One event of the timeline.

    *who* is the user or node that caused it, *about* the names of the nodes and resources that it
    concerns, *away_ms* the downtime that it caused, and *times* how often it was repeated.
    """

    at: datetime
    kind: EventKind
    text: str
    id: str = ""
    who: str = ""
    about: frozenset[str] = frozenset()
    remark: str = ""
    away_ms: int = 0
    times: int = 1

    def to_json(self) -> dict[str, str | int | list[str]]:
        """Return the entry for `--json`."""
        return {
            "at": self.at.isoformat(timespec="seconds"),
            "kind": self.kind,
            "id": self.id,
            "who": self.who,
            "text": self.text,
            "about": sorted(self.about),
            "away_ms": self.away_ms,
            "times": self.times,
        }


def timeline(run: Run, history: ChangeHistory, since: datetime | None) -> list[TimelineEntry]:
    """Return the events since *since*, oldest first; a file has only changes."""
    commands = (records for records in history.commands() if not records[-1].is_agent_record)
    entries = [_command_entry(records) for records in commands]
    if run.is_live:
        recorded = read_events(run, since)
        entries += map(_event_entry, reversed(recorded["events"]))
        entries += _deletion_entries(recorded)

        # For the time before the recording began, other records have to do.
        began = time_of(recorded["began_ms"]) if recorded["began_ms"] else None
        if began is None or since is None or since < began:
            earlier = (*_fencing_entries(run), *_decision_entries(run, since, began))
            until = began and began.replace(microsecond=0)
            entries += (older for older in earlier if until is None or older.at < until)
        if not recorded["is_current"]:
            run.note("This node has no quorum, so other nodes might have newer events.")

    recent = (entry for entry in entries if since is None or entry.at >= since)
    return sorted(recent, key=sort_key)


def sort_key(entry: TimelineEntry) -> tuple[datetime, int]:
    """Sort by time; within the same whole second, sort by kind so that causes come first."""
    return entry.at, 0 if entry.at.microsecond else _KIND_ORDER.get(entry.kind, 0)


def parse_since(text: str, now: datetime, option: str = "--since") -> datetime:
    """Parse the value of *option*, which is a date or a time ago; raise `Failed`."""
    words = text.strip().lower()
    midnight = now.replace(hour=0, minute=0, second=0, microsecond=0)
    if words == "today":
        return midnight
    if words == "yesterday":
        return midnight - timedelta(days=1)

    if match := re.fullmatch(r"(today|yesterday) +(\S+)", words):
        words = f"{parse_since(match[1], now):%F} {match[2]}"

    match = re.fullmatch(r"-?(\d+) *([a-z]+?)s?(?: +ago)?", words)
    if match is not None:
        duration_ms = parse_duration_ms(match[1] + _UNITS.get(match[2], match[2]))
        if duration_ms is not None:
            return now - timedelta(milliseconds=duration_ms)

    moment = moment_of(words.upper().replace(" ", "T"), now.tzinfo, now)
    if moment is None:
        raise Failed(
            f"{option}={text}: not a valid time", 'Examples: 2h, "30 minutes ago", 18:30, today.'
        )

    # A time of day that is still ahead means yesterday.
    if moment > now and not re.match(r"\d{4}", words):
        return moment - timedelta(days=1)
    return moment


# --- from the cluster's log -----------------------------------------------------------------------


def _command_entry(records: Sequence[Record]) -> TimelineEntry:
    """Return the entry for the changes of one command, with the time of the last one."""
    record = records[-1]
    change = record.change
    summary = " ".join(place for part in records for place in part.patch.summary())
    names = {*re.findall(r"@id='([^']+)'", summary), *re.split(r"[\s=,]+", change.command)}
    who = record.author
    text = redacted_command(change.command)
    return TimelineEntry(
        at=_parse_time(change.wall),
        kind=EventKind.CHANGE,
        text=text,
        id=record.name,
        who=who,
        about=frozenset(names),
    )


def _event_entry(event: EventJson) -> TimelineEntry:
    id = str(event["id"]) if event["kind"] == EventKind.DECISION and event["resource"] else ""
    return TimelineEntry(
        at=time_of(event["at_ms"]),
        kind=event["kind"],
        text=event["text"],
        id=id,
        who=event["who"],
        about=frozenset(event["about"]),
        remark=event["remark"],
        away_ms=event["away_ms"],
        times=event["times"],
    )


def _deletion_entries(recorded: HistoryPage) -> Iterator[TimelineEntry]:
    """Yield the gaps that deleted events have left."""
    for at_ms, description in (
        (recorded["deleted_ms"], "failures and fencing events"),
        (recorded["moves_deleted_ms"], "moves"),
    ):
        if at_ms:
            text = f"earlier {description} were deleted to save space"
            yield TimelineEntry(time_of(at_ms), EventKind.GAP, text)


def _fencing_entries(run: Run) -> Iterator[TimelineEntry]:
    for fencing in run.source.call(FenceHistory())["history"]:
        if fencing.get("is_lease_wait"):
            continue

        node = fencing["target"]
        device = fencing["device"]
        if fencing["verdict"] == "done":
            text = f"{node} was fenced" + (f" with {device}" if device else "")
        else:
            text = f"fencing of {node}: {fencing['reason'] or fencing['verdict'] or 'in progress'}"
        at = datetime.fromtimestamp(fencing["ended_s"] or fencing["began_s"], UTC)
        about = frozenset((node, device))
        yield TimelineEntry(
            at,
            kind=EventKind.FENCING,
            text=redacted(text),
            id="",
            who=fencing["origin"],
            about=about,
        )


def _parse_time(wall: str) -> datetime:
    try:
        return datetime.fromisoformat(wall).astimezone()
    except ValueError:
        return datetime.fromtimestamp(0, UTC)


# --- from the stored decisions --------------------------------------------------------------------


def _decision_entries(
    run: Run, since: datetime | None, before: datetime | None
) -> Iterator[TimelineEntry]:
    """Yield the actions of decisions, and the changes between the states they were based on.

    The newest decisions are read first. Without *since*, reading stops after `READ_LIMIT_S`
    seconds, because a decision of a large cluster has several megabytes.
    """
    rows = run.source.call(Transitions())["transitions"][:DECISIONS_MAX]
    rows = [row for row in rows if before is None or _parse_time(row["wall"]) < before]
    if before is not None and not any(row["moved"] or row["fenced"] for row in rows):
        return
    if since is not None:  # include one older decision, to compare with
        later = sum(_parse_time(row["wall"]) >= since for row in rows)
        rows = rows[: later + 1]

    deadline = time.monotonic() + READ_LIMIT_S
    now = datetime.now(UTC)
    newer = StateSnapshot.of(working_set(run.cib(), now), now)
    decisions: list[list[TimelineEntry]] = []
    for number in dict.fromkeys(int(row["number"]) for row in rows):
        if since is None and time.monotonic() > deadline:
            run.note("Use --since to show older moves and failures.")
            break

        try:
            past = past_decision(run, number)
        except PcsxError:
            continue  # just deleted, or its node is gone

        work = working_set(past.cib, past.wall)
        older = StateSnapshot.of(work, past.wall)
        yield from newer.since(older)
        newer = older
        if past.transition is not None:
            active = {node.name: {rsc.id for rsc in node.running} for node in work.nodes}
            lines = transition_lines.lines_of(past.transition, active)
            decisions.append([action_entry(past.wall, number, line.text) for line in lines])
    else:  # the loop ran to its end: report the failures that the oldest state already had
        yield from newer.failures.values()

    yield from deduplicate_actions(decisions)


def action_entry(wall: datetime, number: int, line: str) -> TimelineEntry:
    """Return the entry for one *line* of the decision *number*."""
    return TimelineEntry(
        at=wall,
        kind=EventKind.DECISION,
        text=redacted(line),
        id=str(number),
        who="",
        about=names_in(line),
    )


def names_in(text: str) -> frozenset[str]:
    """Return the words of *text* that could be the names of nodes or resources."""
    return frozenset(re.findall(r"[\w.-]+", text))


def deduplicate_actions(decisions: Iterable[Sequence[TimelineEntry]]) -> Iterator[TimelineEntry]:
    """Yield each action of *decisions* (newest first) once, from the decision that started it.

    The scheduler runs again whenever something changes, and an action that has not finished by then
    appears in the next decision too.
    """
    later: Sequence[TimelineEntry] = ()
    for actions in decisions:
        texts = {action.text for action in actions}
        yield from (action for action in later if action.text not in texts)
        later = actions
    yield from later


@dataclass(frozen=True, slots=True)
class StateSnapshot:
    """The online nodes and the known failures at one time."""

    wall: datetime
    online: frozenset[str]
    failures: Mapping[tuple[str, str, str, int], TimelineEntry]

    @classmethod
    def of(cls, work: WorkingSet, wall: datetime) -> StateSnapshot:
        online = frozenset(node.name for node in work.nodes if node.online and not node.unclean)
        return cls(wall, online, dict(_failures(work, wall)))

    def since(self, older: StateSnapshot) -> Iterator[TimelineEntry]:
        """Yield the events that are not in the *older* snapshot."""
        for name in sorted(self.online ^ older.online):
            text = f"{name} is online" if name in self.online else f"{name} is offline or lost"
            yield TimelineEntry(self.wall, EventKind.NODE, text, about=frozenset((name,)))
        for key, entry in self.failures.items():
            if key not in older.failures:
                yield entry


def _describe_result(failure: FailedOperation) -> str:
    if failure.status == OperationStatus.TIMEOUT:
        return "timed out"
    return f"exit code {failure.exit_code} ({RC_TEXT.get(failure.exit_code, 'error')})"


def _failures(
    work: WorkingSet, wall: datetime
) -> Iterator[tuple[tuple[str, str, str, int], TimelineEntry]]:
    for failure in work.failures:
        name = failure.rsc.base_id
        node = failure.node.name
        operation = failure.operation
        reason = operation.get("exit-reason") or _describe_result(failure)
        if operation.task == "monitor" and failure.exit_code == _OCF_NOT_RUNNING:
            text = f"{name} was found stopped on {node}"
        else:
            text = f"{operation.task} of {name} failed on {node}: {reason}"
        at = datetime.fromtimestamp(operation.changed_s, UTC) if operation.changed_s > 0 else wall
        entry = TimelineEntry(at, EventKind.FAILURE, redacted(text), about=frozenset((name, node)))
        yield (name, node, operation.task, operation.changed_s), entry
