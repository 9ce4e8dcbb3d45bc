"""The cluster's event history, as `pcsx history` shows it: failures, moves, fencing, node changes.

The history is part of the ledger, the state that is built from the replicated log. The leader
commits events in batches (`history/history_writer.py`), and `EventHistory` condenses them:

- A start that follows a stop or a failure becomes a move or restart, with its downtime.
- Repetitions become one event with a count.

The size is limited by two separate quotas, one for routine events such as planned moves and one for
all others, so that routine events never push out a failure. When a quota is full, its oldest events
are deleted.
"""

from collections.abc import Iterator
from copy import copy
from dataclasses import replace
from typing import Final, NamedTuple, TypedDict

from pcsx.agents.outcome import OK, RUNNING_PROMOTED
from pcsx.common.history_model import EventKind, EventTask
from pcsx.common.lean import dataclass
from pcsx.text.released_texts import INSTANCE_SERVICE, PROMOTED_SERVICE
from pcsx.text.typed_json import decode

QUOTA_BYTES: Final = 512 << 10
"""The size of each of the two quotas, enough for some 3,000 events."""
REPEATS_MAX: Final = 3
REPEAT_MS: Final = 3_600_000
"""An event that repeats more than `REPEATS_MAX` times within this time is only counted."""
MOVE_MS: Final = 600_000
"""A start on another node within this time after a planned stop counts as a move."""
KEYS_MAX: Final = 2000
"""How many recent keys are remembered, to recognise an event that is committed twice."""
DOWN_MAX: Final = 5000
"""For how many services an ongoing downtime is tracked."""
_ROUTINE_KINDS: Final = (EventKind.DECISION, EventKind.RESOURCE)
_RUNNING_TASKS: Final = (
    EventTask.START,
    EventTask.RESTART,
    EventTask.MOVE,
    EventTask.MIGRATE,
    EventTask.PROMOTE,
    EventTask.FOUND,
    EventTask.RECOVERED,
    EventTask.STAYED,
)


@dataclass(frozen=True, slots=True)
class HistoryEvent:
    """One event. All members give it the same *key*. Times are in ms since 1970."""

    key: str
    at_ms: int
    kind: EventKind
    task: EventTask
    node: str = ""
    resource: str = ""
    reason: str = ""
    who: str = ""
    id: int = 0
    """The number of the transition or fencing case, or the checksum of a problem's subject."""
    began_ms: int = 0
    """When the operation began, or the node stopped sending heartbeats."""
    source: str = ""
    """The node from which a resource has moved; the device or the action of a fencing.

    A failed live migration has its source here, unless it counts as an outage, as in release 0.3.
    """
    services: tuple[str, ...] = ()
    """The resources that ran only on a lost node; `ID promoted` for a promoted instance.

    For a problem, the resources that it makes unavailable. For a failure, its resource if that
    has not worked since its start.
    """
    is_instance: bool = False
    """Whether the resource is cloned, so that it never moves."""
    result: tuple[int, ...] = ()
    """Exit code, status and interval in ms of a failed operation, or a problem's checksums."""
    away_ms: int = 0
    """The downtime of the resource, or the duration of the problem, that this event ends."""
    ends_outage: bool = False
    """Whether the resource runs again after a failure or the loss of its node."""
    times: int = 1
    first_ms: int = 0
    """The time of the first occurrence, if *times* is above 1."""
    number: int = 0
    """The event's position in the history, from 1."""

    @property
    def subject(self) -> str:
        """Return the resource, or else the node, that the event is about."""
        return self.resource or self.node

    @property
    def service(self) -> str:
        """Return the name under which the event's resource counts as down."""
        if self.task in (EventTask.PROMOTE, EventTask.DEMOTE):
            return PROMOTED_SERVICE.format(resource=self.resource)
        if self.is_instance:
            return INSTANCE_SERVICE.format(resource=self.resource, node=self.node)
        return self.resource

    @property
    def is_about_problem(self) -> bool:
        """Return whether a problem of the status has appeared or was resolved."""
        return self.task in (EventTask.PROBLEM, EventTask.RESOLVED)

    def repeats(self, other: HistoryEvent) -> bool:
        """Return whether this event repeats *other*. For a resource, the reason may differ."""
        if self.kind == EventKind.GAP:
            return False
        is_same = (self.kind, self.task, self.node) == (other.kind, other.task, other.node)
        is_alike = bool(self.resource) or (self.reason, self.who) == (other.reason, other.who)
        return is_same and is_alike and self.resource == other.resource

    @property
    def interrupts(self) -> bool:
        """Return whether this is a failure that causes downtime.

        A probe may fail where the resource never ran, and a monitor may find it running. A failed
        live migration interrupts nothing; a stop that follows it does.
        """
        if self.kind != EventKind.FAILURE or self.source:
            return False
        rc, _, interval_ms = self.result
        has_stopped = interval_ms > 0 and rc not in (OK, RUNNING_PROMOTED)
        return self.task != EventTask.MONITOR or has_stopped


