"""Read the event history from the daemon: failures, moves, fencing, and node membership.

`pcsx history`, `pcsx why` and the web UI show these events.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from pcsx.common.history_model import EventJson, EventKind, EventTask, HistoryPage
from pcsx.errors import Failed
from pcsx.protocol import GetEvents
from pcsx.text.typed_json import decode
lazy from pcsx.shell.core.run import Run

NO_HISTORY: Final = HistoryPage(
    events=[],
    more=0,
    is_kept=False,
    is_current=True,
    count=0,
    began_ms=0,
    deleted_ms=0,
    moves_deleted_ms=0,
)


def read_pages(call: Callable[[GetEvents], HistoryPage], request: GetEvents) -> HistoryPage:
    """Return all events that *request* selects as one page. *call* sends a request."""
    events: list[EventJson] = []
    while True:
        try:
            page = decode(HistoryPage, call(request))
        except ValueError as error:
            raise Failed(f"the daemon's event history cannot be read ({error})") from error
        events += page["events"]
        if not page["more"]:
            return {**page, "events": events}
        request = replace(request, before=page["more"])


def read_events(
    run: Run, since: datetime | None = None, *, about: str = "", kind: EventKind | None = None
) -> HistoryPage:
    """Return the events since that time; those *about* a node or resource, or of one *kind*."""
    since_ms = int(since.timestamp() * 1000) if since is not None else 0
    return read_pages(run.source.call, GetEvents(since_ms, about, kind or ""))


def time_of(at_ms: int) -> datetime:
    """Convert *at_ms*, in milliseconds since the epoch, to a datetime."""
    return datetime.fromtimestamp(at_ms / 1000, UTC)


def _format_event(event: EventJson) -> str:
    return f"{time_of(event['at_ms']).astimezone():%Y-%m-%d %H:%M:%S} {event['text']}."


def move_lines(run: Run, resources: Iterable[str]) -> list[str]:
    """Return lines for the last move of each of *resources* and its cause, oldest first."""
    events = [event for resource in resources for event in _last_move(run, resource)]
    events.sort(key=lambda event: event["at_ms"])
    return [*dict.fromkeys(map(_format_event, events))]


def _last_move(run: Run, resource: str) -> list[EventJson]:
    """Return the last move of *resource*, preceded by the failure that caused it."""
    events = read_events(run, about=resource)["events"]
    moves = (event for event in events if event["task"] in (EventTask.MOVE, EventTask.MIGRATE))
    if (move := next(moves, None)) is None:
        return []
    since_ms = move["at_ms"] - move["away_ms"]  # the start of the downtime that the move ended
    causes = [
        event
        for event in reversed(events)
        if event["kind"] in (EventKind.FAILURE, EventKind.NODE)
        and since_ms <= event["at_ms"] <= move["at_ms"]
    ]
    return [*causes, move]


def fencing_lines(run: Run, node: str) -> tuple[list[str], list[EventJson]]:
    """Return the cause and the result of the last fencing of *node*, as lines and as events.

    The expiry of its lease counts too, because it takes the place of a fencing.
    """
    events = [
        event
        for event in read_events(run, about=node)["events"]
        if event["node"] == node
        and (
            event["kind"] == EventKind.FENCING
            or event["task"] in (EventTask.FENCE, EventTask.LEASE_EXPIRED)
        )
    ]
    last_fencing = [event for event in events if event["id"] == events[0]["id"]][::-1]
    is_done = any(event["task"] == EventTask.DONE for event in last_fencing)
    lines = [
        _format_event(event)
        for event in last_fencing
        if not (is_done and event["task"] == EventTask.FENCE)
    ]
    if sum(event["task"] == EventTask.DONE for event in events) > is_done:
        lines.append(f"To see earlier fencing events: pcsx history {node}")
    return lines, last_fencing
