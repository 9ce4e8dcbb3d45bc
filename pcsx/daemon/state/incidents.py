"""Incidents that alerts must report, kept in the replicated log so that they survive a failover.

An incident begins with an alarming event in the cluster's history, and includes all events that
follow until its message is composed. The leader commits that message before any recipient gets it,
and then commits each delivery. A new leader can therefore continue where the old one stopped.
"""

from collections.abc import Iterable
from dataclasses import replace
from itertools import dropwhile
from typing import Final, TypedDict

from pcsx.common.history_model import EventKind, EventTask
from pcsx.common.lean import dataclass
from pcsx.daemon.state.event_history import HistoryEvent
from pcsx.text.typed_json import decode

EVENTS_MAX: Final = 2000
"""Maximum number of events in one incident. The others are only in the history."""
MESSAGES_MAX: Final = 20
"""Maximum number of undelivered messages. The oldest is dropped first."""
_ALARMING_KINDS: Final = (EventKind.FAILURE, EventKind.FENCING, EventKind.GAP)
_ALARMING_TASKS: Final = (
    EventTask.LOST,
    EventTask.NO_QUORUM,
    EventTask.READINESS_LOST,
    EventTask.PROBLEM,
    EventTask.RESOLVED,
)


@dataclass(frozen=True, slots=True)
class IncidentComposed:
    """Log entry: *message* (JSON) reports the events up to *number* to *recipients*."""

    number: int
    message: str
    recipients: tuple[str, ...]
    wall_s: int


@dataclass(frozen=True, slots=True)
class IncidentDelivered:
    """Log entry: the message about the events up to *number* has reached *recipient*."""

    number: int
    recipient: str


class StoredIncidents(TypedDict):
    """`Incidents` in a snapshot, where each event and message is the list of its fields."""

    open: tuple[HistoryEvent, ...]
    outbox: tuple[IncidentComposed, ...]


def is_alarming(event: HistoryEvent) -> bool:
    """Return whether *event* is serious enough to open an incident."""
    return event.task in _ALARMING_TASKS or event.kind in _ALARMING_KINDS or event.ends_outage


class Incidents:
    """The events of the open incident, and the messages that are not delivered yet."""

    def __init__(self, value: object = None) -> None:
        """*value* is the JSON that a snapshot has for a result of `to_json`."""
        stored = decode(StoredIncidents, value or {"open": [], "outbox": []})
        self.open = [*stored["open"]]
        self.outbox = {message.number: message for message in stored["outbox"]}

    def to_json(self) -> StoredIncidents:
        """Return a frozen copy for a snapshot."""
        return {"open": tuple(self.open), "outbox": tuple(self.outbox.values())}

    @property
    def new_alarms(self) -> list[HistoryEvent]:
        """Return the alarming events of the open incident, without repetitions."""
        return [event for event in self.open if is_alarming(event) and event.times == 1]

    def add(self, events: Iterable[HistoryEvent]) -> None:
        """Add new history *events* to the open incident, or open one."""
        for event in events:
            if event.times > 1 or event.away_ms:
                self.open = [earlier for earlier in self.open if not _supersedes(event, earlier)]
            if (self.open or is_alarming(event)) and len(self.open) < EVENTS_MAX:
                self.open.append(event)

    def apply(self, fact: IncidentComposed | IncidentDelivered) -> None:
        """Apply a committed *fact*."""
        if isinstance(fact, IncidentDelivered):
            if (message := self.outbox.get(fact.number)) is not None:
                remaining = tuple(item for item in message.recipients if item != fact.recipient)
                self.outbox[fact.number] = replace(message, recipients=remaining)
        elif self.open and self.open[0].number <= fact.number:
            # Of the events that the message does not cover, an alarming one opens a new incident.
            later = (item for item in self.open if item.number > fact.number)
            self.open = [*dropwhile(lambda item: not is_alarming(item), later)]
            self.outbox[fact.number] = fact
        waiting = [item for item in self.outbox.values() if item.recipients]
        self.outbox = {item.number: item for item in waiting[-MESSAGES_MAX:]}


def _supersedes(event: HistoryEvent, earlier: HistoryEvent) -> bool:
    """Return whether *event* supersedes *earlier*, as its repetition or as the end of its stop."""
    is_stop = (earlier.kind, earlier.task) == (EventKind.DECISION, EventTask.STOP)
    if is_stop and earlier.service == event.service:
        return bool(event.away_ms)
    return event.times > 1 and event.repeats(earlier) and earlier.at_ms >= event.first_ms
