"""Sends one message for each incident to the alerts `pcsx:mail` and `pcsx:webhook`.

An incident is a failure together with the events that follow it (`state/incidents.py`). The leader
waits until it is over, commits the message to the log, and has it delivered. A new leader continues
from the log. A partition without quorum cannot commit, so its local DC reports the loss of quorum
directly.
"""

import json
from collections.abc import Callable, Sequence
from typing import Final

from pcsx.common.history_model import EventTask
from pcsx.common.problem_kinds import STATUS_UNKNOWN
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import Status
from pcsx.daemon.alerts.alert_delivery import AlertDelivery
from pcsx.daemon.alerts.alert_events import AlertEvents
from pcsx.daemon.alerts.incident_downtime import with_downtime
from pcsx.daemon.alerts.incident_message import incident_message, still_down
from pcsx.daemon.alerts.problem_events import ProblemEvents
from pcsx.daemon.effects import Effect
from pcsx.daemon.history.false_starts import has_worked
from pcsx.daemon.history.history_writer import HistoryWriter
from pcsx.daemon.history.node_events import wall_ms
from pcsx.daemon.ports.part import MemberPart
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.event_history import REPEAT_MS, HistoryEvent
from pcsx.daemon.state.incidents import IncidentComposed
from pcsx.daemon.state.node_states import SHUTDOWN
from pcsx.ring.port import Proposed
from pcsx.values import Now

CHECK_MS: Final = 1000
QUIET_MS: Final = 3000
"""An incident is over when all services work again and no event arrived for this long."""
UNRESOLVED_MS: Final = 60_000
"""An unresolved incident is reported after this time, and again when its services recover."""
NEW_FAILURE_MS: Final = 15_000
"""Minimum delay before a new failure is reported, if repeated failures kept the incident open."""
NO_QUORUM_MS: Final = 15_000
"""A partition reports the loss of quorum after this time. An isolated node is fenced earlier."""
_STATUS_UNAVAILABLE: Final = new_problem(
    STATUS_UNKNOWN, "The cluster status could not be determined."
)


