"""Formats the events of the cluster's history as text for people and as JSON for clients."""

from datetime import UTC, datetime
from typing import Final

from pcsx.agents.outcome import NOT_RUNNING
from pcsx.agents.types import OperationStatus
from pcsx.common.history_model import EventJson, EventKind, EventTask
from pcsx.daemon.state.event_history import HistoryEvent
from pcsx.pe.transition import REPORTED
from pcsx.text import released_texts

_TEXTS: Final[dict[EventTask, tuple[str, ...]]] = {
    EventTask.MOVE: ("move {resource}", "{source} -> {node}"),
    EventTask.MIGRATE: ("migrate {resource}", "{source} -> {node}"),
    EventTask.FENCE: ("fence {node} ({source})", "{reason}"),
    EventTask.FOUND: ("{resource} was found running on {node}",),
    EventTask.RECOVERED: ("{resource} has recovered on {node}",),
    EventTask.STAYED: ("{resource} is still running on {node}",),
    EventTask.LOST: ("{node} is lost", "{reason}"),
    EventTask.LEFT: ("{node} has left the cluster",),
    EventTask.ONLINE: ("{node} is online",),
    EventTask.LEASE_EXPIRED: ("the lease of {node} has expired, so its services have stopped",),
    EventTask.FAILED: ("fencing of {node} failed", "{reason}"),
    EventTask.VOID: ("fencing of {node} was cancelled", "{reason}"),
    EventTask.COMMAND: ("{reason}",),
    EventTask.NO_QUORUM: ("{node} had no quorum", "{reason}"),
    EventTask.READINESS_LOST: ("failover is not ready", "{reason}"),
    EventTask.READINESS_RESTORED: ("failover is ready",),
    EventTask.PROBLEM: ("{reason}",),
    EventTask.RESOLVED: ("resolved", "{reason}"),
}
"""The headline of each event, and its details if it has any."""
_OPERATIONS: Final = {
    REPORTED: "health check",
    "migrate_to": "live migration",
    "migrate_from": "live migration",
    "promote": "promotion",
    "demote": "demotion",
    "notify": "notification",
    "reload-agent": "reload",
}
"""Readable names for the operations whose own names are not familiar nouns."""


def text_of(event: HistoryEvent) -> str:
    """Return *event* as one line, without its repeat count and downtime."""
    return ": ".join(clauses_of(event))


def clauses_of(event: HistoryEvent) -> list[str]:
    """Return the headline of *event*, followed by its details if it has any."""
    if event.kind == EventKind.FAILURE:
        return _failure_clauses(event)
    if event.kind == EventKind.GAP:
        return [f"all nodes were restarted; nothing was recorded after {moment(event.began_ms)}"]
    if event.task == EventTask.DONE:
        device = f" with {event.source}" if event.source else ""
        return [f"{event.node} was fenced{device}", event.reason]
    return [
        clause.format(
            task=event.task,
            resource=event.resource,
            node=event.node,
            source=event.source,
            reason=event.reason,
        )
        for clause in _TEXTS.get(event.task, ("{task} {resource} on {node}",))
    ]


def _failure_clauses(event: HistoryEvent) -> list[str]:
    rc, status, _ = event.result
    if event.task == EventTask.MONITOR and (rc, status) == (NOT_RUNNING, OperationStatus.DONE):
        headline = f"{event.resource} was found stopped on {event.node}"
        return [headline, event.reason] if event.reason else [headline]
    if event.task == REPORTED and released_texts.REPORTED_FAILURE.matches(event.reason):
        return [f"{event.resource} was reported as failed on {event.node}"]
    reason = "timed out" if status == OperationStatus.TIMEOUT else f"exit code {rc}"
    operation = _OPERATIONS.get(event.task, event.task)
    return [f"{operation} of {event.resource} failed on {event.node}", event.reason or reason]


def remark_of(event: HistoryEvent) -> str:
    """Return the downtime and the repeat count of *event* as text; may be empty."""
    prefix = "lasted" if event.task == EventTask.RESOLVED else "down for"
    parts = [f"{prefix} {duration(event.away_ms)}"] if event.away_ms else []
    if (event.kind, event.task) == (EventKind.DECISION, EventTask.MIGRATE) and not event.away_ms:
        took_ms = event.at_ms - event.began_ms
        parts.append(f"live, took {duration(took_ms)}" if took_ms > 0 else "live")
    if event.interrupts and event.services:
        parts.append("it had not worked since its start")
    if event.times > 1:
        parts.append(f"{event.times} times since {moment(event.first_ms)}")
    return ", ".join(parts)


def duration(ms: int) -> str:
    """Format the duration *ms* in seconds, minutes or hours."""
    if ms < 120_000:
        return f"{max(ms, 100) / 1000:.1f} s"
    return f"{ms / 60_000:.0f} min" if ms < 7_200_000 else f"{ms / 3_600_000:.1f} h"


def moment(at_ms: int) -> str:
    """Format *at_ms* as a date and time in UTC, which is the same on every node."""
    return f"{datetime.fromtimestamp(at_ms // 1000, UTC):%Y-%m-%d %H:%M:%S} UTC"


def names_in(event: HistoryEvent) -> list[str]:
    """Return the nodes, resources and devices that *event* is about, sorted."""
    services = map(released_texts.service_resource, event.services)
    source = "" if event.task == EventTask.FENCE else event.source
    return sorted(
        {event.node, event.resource.partition(":")[0], event.resource, source, *services} - {""}
    )


def event_json(event: HistoryEvent) -> EventJson:
    """Return *event* for clients, with its text and the other values derived from its fields."""
    return EventJson(
        at_ms=event.at_ms,
        kind=event.kind,
        task=event.task,
        node=event.node,
        resource=event.resource,
        reason=event.reason,
        who=event.who,
        id=event.id,
        began_ms=event.began_ms,
        source=event.source,
        services=[*event.services],
        is_instance=event.is_instance,
        result=[*event.result],
        away_ms=event.away_ms,
        ends_outage=event.ends_outage,
        times=event.times,
        first_ms=event.first_ms,
        number=event.number,
        service=event.service,
        interrupts=event.interrupts,
        text=text_of(event),
        remark=remark_of(event),
        about=names_in(event),
    )