@dataclass(frozen=True, slots=True)
class HistoryWritten:
    """A log entry with a batch of *events*, and the id and restart counter of each *online* node.

    *is_reported* is set if an alert is configured that reports incidents.
    """

    events: tuple[HistoryEvent, ...]
    online: tuple[tuple[int, int], ...]
    is_reported: bool


class ResourceDowntime(NamedTuple):
    """A resource has been down since *since_ms*, last on *node*.

    It *is_outage* after a failure or the loss of its node, but not after a planned stop. *stop* is
    the key of its stop event, if any, and *transition* is the `id` of the event that began it.
    """

    since_ms: int
    node: str
    is_outage: bool
    stop: str = ""
    transition: int = 0


class StoredHistory(TypedDict):
    """An `EventHistory` in a snapshot, where each event is the list of its fields."""

    events: tuple[HistoryEvent, ...]
    count: int
    online: list[tuple[int, int]]
    down: list[tuple[str, int, str, bool, str, int]]
    """The name of each service that is down, followed by its `ResourceDowntime`."""
    began_ms: int
    deleted_ms: list[int]
    keys: list[str]


class EventHistory:
    """The committed events, condensed and limited in size."""

    def __init__(self) -> None:
        self.events: dict[str, HistoryEvent] = {}
        """The events by key, in the order of their numbers."""
        self.count = 0
        self.online: dict[int, int] = {}
        """The nodes that were online at the last entry, with their restart counters."""
        self.down: dict[str, ResourceDowntime] = {}
        self.began_ms = 0
        """The time of the first event that was ever added."""
        self.deleted_ms = [0, 0]
        """For each quota, the time of the newest event that was deleted to make room."""
        self._keys: dict[str, None] = {}
        self._quota_bytes = [0, 0]
        self._keys_by_quota: list[dict[str, None]] = [{}, {}]
        """The keys of the events in each quota: index 0 for notable events, 1 for routine ones."""
        self._keys_by_subject: dict[str, dict[str, None]] = {}
        """The keys of the events about each subject."""

    def has(self, key: str) -> bool:
        """Return whether the event *key* was added before."""
        return key in self._keys or key in self.events

    def apply(self, fact: HistoryWritten) -> list[HistoryEvent]:
        """Add the events of *fact*; return them as they are stored."""
        self.online = dict(fact.online)
        return [self._add(event) for event in fact.events if not self.has(event.key)]

    def followed_by(self, events: list[HistoryEvent]) -> EventHistory:
        """Return the history as it will be once *events* are committed."""
        if not events:
            return self
        history = copy(self)
        history.events = {**self.events}
        history.down = {**self.down}
        history._keys = {**self._keys}
        history.deleted_ms = [*self.deleted_ms]
        history._quota_bytes = [*self._quota_bytes]
        history._keys_by_quota = [{**keys} for keys in self._keys_by_quota]
        history._keys_by_subject = {
            subject: {**keys} for subject, keys in self._keys_by_subject.items()
        }
        history.apply(HistoryWritten(tuple(events), online=(), is_reported=False))
        return history

    def about(self, subject: str) -> Iterator[HistoryEvent]:
        """Yield the events about the resource or node *subject*, the newest first."""
        return (self.events[key] for key in reversed(self._keys_by_subject.get(subject, {})))

    def _add(self, event: HistoryEvent) -> HistoryEvent:
        self.count += 1
        self.began_ms = self.began_ms or event.at_ms
        self._keys[event.key] = None
        event = self._merge_repetition(self._track_downtime(replace(event, number=self.count)))
        self._store(event)

        for table, limit in ((self._keys, KEYS_MAX), (self.down, DOWN_MAX)):
            while len(table) > limit:
                del table[next(iter(table))]

        quota = _quota_index(event)
        while self._quota_bytes[quota] > QUOTA_BYTES:
            oldest = self.events[next(iter(self._keys_by_quota[quota]))]
            self.deleted_ms[quota] = max(self.deleted_ms[quota], oldest.at_ms)
            self._delete(oldest.key)
        return event

    def _track_downtime(self, event: HistoryEvent) -> HistoryEvent:
        """Update which resources are down; return *event* with any downtime that it ends."""
        if event.kind == EventKind.NODE:
            for name in event.services:
                if event.task == EventTask.LOST:
                    self._begin_downtime(name, ResourceDowntime(event.began_ms, event.node, True))
                elif name in self.down and self.down[name].node == event.node:
                    del self.down[name]  # it never stopped running
            return event if event.task == EventTask.LOST else replace(event, services=())

        if not event.resource or self._is_outdated(event):
            return event
        if event.kind == EventKind.FAILURE and not event.interrupts:
            return event

        if event.kind == EventKind.FAILURE or event.task in (EventTask.STOP, EventTask.DEMOTE):
            is_outage = event.kind == EventKind.FAILURE
            stop = "" if is_outage else event.key
            self._begin_downtime(
                event.service,
                ResourceDowntime(event.began_ms, event.node, is_outage, stop, event.id),
            )
            return event

        down = self.down.pop(event.service, None)
        if down is None or event.task == EventTask.FOUND:
            return event
        return self._end_downtime(event, down)

    def _is_outdated(self, event: HistoryEvent) -> bool:
        """Return whether the resource was started elsewhere before a node could report *event*."""
        for later in self.about(event.resource):
            if later.at_ms <= event.at_ms:
                break
            is_running = later.task in _RUNNING_TASKS and later.kind != EventKind.FAILURE
            if is_running and later.node != event.node:
                return not event.is_instance
        return False

    def _begin_downtime(self, name: str, down: ResourceDowntime) -> None:
        """Record that *name* is down. An ongoing outage keeps its original time and node."""
        earlier = self.down.get(name)
        if earlier is not None and earlier.is_outage:
            down = earlier._replace(stop=down.stop or earlier.stop)
        elif earlier is not None and down.is_outage and down.since_ms - earlier.since_ms < MOVE_MS:
            down = earlier._replace(is_outage=True)  # the start of a move has failed
        self.down[name] = down

    def _end_downtime(self, event: HistoryEvent, down: ResourceDowntime) -> HistoryEvent:
        """Return *event* with the downtime that it ends; a start becomes a move or a restart.

        A planned stop and an unrelated later start, as by `disable` and `enable`, stay separate.
        """
        is_elsewhere = down.node != event.node
        downtime_ms = max(0, event.at_ms - down.since_ms)
        is_planned = event.id == down.transition or (is_elsewhere and downtime_ms < MOVE_MS)
        if not (down.is_outage or is_planned):
            return event
        event = replace(event, away_ms=downtime_ms, ends_outage=down.is_outage)
        if event.task != EventTask.START:
            return event
        if downtime_ms < MOVE_MS:
            self._delete(down.stop)  # the move or restart replaces the stop event
        if is_elsewhere:
            return replace(event, task=EventTask.MOVE, source=down.node)
        return replace(event, task=EventTask.RESTART)

    def _merge_repetition(self, event: HistoryEvent) -> HistoryEvent:
        """Merge *event* with its last repetition, if it has repeated often enough."""
        repetitions: list[HistoryEvent] = []
        for earlier in self.about(event.subject):
            if event.at_ms - earlier.at_ms > REPEAT_MS or len(repetitions) == REPEATS_MAX:
                break
            if event.repeats(earlier):
                repetitions.append(earlier)
        if not repetitions:
            return event

        last = repetitions[0]
        is_already_merged = last.times != 1
        if len(repetitions) < REPEATS_MAX and not is_already_merged:
            return event

        self._delete(last.key)
        return replace(event, times=last.times + 1, first_ms=last.first_ms or last.at_ms)

    def _store(self, event: HistoryEvent) -> None:
        self.events[event.key] = event
        self._keys_by_subject.setdefault(event.subject, {})[event.key] = None
        self._keys_by_quota[_quota_index(event)][event.key] = None
        self._quota_bytes[_quota_index(event)] += _size(event)

    def _delete(self, key: str) -> None:
        if (event := self.events.pop(key, None)) is not None:
            del self._keys_by_quota[_quota_index(event)][key]
            self._quota_bytes[_quota_index(event)] -= _size(event)
            del self._keys_by_subject[event.subject][key]
            if not self._keys_by_subject[event.subject]:
                del self._keys_by_subject[event.subject]

    def to_json(self) -> StoredHistory:
        """Return a frozen copy for a snapshot."""
        return {
            "events": tuple(self.events.values()),
            "count": self.count,
            "online": sorted(self.online.items()),
            "down": [(name, *downtime) for name, downtime in self.down.items()],
            "began_ms": self.began_ms,
            "deleted_ms": [*self.deleted_ms],
            "keys": [*self._keys],
        }

    @classmethod
    def from_json(cls, value: object) -> EventHistory:
        """Return the history stored in a snapshot."""
        history = cls()
        stored = decode(StoredHistory, value)
        for event in stored["events"]:
            history._store(event)
        history.count = stored["count"]
        history.online = dict(stored["online"])
        history.down = {row[0]: ResourceDowntime(*row[1:]) for row in stored["down"]}
        history.began_ms = stored["began_ms"]
        history.deleted_ms = stored["deleted_ms"]
        history._keys = dict.fromkeys(stored["keys"])
        return history


def _quota_index(event: HistoryEvent) -> int:
    """Return 1 for a routine event, and 0 for a notable one."""
    is_notable = event.task == EventTask.FENCE or event.ends_outage
    return int(event.kind in _ROUTINE_KINDS and not is_notable)


def _size(event: HistoryEvent) -> int:
    """Estimate the bytes of *event*: its texts, and a flat amount for the other fields."""
    texts = (event.key, event.node, event.resource, event.reason, event.who, event.source)
    return 100 + sum(map(len, (*texts, *event.services)))
