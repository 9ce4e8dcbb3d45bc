"""Formats the events of the cluster's history as text for people and as JSON for clients."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any, Final

from pcsx.agents import OperationStatus
from pcsx.agents.outcome import NOT_RUNNING
from pcsx.daemon.state.event_history import FIELDS, PROBLEM, RESOLVED, HistoryEvent
from pcsx.pe.transition import REPORTED

_TEXTS: Final = {
    "move": "move {resource}: {source} -> {node}",
    "migrate": "migrate {resource}: {source} -> {node}",
    "fence": "fence {node} ({source}): {reason}",
    "found": "{resource} was found running on {node}",
    "recovered": "{resource} has recovered on {node}",
    "stayed": "{resource} is still running on {node}",
    "lost": "{node} is lost: {reason}",
    "left": "{node} has left the cluster",
    "online": "{node} is online",
    "failed": "fencing of {node} failed: {reason}",
    "void": "fencing of {node} was cancelled: {reason}",
    "command": "{reason}",
    "no-quorum": "{node} had no quorum: {reason}",
    "reserve-lost": "failover is not ready: {reason}",
    "reserve-whole": "failover is ready",
    PROBLEM: "{reason}",
    RESOLVED: "resolved: {reason}",
}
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
    if event.kind == "failure":
        return _failure_text(event)
    if event.kind == "gap":
        return f"all nodes were restarted; nothing was recorded after {moment(event.began_ms)}"
    if event.task == "done":
        device = f" with {event.source}" if event.source else ""
        return f"{event.node} was fenced{device}: {event.reason}"
    return _TEXTS.get(event.task, "{task} {resource} on {node}").format(
        task=event.task, resource=event.resource, node=event.node, source=event.source,
        reason=event.reason,
    )  # fmt: skip


def _failure_text(event: HistoryEvent) -> str:
    rc, status, _ = event.result
    if event.task == "monitor" and (rc, status) == (NOT_RUNNING, OperationStatus.DONE):
        return f"{event.resource} was found stopped on {event.node}" + (
            f": {event.reason}" if event.reason else ""
        )
    default_reason = "timed out" if status == OperationStatus.TIMEOUT else f"exit code {rc}"
    if (event.task, event.reason) == (REPORTED, "reported as failed"):
        return f"{event.resource} was reported as failed on {event.node}"
    operation = _OPERATIONS.get(event.task, event.task)
    return (
        f"{operation} of {event.resource} failed on {event.node}: {event.reason or default_reason}"
    )


def remark_of(event: HistoryEvent) -> str:
    """Return the downtime and the repeat count of *event* as text; may be empty."""
    prefix = "lasted" if event.task == RESOLVED else "down for"
    parts = [f"{prefix} {duration(event.away_ms)}"] if event.away_ms else []
    if (event.kind, event.task) == ("decision", "migrate") and not event.away_ms:
        took_ms = event.at_ms - event.began_ms
        parts.append(f"live, took {duration(took_ms)}" if took_ms > 0 else "live")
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
    services = (name.partition(" ")[0] for name in event.services)
    source = "" if event.task == "fence" else event.source
    return sorted(
        {event.node, event.resource.partition(":")[0], event.resource, source, *services} - {""}
    )


def event_json(event: HistoryEvent) -> dict[str, Any]:
    """Return the fields of *event*, its `service` and `interrupts`, `text`, `remark`, `about`."""
    values = {name: getattr(event, name) for name in FIELDS if name != "key"}
    values |= {"service": event.service, "interrupts": event.interrupts}
    return values | {"text": text_of(event), "remark": remark_of(event), "about": names_in(event)}
