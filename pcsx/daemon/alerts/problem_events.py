"""Records in the event history when a problem appears in `pcsx status`, and when it is resolved.

These events trigger alerts. The problems come from the status itself (`status/alarms.py`), so a new
kind needs no code here. The leader recomputes the status after each change, but only while an alert
is configured.

An *alarm* is a problem that deserves an alert. Alarms with the same *subject* count as one problem,
whose id is the checksum of that subject. An open problem gets another event only if one of its
alarms has a new *identity*, which is its kind with all of its nodes and resources.
"""

import zlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from itertools import chain
from typing import Final

from pcsx.common.history_model import EventKind, EventTask
from pcsx.common.status_model import DaemonFacts, Status
from pcsx.daemon.alerts.alert_events import AlertEvents
from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import ComputeStatus, Effect
from pcsx.daemon.events import StatusComputed
from pcsx.daemon.history.history_writer import HistoryWriter
from pcsx.daemon.history.node_events import wall_ms
from pcsx.daemon.history.operation_events import recorded
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.part import (
    BecameLeader,
    CibApplied,
    FencingEnded,
    MemberPart,
    MessageHandler,
    NewsHandler,
    StatusStored,
)
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.event_history import HistoryEvent
from pcsx.daemon.state.job_records import JobRecordSwapped
from pcsx.errors import PcsxError
from pcsx.ring import port
from pcsx.status.alarms import Alarm, alarms_of, undecided_subjects
from pcsx.values import Now

CHECK_MS: Final = 5000
BUSY_MS: Final = 30_000
"""Interval while the cluster is busy. The status needs the worker that also plans failovers."""
IDLE_MS: Final = 300_000
"""Interval while nothing changes, to catch problems that depend only on time."""
PAUSE_FACTOR: Final = 10
"""After computing the status, pause for this multiple of the time that it took."""


