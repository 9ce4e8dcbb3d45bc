"""Adds to an incident the downtime of the stops and moves that the cluster made in response.

An incident is a failure and the history events that follow it. The history records a stop for lack
of quorum like one that an administrator requested, so its downtime is worked out here, for the
alert message. An event's `away_ms` is its downtime.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from pcsx.common.history_model import EventKind, EventTask
from pcsx.daemon.state.event_history import EventHistory, HistoryEvent

LEAD_MS: Final = 30_000
"""A move this long before a problem was first seen may have been a reaction to that problem."""
_PRECEDING_TASK: Final = {EventTask.START: EventTask.STOP, EventTask.PROMOTE: EventTask.DEMOTE}


def with_downtime(events: Sequence[HistoryEvent], history: EventHistory) -> list[HistoryEvent]:
    """Return an incident's *events*, with the downtime of the planned stops that it caused."""
    if events[0].task == EventTask.PROBLEM:
        return [*events, *_moves_before(events[0], history)]
    quorum_losses_ms = [event.at_ms for event in events if event.task == EventTask.NO_QUORUM]
    return [
        _with_quorum_downtime(event, history, min(quorum_losses_ms)) if quorum_losses_ms else event
        for event in events
    ]


def _with_quorum_downtime(
    event: HistoryEvent, history: EventHistory, since_ms: int
) -> HistoryEvent:
    """If *event* is a start or promotion after a stop for lack of quorum, add its downtime."""
    if event.kind != EventKind.DECISION or event.task not in _PRECEDING_TASK or event.away_ms:
        return event
    for earlier in history.about(event.resource):
        is_stop = (earlier.kind, earlier.task) == (EventKind.DECISION, _PRECEDING_TASK[event.task])
        if is_stop and earlier.service == event.service and since_ms <= earlier.at_ms < event.at_ms:
            return replace(event, away_ms=event.at_ms - earlier.began_ms)
    return event


def _moves_before(problem: HistoryEvent, history: EventHistory) -> list[HistoryEvent]:
    """Return the unreported moves just before *problem*, as after a link failure."""
    moves = []
    for event in reversed(history.events.values()):
        if event.at_ms < problem.at_ms - LEAD_MS:
            break
        if (
            event.number < problem.number
            and event.resource
            and event.away_ms
            and not event.ends_outage
        ):
            moves.append(event)
    return moves
