"""The message about an incident: what failed, what was done, what was away, what is left to do.

Its format is `pcsx-incident/1`: keys may be added, but not changed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final

from pcsx.daemon.member.operation_events import recorded
from pcsx.daemon.state.incidents import is_alarming
from pcsx.daemon.state.story import Down, StoryEvent
from pcsx.daemon.state.story_text import duration, moment, text_of

SCHEMA: Final = "pcsx-incident/1"
LINES_MAX: Final = 10
"""Most lines of one part of a message."""

Problem = Mapping[str, str]
"""A problem of the status: `severity`, `text`, and the `next` commands."""


def still_down(events: Sequence[StoryEvent], down: Mapping[str, Down]) -> list[str]:
    """Return the services that *events* have interrupted, and that do not run again yet."""
    names = [name for each in events for name in each.services]
    names += [each.service for each in events if each.interrupts]
    return [name for name in dict.fromkeys(names) if name in down and down[name].is_outage]


def incident_message(
    id: str,
    cluster: str,
    events: Sequence[StoryEvent],
    down: Mapping[str, Down],
    problems: Sequence[Problem],
    at_ms: int,
) -> dict[str, Any]:
    """Return the message about *events*, of which the first is alarming, as of *at_ms*."""
    failed = [each for each in events if _is_failure(each)]
    done = [each for each in events if not _is_failure(each) and each.task != "fence"]
    away = [
        {"resource": each.service, "node": each.node, "away_ms": each.away_ms, "runs": True}
        for each in sorted(events, key=lambda each: -each.away_ms)
        if each.away_ms
    ]
    away[:0] = (
        {"resource": name, "node": "", "away_ms": at_ms - down[name].since_ms, "runs": False}
        for name in still_down(events, down)
    )
    to_do = [
        {"text": recorded(each["text"]), "next": [*map(recorded, each["next"].splitlines())]}
        for each in sorted(problems, key=lambda each: each["severity"] != "critical")
    ]
    is_critical = any(each["severity"] == "critical" for each in problems)
    parts = {
        "What failed": [*map(_line, failed)],
        "What was done": [*map(_line, done)],
        "How long services were away": [*map(_away_text, away)],
        "What is left to do": [*map(_to_do_text, to_do)] or ["Nothing."],
    }
    title = f"{cluster}: {_headline(events[0])}"
    return {
        "schema": SCHEMA,
        "id": id,
        "cluster": cluster,
        "at": datetime.fromtimestamp(events[0].at_ms // 1000, UTC).isoformat(),
        "severity": "critical" if is_critical else "warning",
        "title": f"{title}; {_outcome(away)}" if away else title,
        "parts": [
            {"heading": name, "lines": _few(lines)} for name, lines in parts.items() if lines
        ],
        "away": away[: 10 * LINES_MAX],
        "to_do": to_do[:LINES_MAX],
    }


def _is_failure(event: StoryEvent) -> bool:
    if event.kind == "fencing":
        return event.task == "failed"
    return is_alarming(event) and not event.ends_outage


def _headline(event: StoryEvent) -> str:
    return text_of(event).partition(": ")[0]


def _line(event: StoryEvent) -> str:
    times = f" ({event.times} times since {moment(event.first_ms)})" if event.times > 1 else ""
    return f"{moment(event.at_ms)} {text_of(event)}{times}"


def _away_text(away: Mapping[str, Any]) -> str:
    took = duration(away["away_ms"])
    if not away["runs"]:
        return f"{away['resource']} has not run for {took}"
    return f"{away['resource']} was away for {took}, and runs on {away['node']}"


def _to_do_text(to_do: Mapping[str, Any]) -> str:
    return f"{to_do['text']} Run: {'; '.join(to_do['next'])}" if to_do["next"] else to_do["text"]


def _outcome(away: Sequence[Mapping[str, Any]]) -> str:
    """Return the state of the services in a few words. Those that do not run come first."""
    names = [*dict.fromkeys(each["resource"] for each in away if each["runs"] == away[0]["runs"])]
    which = names[0] if len(names) == 1 else f"{len(names)} resources"
    if not away[0]["runs"]:
        return f"{which} {'does' if len(names) == 1 else 'do'} not run"
    return f"{which} ran again after {duration(away[0]['away_ms'])}"


def _few(lines: list[str]) -> list[str]:
    if len(lines) <= LINES_MAX:
        return lines
    return [
        *lines[:LINES_MAX],
        f"and {len(lines) - LINES_MAX} more: see pcsx history and pcsx status",
    ]


def sample_message(cluster: str, node: str, at_ms: int) -> dict[str, Any]:
    """Return the message of `pcsx alert test`."""
    lines = [f"{node} has sent this message for pcsx alert test. Nothing has failed."]
    return {
        "schema": SCHEMA,
        "id": f"test.{at_ms}",
        "cluster": cluster,
        "at": datetime.fromtimestamp(at_ms // 1000, UTC).isoformat(),
        "severity": "test",
        "title": f"TEST: {cluster}: messages about incidents arrive here",
        "parts": [{"heading": "What was done", "lines": lines}],
        "away": [],
        "to_do": [],
    }
