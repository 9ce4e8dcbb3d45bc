"""Records the cluster's event history: all members collect events, and the leader commits them.

A member keeps each event until it appears in the log, so that the next leader can commit what a
lost one could not. Events that only some members know, such as those of a period without quorum,
are sent to all. `state/event_history.py` stores the result.

An event's `key` identifies it, so that one that several members have collected is kept only once.
Losses and arrivals of nodes are not queued here: at each write, the leader derives them from the
nodes that are online (`node_events.py`).

Ticks happen only with quorum. The leader ticks every `BATCH_MS`; every `IDLE_MS` if nothing is
waiting, and every `URGENT_MS` if events would soon be lost. Another member ticks only to share.
"""

from collections import Counter
from collections.abc import Callable, Collection, Mapping
from itertools import chain
from typing import Final, NamedTuple

from pcsx.common.history_model import EventKind, EventTask
from pcsx.daemon.effects import Effect
from pcsx.daemon.history.node_events import NodeEvents, wall_ms
from pcsx.daemon.history.operation_events import OperationEvents, recorded
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import (
    FencingEnded,
    LedgerRestored,
    MemberPart,
    MessageHandler,
    NewsHandler,
    StatusStored,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state import messages
from pcsx.daemon.state.broken_standbys import StandbyFailed
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.event_history import EventHistory, HistoryEvent, HistoryWritten
from pcsx.daemon.state.failure_fencings import FencingCause
from pcsx.daemon.state.ledger import FenceIntent
from pcsx.daemon.state.node_states import SHUTDOWN
from pcsx.ring import port
from pcsx.ring.transport.frames import ReachReason
from pcsx.values import Now

BATCH_MS: Final = 1000
"""Interval between two log entries. Events are batched, so that they never delay a failover."""
IDLE_MS: Final = 5000
"""Interval of the leader's checks while nothing happens."""
URGENT_MS: Final = 50
"""Interval between two entries while there is a backlog, or the leader is about to leave."""
BATCH_MAX: Final = 200
"""The number of collected events in one log entry or message."""
UNWRITTEN_MAX: Final = 4000
"""Beyond this number of uncommitted events, the oldest is dropped."""
FLAPS_MAX: Final = 12
FLAP_WINDOW_MS: Final = 600_000
"""A resource is flapping on a node if it has more than `FLAPS_MAX` events within this period."""
FLAPPING_MS: Final = 60_000
"""How long the events of a flapping resource are held back."""
NO_QUORUM_MS: Final = 5000
"""A shorter time without quorum, such as an election, is not recorded."""


class QuorumLoss(NamedTuple):
    """When this node lost quorum, by its monotonic clock, and the event for that."""

    since_ms: int
    event: HistoryEvent


class _UnwrittenEvent(NamedTuple):
    """An uncommitted event, and the time from which it is a reason to write an entry."""

    event: HistoryEvent
    due_ms: int


class HistoryWriter(MemberPart):
    """Collects events until they are committed.

    *is_reported* returns whether an alert is configured that reports incidents.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        proposals: Proposals,
        member_port: MemberPort,
        is_reported: Callable[[Now], bool],
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._member_port = member_port
        self._is_reported = is_reported
        self._operation_events = OperationEvents(cluster_state)
        self._node_events = NodeEvents(cluster_state, self._operation_events.services_of)

        self._unwritten: dict[str, _UnwrittenEvent] = {}
        """The uncommitted events by key, the oldest first."""
        self._flaps: Counter[tuple[str, str]] = Counter()
        """The number of events for each (node, resource); it is reset at `_flaps_until_ms`."""
        self._flaps_until_ms = 0

        self._regular_tick_ms = 0
        self._urgent_tick_ms = 0
        """The leader's next tick, instead of the regular one, while `_is_urgent`."""
        self._is_writing = False
        """Whether a proposed entry is awaiting its result. Only one is proposed at a time."""
        self._must_share = False
        """Whether other members may lack this one's events, after a join or a loss of quorum."""

        self._had_quorum = False
        """Whether this member ever had quorum. Waiting for the first one is not a loss."""
        self.quorum_loss: QuorumLoss | None = None
        """The current loss of quorum, if any."""

    @property
    def history(self) -> EventHistory:
        """Return the history including the events that are not committed yet."""
        return self._cluster_state.ledger.event_history.followed_by(self.unwritten)

    @property
    def unwritten(self) -> list[HistoryEvent]:
        """Return the events that are not committed yet, the oldest first."""
        return [entry.event for entry in self._unwritten.values()]

    def last_task(self, tasks: Collection[EventTask], default: EventTask) -> EventTask:
        """Return the task of the newest cluster-wide event among *tasks*, or *default*."""
        events = chain(reversed(self.unwritten), self._cluster_state.ledger.event_history.about(""))
        return next((event.task for event in events if event.task in tasks), default)

    @property
    def is_settled(self) -> bool:
        """Return whether all events are committed, except those of flapping resources."""
        return not self._has_event_due(self._regular_tick_ms) and not self._is_writing

    def _has_event_due(self, by_ms: int) -> bool:
        return any(entry.due_ms <= by_ms for entry in self._unwritten.values())

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of results, of lost remote nodes, and of other members' events."""
        return {
            messages.OperationFinished: self._on_operation,
            messages.RemoteGone: self._on_remote_gone,
            messages.HistoryShared: self._on_shared,
        }

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of membership, quorum and fencing events."""
        return {
            port.PeerReach: self._on_reach,
            port.Regular: self._on_view,
            port.Quorum: self._on_quorum,
            StatusStored: self._on_status,
            FencingCause: self._on_fencing_cause,
            StandbyFailed: self._on_fencing_cause,
            FenceIntent: self._on_fence_intent,
            FencingEnded: self._on_fencing_ended,
            HistoryWritten: self._drop_committed,
            LedgerRestored: self._drop_committed,
        }

    # --- collecting -------------------------------------------------------------------------------

    def record(self, task: EventTask, text: str, who: str, now: Now) -> list[Effect]:
        """Record a cluster-wide event that only this member knows about."""
        state = self._cluster_state
        at_ms = wall_ms(now)
        key = f"{state.me}.{at_ms}.{len(self._unwritten)}"
        event = HistoryEvent(key, at_ms, EventKind.CLUSTER, task, reason=recorded(text), who=who)
        return self.record_event(event, now)

    def record_event(self, event: HistoryEvent, now: Now) -> list[Effect]:
        """Record an *event* that only this member knows about."""
        return self._share([event], now) if self._collect(event, now) else []

    def _collect(self, event: HistoryEvent | None, now: Now) -> bool:
        """Keep *event* until it is committed; return whether it is new."""
        state = self._cluster_state
        if event is None:
            return False
        if event.key in self._unwritten or state.ledger.event_history.has(event.key):
            return False

        # The first event begins a batch.
        if not self._unwritten:
            self._regular_tick_ms = now.ms + BATCH_MS

        is_flapping = self._count_flap(event, now)
        due_ms = now.ms + FLAPPING_MS if is_flapping else now.ms
        self._unwritten[event.key] = _UnwrittenEvent(event, due_ms)

        if len(self._unwritten) > UNWRITTEN_MAX:
            oldest_key = next(iter(self._unwritten))
            del self._unwritten[oldest_key]
        return True

    def _count_flap(self, event: HistoryEvent, now: Now) -> bool:
        """Count *event* for its node and resource; return whether that resource is flapping."""
        if now.ms >= self._flaps_until_ms:
            self._flaps = Counter()
            self._flaps_until_ms = now.ms + FLAP_WINDOW_MS

        self._flaps[event.node, event.resource] += 1
        return bool(event.resource) and self._flaps[event.node, event.resource] > FLAPS_MAX

    def _on_operation(
        self, sender: int, finished: messages.OperationFinished, now: Now
    ) -> list[Effect]:
        self._collect(self._operation_events.event_of(sender, finished.record, wall_ms(now)), now)
        return self._tick_soon(now)

    def _tick_soon(self, now: Now) -> list[Effect]:
        """Shorten the idle interval, because the set of online nodes may have changed."""
        self._regular_tick_ms = min(self._regular_tick_ms, now.ms + BATCH_MS)
        return []

    def _on_remote_gone(self, _sender: int, gone: messages.RemoteGone, now: Now) -> list[Effect]:
        node_state = self._cluster_state.node_table.nodes.get(gone.node)
        # `HEARD` means a planned disconnect, which is not a loss.
        if node_state is not None and gone.why is not ReachReason.HEARD:
            self._node_events.record_loss(gone.node, node_state.boot.counter, gone.why, now)
        return self._tick_soon(now)

    def _on_shared(self, _sender: int, shared: messages.HistoryShared, now: Now) -> list[Effect]:
        for event in shared.events:
            self._collect(event, now)
        return []

    def _on_reach(self, reach: port.PeerReach, now: Now) -> list[Effect]:
        self._node_events.reach_changed(reach, now)
        return []

    def _on_view(self, regular: port.Regular, now: Now) -> list[Effect]:
        for lost in regular.left:
            self._node_events.record_loss(lost.node, lost.boot.counter, lost.why, now)
        if regular.joined:
            self._must_share = True
        return self._tick_soon(now)

    def _on_status(self, stored: StatusStored, now: Now) -> list[Effect]:
        self._node_events.on_status(stored.node)
        return self._tick_soon(now)

    def _on_quorum(self, quorum: port.Quorum, now: Now) -> list[Effect]:
        if quorum.quorate:
            self._end_quorum_loss(now)
            self._had_quorum = True
        elif self._had_quorum:
            self._note_quorum_loss(quorum.reason, now)
        return []

    def _note_quorum_loss(self, reason: str, now: Now) -> None:
        """Begin a loss of quorum, or update its reason, which is final after `NO_QUORUM_MS`."""
        loss = self.quorum_loss
        if loss is None:
            since_ms = now.ms
            at_ms = wall_ms(now)
        elif now.ms - loss.since_ms < NO_QUORUM_MS:
            since_ms = loss.since_ms
            at_ms = loss.event.at_ms
        else:
            return

        name = self._cluster_state.name
        event = HistoryEvent(
            key=f"{name}.{at_ms}",
            at_ms=at_ms,
            kind=EventKind.CLUSTER,
            task=EventTask.NO_QUORUM,
            node=name,
            reason=reason,
        )
        self.quorum_loss = QuorumLoss(since_ms, event)

    def _end_quorum_loss(self, now: Now) -> None:
        """Collect the event of a loss that has lasted. No other member knows about it."""
        loss = self.quorum_loss
        self.quorum_loss = None
        if loss is None or now.ms - loss.since_ms < NO_QUORUM_MS:
            return

        if self._collect(loss.event, now):
            self._must_share = True

    def _on_fencing_cause(self, cause: FencingCause | StandbyFailed, _now: Now) -> list[Effect]:
        self._node_events.record_cause(cause)
        return []

    def _on_fence_intent(self, intent: FenceIntent, now: Now) -> list[Effect]:
        ledger = self._cluster_state.ledger
        if intent.action != "on":
            case = ledger.fencings[ledger.index]  # a case's id is the log index of its intent
            self._collect(self._node_events.intent_event(case, self.history, now), now)
        return []

    def _on_fencing_ended(self, ended: FencingEnded, now: Now) -> list[Effect]:
        state = self._cluster_state
        case = state.ledger.fencings.get(ended.case)
        if case is None or case.action == "on":
            return []

        # The node was fenced before it dropped out of the view, so `_on_view` has not seen it go.
        if case.verdict == "done" and state.is_ghost(case.target):
            self._node_events.record_loss(case.target, case.boot, ReachReason.SILENCE, now)
        self._collect(self._node_events.result_event(case, self.history, now), now)
        return self._tick_soon(now)

    def _drop_committed(self, _news: object, _now: Now) -> list[Effect]:
        is_committed = self._cluster_state.ledger.event_history.has
        self._unwritten = {
            key: entry for key, entry in self._unwritten.items() if not is_committed(key)
        }
        return []

    # --- writing ----------------------------------------------------------------------------------

    @property
    def deadline_ms(self) -> int | None:
        """Return when the leader checks for events, or another member shares its own."""
        state = self._cluster_state
        if not state.quorum.quorate:
            return None
        if state.leading:
            return self._urgent_tick_ms if self._is_urgent() else self._regular_tick_ms
        if self._must_share and self._unwritten:
            return self._regular_tick_ms
        return None

    def _is_urgent(self) -> bool:
        """Return whether events would soon be lost, because of a shutdown or a full buffer."""
        state = self._cluster_state
        if not self._unwritten or (own_state := state.node_table.nodes.get(state.me)) is None:
            return False
        return SHUTDOWN in own_state.attributes or len(self._unwritten) > UNWRITTEN_MAX // 2

    def tick(self, now: Now) -> list[Effect]:
        """Commit the events that are due, or send them to the members that have joined."""
        state = self._cluster_state
        self._regular_tick_ms = now.ms + BATCH_MS
        self._urgent_tick_ms = now.ms + URGENT_MS

        if not state.leading:
            self._must_share = False
            return self._share(self.unwritten, now)

        # A member whose status has not arrived yet could be recorded as lost.
        may_write = state.all_heard and not state.diverged and not self._is_writing
        return self._write(now) if may_write else []

    def _share(self, events: list[HistoryEvent], now: Now) -> list[Effect]:
        if not self._cluster_state.view:
            return []
        effects: list[Effect] = []
        for start in range(0, len(events), BATCH_MAX):
            shared = messages.HistoryShared(tuple(events[start : start + BATCH_MAX]))
            effects += self._member_port.multicast(shared, now)
        return effects

    def _write(self, now: Now) -> list[Effect]:
        """Propose the oldest events, if any event is due or the online nodes have changed."""
        history = self._cluster_state.ledger.event_history
        online = self._node_events.online()
        if online == history.online and not (self._has_event_due(now.ms) or self._is_urgent()):
            if not self._unwritten:
                self._regular_tick_ms = now.ms + IDLE_MS
            return []

        batch = self.unwritten[:BATCH_MAX]
        events = sorted([*self._node_events.changes(history, online, now), *batch], key=_sort_key)
        has_backlog = len(self._unwritten) > BATCH_MAX
        if has_backlog:
            self._regular_tick_ms = self._urgent_tick_ms

        self._is_writing = True
        entry = HistoryWritten(tuple(events), tuple(sorted(online.items())), self._is_reported(now))
        return self._proposals.propose(entry, now, self._on_proposed, awaited=False)

    def _on_proposed(self, _proposed: port.Proposed, _now: Now) -> list[Effect]:
        self._is_writing = False
        return []


def _sort_key(event: HistoryEvent) -> tuple[bool, int]:
    """Order events by time, but put first the gap during which the cluster was stopped."""
    return event.kind != EventKind.GAP, event.at_ms