class ProblemEvents(MemberPart):
    """Watches the status on the leader.

    A problem counts once it is seen twice in a row, or when a message is about to report it.
    *live_status* returns the daemon's input for the status, and *job_ids* returns ids for
    background jobs whose results go to the given callback.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        history_writer: HistoryWriter,
        alert_events: AlertEvents,
        job_ids: Callable[[EventHandler], Iterator[int]],
        is_idle: Callable[[], bool],
        live_status: Callable[[], DaemonFacts],
    ) -> None:
        self._cluster_state = cluster_state
        self._history_writer = history_writer
        self._alert_events = alert_events
        self._job_ids = job_ids
        self._is_idle = is_idle
        self._live_status = live_status
        self._check_ms = self._checked_ms = self._last_idle_ms = 0
        self._has_changed = True
        self._is_computing = False
        self._first_seen_ms: dict[int, int] = {}
        """The wall time at which each problem that is not recorded yet was first seen."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the leader checks again."""
        return self._check_ms if self._is_active and not self._is_computing else None

    @property
    def _is_active(self) -> bool:
        state = self._cluster_state
        return bool(self._alert_events.alerts.wanted) and state.leading and state.quorum.quorate

    @property
    def is_settled(self) -> bool:
        """Return whether all problem events recorded here are committed."""
        return not any(event.is_about_problem for event in self._history_writer.unwritten)

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the messages that may change the status."""
        kinds = (
            messages.OperationFinished,
            messages.AttributesChanged,
            messages.HistoryDeleted,
            messages.RemoteGone,
        )
        return dict.fromkeys(kinds, self._note_change)

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler of the local notifications that may change the status."""
        kinds = (
            CibApplied,
            StatusStored,
            FencingEnded,
            BecameLeader,
            port.Regular,
            JobRecordSwapped,
        )
        return dict.fromkeys(kinds, self._note_change)

    def _note_change(self, *_: object) -> list[Effect]:
        self._has_changed = True
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Start computing the status if it may have changed; less often in a busy cluster."""
        self._check_ms = now.ms + CHECK_MS
        if self._is_idle() or not self._last_idle_ms:
            self._last_idle_ms = now.ms
        elif now.ms - max(self._last_idle_ms, self._checked_ms) < BUSY_MS:
            return []
        is_overdue = now.ms - self._checked_ms >= IDLE_MS
        if not (self._has_changed or self._first_seen_ms or is_overdue):
            return []

        if not self._alert_events.incident_recipients(now):
            return []

        self._has_changed = False
        self._is_computing = True
        self._checked_ms = now.ms

        def on_status(status: Status | None, later: Now) -> list[Effect]:
            self._is_computing = False
            self._check_ms = max(self._check_ms, later.ms + PAUSE_FACTOR * (later.ms - now.ms))
            self._has_changed = self._has_changed or status is None
            return self.observe(status, later) if status is not None else []

        return self.with_status(on_status, now)

    def with_status(
        self, callback: Callable[[Status | None, Now], list[Effect]], now: Now
    ) -> list[Effect]:
        """Call *callback* with the status, which a worker computes, or with None if that fails."""

        def on_computed(computed: StatusComputed, later: Now) -> list[Effect]:
            return callback(computed.state["state"] if computed.state else None, later)

        try:
            with reading_input():
                document = self._cluster_state.document()
                live = self._live_status()
        except PcsxError:  # a bug in reporting state must not crash the leader
            return callback(None, now)
        return [ComputeStatus(next(self._job_ids(on_computed)), document, live, now.wall)]

    def open_problems(self) -> dict[int, HistoryEvent]:
        """Return the newest event of each problem that is not resolved, by its id."""
        history = self._cluster_state.ledger.event_history
        newest = dict[int, HistoryEvent]()
        for event in chain(reversed(self._history_writer.unwritten), history.about("")):
            if event.is_about_problem:
                newest.setdefault(event.id, event)
        return {id: event for id, event in newest.items() if event.task == EventTask.PROBLEM}

    def observe(self, status: Status, now: Now, *, is_reported: bool = False) -> list[Effect]:
        """Record the problems in *status* that are new, and those that are gone.

        *is_reported*: a message is about to report *status*, so its problems belong to that
        incident.
        """
        if not self._is_active:
            return []

        alarms: dict[int, list[Alarm]] = {}
        open_events = self.open_problems()
        at_ms = wall_ms(now)
        try:
            with reading_input():
                for alarm in alarms_of(status):
                    alarms.setdefault(self._problem_id(alarm, open_events), []).append(alarm)
                undecided = [*map(_checksum, undecided_subjects(status))]
        except PcsxError:
            return []

        # A resolved problem's `away_ms` is how long it lasted. `_record` fills in the empty keys.
        events = [
            HistoryEvent(
                "",
                at_ms,
                EventKind.CLUSTER,
                EventTask.RESOLVED,
                reason=event.reason,
                id=id,
                services=event.services,
                began_ms=event.began_ms,
                away_ms=max(1, at_ms - event.began_ms),
            )
            for id, event in sorted(open_events.items())
            if id not in alarms and id not in undecided
        ]

        # An ordinary failover is briefly critical. Its own message will report any remaining
        # problems.
        has_open_incident = bool(self._cluster_state.ledger.incidents.new_alarms)
        seen_ms = self._first_seen_ms
        self._first_seen_ms = {}
        for id, group in sorted(alarms.items()):
            event = _problem_event(id, group, open_events.get(id), seen_ms.get(id, at_ms), at_ms)
            if event is None:
                continue
            was_seen_before = id in seen_ms
            if is_reported or (was_seen_before and not has_open_incident):
                events.append(event)
            else:
                self._first_seen_ms[id] = seen_ms.get(id, at_ms)

        return [effect for event in events for effect in self._record(event, now)]

    def _problem_id(self, alarm: Alarm, open_events: Mapping[int, HistoryEvent]) -> int:
        # If its id changed during an upgrade, an open problem would be reported as resolved.
        released_id = _checksum(alarm.released_subject or alarm.subject)
        if released_id in open_events:
            return released_id
        return _checksum(alarm.subject)

    def _record(self, event: HistoryEvent, now: Now) -> list[Effect]:
        key = f"{self._cluster_state.me}.{event.at_ms}.{event.id}"
        return self._history_writer.record_event(replace(event, key=key), now)


def _problem_event(
    id: int, alarms: list[Alarm], known: HistoryEvent | None, seen_ms: int, at_ms: int
) -> HistoryEvent | None:
    """Return the event for *alarms* about one subject, unless the *known* event covers them all."""
    # A problem's event stores the checksums of its alarms in `result`.
    identities = tuple(_checksum(alarm.identity) for alarm in alarms)
    if known is not None and {*identities} <= {*known.result}:
        return None
    texts = " ".join(alarm.text for alarm in alarms)
    services = tuple(sorted({name for alarm in alarms for name in alarm.services}))
    return HistoryEvent(
        "",
        at_ms,
        EventKind.CLUSTER,
        EventTask.PROBLEM,
        reason=recorded(texts),
        id=id,
        services=services,
        result=identities,
        began_ms=known.began_ms if known is not None else seen_ms,
    )


def _checksum(text: str) -> int:
    return zlib.crc32(text.encode(errors="replace")) >> 1