class IncidentAlerts(MemberPart):
    """Composes incident messages. *is_idle* returns whether the cluster has finished its work."""

    def __init__(
        self,
        cluster_state: ClusterState,
        proposals: Proposals,
        history_writer: HistoryWriter,
        alert_events: AlertEvents,
        problem_events: ProblemEvents,
        delivery: AlertDelivery,
        is_idle: Callable[[], bool],
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._history_writer = history_writer
        self._alert_events = alert_events
        self._problem_events = problem_events
        self._delivery = delivery
        self._is_idle = is_idle
        self._check_ms = 0
        self._is_composing = False
        self._first_event = self._last_event = (0, 0)
        """The number and arrival time of the open incident's first and last event; 0: none."""
        self._quorum_loss_message: tuple[str, IncidentComposed] | None = None
        """The key of this node's quorum loss event, and the message about it."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when to check again, if this node has anything to report."""
        state = self._cluster_state
        incidents = self._cluster_state.ledger.incidents
        if state.quorum.quorate:
            has_work = state.leading and bool(incidents.open or incidents.outbox)
        else:
            has_work = (
                self._alert_events.alerts.wanted and self._history_writer.quorum_loss is not None
            )
        return self._check_ms if has_work else None

    def tick(self, now: Now) -> list[Effect]:
        """Compose the message that is due, and deliver the pending ones."""
        self._check_ms = now.ms + CHECK_MS
        state = self._cluster_state
        if not state.quorum.quorate:
            return self._report_lost_quorum(now)
        incidents = state.ledger.incidents
        effects = self._delivery.deliver([*incidents.outbox.values()], now)
        if incidents.open and not self._is_composing and self._is_due(incidents.open, now):
            effects += self._with_problems(self._commit_message, now)
        return effects

    def _is_due(self, events: Sequence[HistoryEvent], now: Now) -> bool:
        """Return whether to report the open incident, which consists of *events*, now.

        It is reported when it is over (`QUIET_MS`), or else after `UNRESOLVED_MS`. If it only
        repeats known failures, it waits for `REPEAT_MS`, unless an outage or problem persists.
        """
        first = events[0]
        last = events[-1]

        # A repeated event (`times` > 1) has a new number, but must not restart the incident's age.
        first_number, _ = self._first_event
        if first_number == 0 or (first_number != first.number and first.times == 1):
            self._first_event = (first.number, now.ms)
        _, first_arrived_ms = self._first_event
        age_ms = now.ms - first_arrived_ms

        last_number, _ = self._last_event
        if last_number != last.number:
            self._last_event = (last.number, now.ms)
        _, last_arrived_ms = self._last_event

        down = self._cluster_state.ledger.event_history.down
        if still_down(events, down):
            # the events of a flapping resource are committed late
            down = self._history_writer.history.down
        downtimes_ms = [wall_ms(now) - down[name].since_ms for name in still_down(events, down)]

        new_failures = self._cluster_state.ledger.incidents.new_alarms
        if not self._problem_events.is_settled:
            return False

        # The incident only repeats failures that were already reported.
        if not new_failures and not self._ends_reported_outage(events):
            keys = {event.key for event in events}
            problems = self._problem_events.open_problems()
            downtimes_ms += [
                wall_ms(now) - problem.at_ms for problem in problems.values() if problem.key in keys
            ]
            return age_ms >= REPEAT_MS or max(downtimes_ms, default=0) >= UNRESOLVED_MS

        is_quiet = now.ms - last_arrived_ms >= QUIET_MS and self._history_writer.is_settled
        starts = {event.service: event for event in events if event.ends_outage}.values()
        working = (has_worked(self._cluster_state, start, wall_ms(now)) for start in starts)
        if is_quiet and not downtimes_ms and self._is_idle() and all(working):
            return True

        return age_ms >= UNRESOLVED_MS and (
            not new_failures or wall_ms(now) - new_failures[0].at_ms >= NEW_FAILURE_MS
        )

    @staticmethod
    def _ends_reported_outage(events: Sequence[HistoryEvent]) -> bool:
        """Return whether *events* end an outage that an earlier message has reported."""
        long_outages = (event for event in events if event.away_ms >= UNRESOLVED_MS)
        return any(event.ends_outage or event.task == EventTask.RESOLVED for event in long_outages)

    def _with_problems(
        self, callback: Callable[[Sequence[Problem], Now], list[Effect]], now: Now
    ) -> list[Effect]:
        """Call *callback* with the current problems, unless some of them are not committed yet."""

        def on_status(status: Status | None, later: Now) -> list[Effect]:
            self._is_composing = False
            if status is None:
                return callback([_STATUS_UNAVAILABLE], later)
            effects = self._problem_events.observe(status, later, is_reported=True)
            # Their events must be part of this incident, or each would cause another message.
            if self._cluster_state.quorum.quorate and not self._problem_events.is_settled:
                return effects
            return effects + callback(status["problems"], later)

        self._is_composing = True
        return self._problem_events.with_status(on_status, now)

    def _build_message(
        self, id: str, events: Sequence[HistoryEvent], problems: Sequence[Problem], now: Now
    ) -> IncidentComposed:
        config = self._cluster_state.config
        history = self._history_writer.history
        shown = with_downtime(events, history)
        message = incident_message(
            id=f"{id}.{config.cluster}",
            cluster=config.name,
            events=shown,
            down=history.down,
            problems=problems,
            at_ms=wall_ms(now),
        )
        recipients = tuple(
            dict.fromkeys(
                recipient.key for recipient in self._alert_events.incident_recipients(now)
            )
        )
        wall_s = now.wall_s
        return IncidentComposed(events[-1].number, json.dumps(message), recipients, wall_s)

    def _commit_message(self, problems: Sequence[Problem], now: Now) -> list[Effect]:
        events = self._cluster_state.ledger.incidents.open
        if not events:
            return []

        def on_proposed(_proposed: Proposed, later: Now) -> list[Effect]:
            self._is_composing = False
            self._first_event = (0, 0)
            self._check_ms = later.ms
            return []

        self._is_composing = True
        fact = self._build_message(f"{events[-1].number}.{events[-1].at_ms}", events, problems, now)
        return self._proposals.propose(fact, now, on_proposed, awaited=False)

    def _report_lost_quorum(self, now: Now) -> list[Effect]:
        state = self._cluster_state
        loss = self._history_writer.quorum_loss
        own_state = state.node_table.nodes.get(state.me)
        if (
            loss is None
            or not state.in_charge
            or own_state is None
            or SHUTDOWN in own_state.attributes
        ):
            return []

        since_ms, event = loss
        if self._quorum_loss_message is not None and self._quorum_loss_message[0] == event.key:
            return self._delivery.deliver([self._quorum_loss_message[1]], now)
        if self._is_composing or now.ms - since_ms < NO_QUORUM_MS:
            return []

        def store_message(problems: Sequence[Problem], later: Now) -> list[Effect]:
            later_events = [
                other for other in self._history_writer.unwritten if other.at_ms >= event.at_ms
            ]
            composed = self._build_message(event.key, [event, *later_events], problems, later)
            self._quorum_loss_message = (event.key, composed)
            return []

        return self._with_problems(store_message, now)
