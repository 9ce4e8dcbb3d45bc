"""Sends one message for each incident to the alerts `pcsx:mail` and `pcsx:webhook`.

The leader waits until the incident is over, commits the message, and delivers it until each
recipient has it. The next leader goes on from the log. A partition without quorum has no log, so
its local DC reports that lack directly.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, Final

from pcsx.cib.alerts import Teller
from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import Depict, Effect, Spawn
from pcsx.daemon.events import ChildExited, Depicted
from pcsx.daemon.executor.alerts import has_succeeded, message_invocation
from pcsx.daemon.member.alert_events import AlertEvents
from pcsx.daemon.member.incident_message import Problem, incident_message, still_down
from pcsx.daemon.member.node_events import wall_ms
from pcsx.daemon.member.story_writer import StoryWriter
from pcsx.daemon.owners import Take
from pcsx.daemon.ports.part import Part
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.incidents import IncidentComposed, IncidentDelivered
from pcsx.daemon.state.node_states import SHUTDOWN
from pcsx.daemon.state.story import REPEAT_MS, StoryEvent
from pcsx.errors import PcsxError
from pcsx.lean import dataclass
from pcsx.ring.port import Proposed
from pcsx.values import Now

LOOK_MS: Final = 1000
QUIET_MS: Final = 3000
"""An incident is over when all runs again, and no event has come for this time."""
PATIENCE_MS: Final = 60_000
"""An incident that is not over is reported after this time, and again when its services run."""
NEWS_MS: Final = 15_000
"""Shortest wait for the end of a new failure, in an incident that repetitions have kept open."""
NO_QUORUM_MS: Final = 15_000
"""Time without quorum after which a partition reports it. A lone node is fenced before."""
RETRY_MS: Final = (10_000, 30_000, 60_000, 300_000)
"""The delays after a failed delivery. The last one repeats."""
EXPIRY_S: Final = 24 * 3600
"""Age after which a message is not delivered any more."""
_UNKNOWN: Final[Problem] = {
    "severity": "warning",
    "text": "This is unknown.",
    "next": "pcsx status",
}


@dataclass(slots=True)
class _Recipient:
    """The delivery to one recipient, which gets its messages in order."""

    is_busy: bool = False
    failures: int = 0
    retry_ms: int = 0
    delivered: str = ""
    """The last message that has arrived. The log may not know that yet."""


class IncidentAlerts(Part):
    """Composes and delivers messages.

    *is_calm* returns whether the cluster has finished its work, and *live* the daemon's facts for
    its status.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        proposals: Proposals,
        story_writer: StoryWriter,
        alert_events: AlertEvents,
        numbers: Callable[[Take], Iterator[int]],
        is_calm: Callable[[], bool],
        live: Callable[[], dict[str, Any]],
    ) -> None:
        self._cluster_state, self._proposals = cluster_state, proposals
        self._story_writer, self._alert_events = story_writer, alert_events
        self._numbers, self._is_calm, self._live = numbers, is_calm, live
        self._look_ms = 0
        self._is_composing = False
        self._first = self._last = (0, 0)
        """The numbers of the open incident's first and last event, and when they came."""
        self._recipients: dict[str, _Recipient] = {}
        self._without_quorum: tuple[str, IncidentComposed] | None = None
        """The key of this node's event that quorum is lost, and the message about it."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when to look again, if this node has to report anything."""
        state, incidents = self._cluster_state, self._cluster_state.ledger.incidents
        if state.quorum.quorate:
            has_work = state.leading and bool(incidents.open or incidents.outbox)
        else:
            has_work = self._alert_events.alerts.wanted and self._story_writer.no_quorum is not None
        return self._look_ms if has_work else None

    def tick(self, now: Now) -> list[Effect]:
        """Compose the message that is due, and deliver those that wait."""
        self._look_ms = now.ms + LOOK_MS
        state = self._cluster_state
        if not state.quorum.quorate:
            return self._report_lost_quorum(now)
        incidents = state.ledger.incidents
        effects = self._deliver([*incidents.outbox.values()], now)
        if incidents.open and not self._is_composing and self._is_due(incidents.open, now):
            effects += self._with_status(self._compose, now)
        return effects

    # --- composing --------------------------------------------------------------------------------

    def _is_due(self, events: Sequence[StoryEvent], now: Now) -> bool:
        first, last = events[0], events[-1]
        if self._first[0] == 0 or (self._first[0] != first.number and first.times == 1):
            self._first = (first.number, now.ms)
        if self._last[0] != last.number:
            self._last = (last.number, now.ms)
        age_ms, down = now.ms - self._first[1], self._cluster_state.ledger.story.down
        if still_down(events, down):
            down = self._story_writer.story.down  # the log is behind for a resource that flaps
        away_ms = [wall_ms(now) - down[name].since_ms for name in still_down(events, down)]
        news = self._cluster_state.ledger.incidents.news
        if not news and not self._is_awaited(events):  # only repetitions of what was reported
            return age_ms >= REPEAT_MS or max(away_ms, default=0) >= PATIENCE_MS
        is_quiet = now.ms - self._last[1] >= QUIET_MS and self._story_writer.is_settled
        if is_quiet and not away_ms and self._is_calm():
            return True
        return age_ms >= PATIENCE_MS and (not news or wall_ms(now) - news[0].at_ms >= NEWS_MS)

    @staticmethod
    def _is_awaited(events: Sequence[StoryEvent]) -> bool:
        """Return whether a service runs again that an earlier message has reported as down."""
        return any(each.ends_outage and each.away_ms >= PATIENCE_MS for each in events)

    def _with_status(
        self, then: Callable[[Sequence[Problem], Now], list[Effect]], now: Now
    ) -> list[Effect]:
        """Call *then* with the problems of the status, which a worker computes."""

        def take(depicted: Depicted, later: Now) -> list[Effect]:
            self._is_composing = False
            return then(
                depicted.state["state"]["problems"] if depicted.state else [_UNKNOWN], later
            )

        try:
            with reading_input():
                document, live = self._cluster_state.document(), self._live()
        except PcsxError:  # a bug in reporting state must not end the leader
            return then([_UNKNOWN], now)
        self._is_composing = True
        return [Depict(next(self._numbers(take)), document, live, now.wall)]

    def _composed(
        self, id: str, events: Sequence[StoryEvent], problems: Sequence[Problem], now: Now
    ) -> IncidentComposed:
        config, down = self._cluster_state.config, self._story_writer.story.down
        message = incident_message(
            f"{id}.{config.cluster}", config.name, events, down, problems, wall_ms(now)
        )
        recipients = tuple(dict.fromkeys(each.key for each in self._alert_events.bundled(now)))
        wall_s = int(now.wall.timestamp())
        return IncidentComposed(events[-1].number, json.dumps(message), recipients, wall_s)

    def _compose(self, problems: Sequence[Problem], now: Now) -> list[Effect]:
        events = self._cluster_state.ledger.incidents.open
        if not events:
            return []

        def then(_proposed: Proposed, later: Now) -> list[Effect]:
            self._is_composing, self._first, self._look_ms = False, (0, 0), later.ms
            return []

        self._is_composing = True
        fact = self._composed(f"{events[-1].number}.{events[-1].at_ms}", events, problems, now)
        return self._proposals.decide(fact, now, then, awaited=False)

    def _report_lost_quorum(self, now: Now) -> list[Effect]:
        state, no_quorum = self._cluster_state, self._story_writer.no_quorum
        own = state.node_table.nodes.get(state.me)
        if no_quorum is None or not state.in_charge or own is None or SHUTDOWN in own.attributes:
            return []
        since_ms, event = no_quorum
        if self._without_quorum is not None and self._without_quorum[0] == event.key:
            return self._deliver([self._without_quorum[1]], now)
        if self._is_composing or now.ms - since_ms < NO_QUORUM_MS:
            return []

        def then(problems: Sequence[Problem], later: Now) -> list[Effect]:
            done = [each for each in self._story_writer.unwritten if each.at_ms >= event.at_ms]
            composed = self._composed(event.key, [event, *done], problems, later)
            self._without_quorum = (event.key, composed)
            return []

        return self._with_status(then, now)

    # --- delivering -------------------------------------------------------------------------------

    def _deliver(self, messages: Sequence[IncidentComposed], now: Now) -> list[Effect]:
        """Start the agent of each recipient that is free, with its oldest message."""
        tellers = {each.key: each for each in self._alert_events.bundled(now)} if messages else {}
        oldest = {key: each for each in reversed(messages) for key in each.recipients}
        effects: list[Effect] = []
        for key, composed in sorted(oldest.items()):
            recipient = self._recipients.setdefault(key, _Recipient())
            is_void = key not in tellers or now.wall.timestamp() - composed.wall_s > EXPIRY_S
            if recipient.is_busy:
                continue
            if is_void or recipient.delivered == composed.message:
                effects += self._commit_delivery(key, composed, now)
            elif now.ms >= recipient.retry_ms:
                recipient.is_busy = True
                child = next(self._numbers(partial(self._ended, tellers[key], composed)))
                host, message = self._alert_events.alerts.host, json.loads(composed.message)
                effects.append(Spawn(child, message_invocation(tellers[key], message, host)))
        return effects

    def _ended(
        self, teller: Teller, composed: IncidentComposed, exited: ChildExited, now: Now
    ) -> list[Effect]:
        recipient = self._recipients[teller.key]
        recipient.is_busy = False
        effects = self._alert_events.ended(teller, exited.exit, now)
        if not has_succeeded(exited.exit):
            recipient.retry_ms = now.ms + RETRY_MS[min(recipient.failures, len(RETRY_MS) - 1)]
            recipient.failures += 1
            return effects
        recipient.failures, recipient.delivered = 0, composed.message
        return effects + self._commit_delivery(teller.key, composed, now)

    def _commit_delivery(self, key: str, composed: IncidentComposed, now: Now) -> list[Effect]:
        if not composed.number or not self._cluster_state.leading:
            return []
        recipient = self._recipients[key]

        def then(_proposed: Proposed, _now: Now) -> list[Effect]:
            recipient.is_busy = False
            return []

        recipient.is_busy = True
        return self._proposals.decide(IncidentDelivered(composed.number, key), now, then)
