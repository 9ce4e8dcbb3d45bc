"""Creates the history events about nodes: when each was lost or came online, and why it was fenced.

Every member records the circumstances of a loss. Only the leader turns them into events, by
comparing the history's list of online nodes with the current membership. So a node that is cut off
never records the others as lost.

A *boot* is one run of a node's daemon, and a *case* is one fencing request. A *ghost* is a node
that is still in the membership although its boot has ended. A case is `lost` if the node is fenced
because it was lost, rather than on request or after a resource failure. Its `verdict` is empty
while it is open, and "done" after success.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from pcsx.cib.nodes.remote import NodeKind
from pcsx.common.history_model import EventKind, EventTask
from pcsx.daemon.fencing.lease_cases import LeaseCases
from pcsx.daemon.history.operation_events import recorded
from pcsx.daemon.state.broken_standbys import StandbyFailed
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.event_history import EventHistory, HistoryEvent
from pcsx.daemon.state.failure_fencings import FencingCause
from pcsx.daemon.state.history_text import text_of
from pcsx.daemon.state.ledger import Fencing
from pcsx.ring.port import PeerReach
from pcsx.ring.transport.frames import Reach, ReachReason
from pcsx.text import released_texts
from pcsx.values import Now

_SILENT: Final = "it stopped sending heartbeats (a crash, a hang or a network failure)"
_EXCLUDED: Final = (
    f"{released_texts.LOST_BY_EXCLUSION.wording()}, but has been excluded from the membership: "
)
_ALREADY_OFFLINE: Final = (
    f"{released_texts.LOST_BEFORE_ELECTION.wording()} when the current leader was elected"
)
_REASONS: Final = {
    ReachReason.DIED: "its daemon crashed",
    ReachReason.REBOOTED: "its daemon or its machine has restarted",
    ReachReason.BRAIN: "its daemon is hung",
    ReachReason.LEFT: "it has left the cluster, and services might still be running there",
}


class _Loss(NamedTuple):
    """The end of a node's *boot*. The *event* gets its key only in `NodeEvents.changes`.

    It *is_explained* if the ring has reported the exact cause, which `on_status` then keeps.
    """

    boot: int
    event: HistoryEvent
    is_explained: bool


def wall_ms(now: Now) -> int:
    """Return the wall clock of *now* in ms since 1970."""
    return int(now.wall.timestamp() * 1000)


class NodeEvents:
    """Tracks the last loss of each node. *services_of* returns what runs only on a node."""

    def __init__(
        self, cluster_state: ClusterState, services_of: Callable[[int], tuple[str, ...]]
    ) -> None:
        self._cluster_state = cluster_state
        self._services_of = services_of
        self._silent_ms: dict[int, int] = {}
        """The wall time of the last heartbeat from each node that has gone silent."""
        self._losses: dict[int, _Loss] = {}
        self._causes: dict[int, FencingCause | StandbyFailed] = {}

    def reach_changed(self, reach: PeerReach, now: Now) -> None:
        """Record when a node went silent. Its services may have been down since then."""
        timers = self._cluster_state.config.timers
        if reach.reach is Reach.UP and reach.why is not ReachReason.REBOOTED:
            self._silent_ms.pop(reach.node, None)
        elif reach.reach is Reach.SUSPECT:
            self._silent_ms.setdefault(reach.node, wall_ms(now) - timers.suspect_ms)
        elif reach.reach is Reach.DOWN and reach.why is ReachReason.SILENCE:
            self._silent_ms.setdefault(reach.node, wall_ms(now) - timers.down_ms)

    def record_loss(self, node: int, boot: int, why: ReachReason, now: Now) -> None:
        """Record that the *boot* of *node* was lost or fenced. Only the first report counts."""
        if self._loss_of(node, boot) is not None:
            return
        at_ms = wall_ms(now)
        name = self._cluster_state.name_of(node)
        event = HistoryEvent("", at_ms, EventKind.NODE, EventTask.LEFT, name)
        if why not in (ReachReason.LEFT, ReachReason.REMOVED):
            event = replace(
                event,
                task=EventTask.LOST,
                reason=self._loss_reason(node, boot, why),
                began_ms=self._silent_ms.pop(node, at_ms),
                services=self._services_of(node),
            )
        is_explained = why in _REASONS and not self._was_fenced_deliberately(node, boot)
        self._losses[node] = _Loss(boot, event, is_explained)

    def on_status(self, node: int) -> None:
        """Handle a status from *node*. It may have rejoined, or explain another's exclusion."""
        state = self._cluster_state
        # A lost node may be alive but excluded, which the reports of broken network paths reveal.
        for id, loss in self._losses.items():
            paths = "" if state.ledger.boots.is_over(id, loss.boot) else state.broken_paths(id)
            if paths and loss.event.task == EventTask.LOST and not loss.is_explained:
                event = replace(loss.event, reason=_EXCLUDED + paths)
                self._losses[id] = loss._replace(event=event)
        # The same boot is back and has not been declared over, so its loss is forgotten.
        boot = state.node_table.nodes[node].boot.counter
        if self._loss_of(node, boot) is not None and not state.is_ghost(node):
            del self._losses[node]

    def _loss_of(self, node: int, boot: int) -> HistoryEvent | None:
        loss = self._losses.get(node)
        return loss.event if loss is not None and loss.boot == boot else None

    def _was_fenced_deliberately(self, node: int, boot: int) -> bool:
        cases = filter(_is_deliberate, self._cluster_state.ledger.fencings.values())
        return any((case.target, case.boot) == (node, boot) for case in cases)

    def _loss_reason(self, node: int, boot: int, why: ReachReason) -> str:
        state = self._cluster_state
        if self._was_fenced_deliberately(node, boot):
            return released_texts.LOST_BY_FENCING.wording()
        if why in _REASONS:
            return _REASONS[why]
        if node in state.ledger.remotes.by_id:
            return "its connection has failed"
        if state.reaches(node) is Reach.UP and node not in state.members:
            return _EXCLUDED + "it is not responding in time"
        return _SILENT

    # --- the leader's comparison ------------------------------------------------------------------

    def online(self) -> dict[int, int]:
        """Return the nodes that are online, with their boots. Containers do not count."""
        state = self._cluster_state
        boots = {}
        for id, node_state in state.node_table.nodes.items():
            remote = state.ledger.remotes.by_id.get(id)
            implied = state.implied.get(remote.name) if remote is not None else None
            if remote is not None and (implied is None or implied.kind is NodeKind.BUNDLE):
                continue
            # After a planned disconnect (`HEARD`), a remote node that was online still counts.
            is_reconnecting = remote is not None and node_state.why is ReachReason.HEARD
            is_online = node_state.present or (
                is_reconnecting and id in state.ledger.event_history.online
            )
            if is_online and state.knows(id) and not state.is_ghost(id):
                boots[id] = node_state.boot.counter
        return boots

    def changes(
        self, history: EventHistory, online: dict[int, int], now: Now
    ) -> Iterator[HistoryEvent]:
        """Yield the events for the differences between `history.online` and *online*."""
        state = self._cluster_state
        at_ms = wall_ms(now)
        departed = {id: boot for id, boot in history.online.items() if online.get(id) != boot}
        was_unobserved = not any(self._loss_of(*item) for item in departed.items())

        # All nodes are gone and nobody saw it: the whole cluster was stopped.
        if history.events and departed and departed == history.online and was_unobserved:
            last_ms = next(reversed(history.events.values())).at_ms
            key = f"gap.{history.count}"
            yield HistoryEvent(key, at_ms, EventKind.GAP, EventTask.STOPPED, began_ms=last_ms)
            departed = {}

        for id, boot in sorted(departed.items()):
            if (event := self._loss_of(id, boot)) is None:
                name = state.last_name_of(id)
                event = HistoryEvent(
                    "",
                    at_ms,
                    EventKind.NODE,
                    EventTask.LOST,
                    name,
                    reason=_ALREADY_OFFLINE,
                    began_ms=at_ms,
                )
            yield replace(event, key=f"gone.{id}.{history.count}")

        for id, boot in sorted(online.items()):
            if history.online.get(id) != boot:
                # With the node's services, the history sees which ones never stopped running.
                yield HistoryEvent(
                    f"online.{id}.{history.count}",
                    at_ms,
                    EventKind.NODE,
                    EventTask.ONLINE,
                    state.name_of(id),
                    services=self._services_of(id) if history.down else (),
                )

    # --- fencing ----------------------------------------------------------------------------------

    def record_cause(self, cause: FencingCause | StandbyFailed) -> None:
        """Record the resource failures for which a node is about to be fenced."""
        self._causes[cause.node] = cause

    def intent_event(self, case: Fencing, history: EventHistory, now: Now) -> HistoryEvent | None:
        """Return the event for the start of *case*, with its reason; None if it fences no node."""
        return None if self._is_lease_wait(case) else self._build_intent(case, history, now)

    def result_event(self, case: Fencing, history: EventHistory, now: Now) -> HistoryEvent | None:
        """Return the event for the result of *case*; None if a lease was renewed in time."""
        recorded_intent = history.events.get(f"intent.{case.case}")
        intent = recorded_intent or self._build_intent(case, history, now)
        result = replace(
            intent,
            key=f"result.{case.case}",
            at_ms=_entry_ms(case.ended_s, now),
            kind=EventKind.FENCING,
            task=EventTask(case.verdict),
            began_ms=intent.at_ms,
            source=case.device,
            times=1,
            first_ms=0,
            reason=intent.reason if case.verdict == "done" else recorded(case.reason),
        )

        if not self._is_lease_wait(case):
            return result
        if case.verdict == "done":
            return replace(result, kind=EventKind.NODE, task=EventTask.LEASE_EXPIRED, source="")
        # An intent from before a change of the configuration would otherwise seem to be open.
        return result if recorded_intent is not None else None

    def _is_lease_wait(self, case: Fencing) -> bool:
        return LeaseCases(self._cluster_state).is_lease_wait(case)

    def _build_intent(self, case: Fencing, history: EventHistory, now: Now) -> HistoryEvent:
        state = self._cluster_state
        return HistoryEvent(
            f"intent.{case.case}",
            _entry_ms(case.began_s, now),
            EventKind.DECISION,
            EventTask.FENCE,
            state.name_of(case.target),
            id=case.case,
            reason=recorded(self._fence_reason(case, history)),
            who=case.by,
            source=case.action,
        )

    def _fence_reason(self, case: Fencing, history: EventHistory) -> str:
        state = self._cluster_state
        node = case.target
        if case.device == released_texts.MANUAL_DEVICE:
            return f"{case.by} confirmed that it is off"
        if not released_texts.BY_CLUSTER.matches(case.by):
            return f"{case.by} requested it"

        loss = self._loss_of(node, case.boot)
        node_state = state.node_table.nodes.get(node)
        if case.lost and loss is not None:
            return loss.reason or _REASONS[ReachReason.LEFT]
        if case.lost and node_state is None:
            return "it has not been seen since the other nodes started"
        if case.lost and node_state is not None:
            return self._loss_reason(node, case.boot, node_state.why)

        cause = self._causes.get(node)
        if cause is not None and cause.boot == case.boot:
            name = state.name_of(node)
            return "; ".join(_failure_text(history, name, *failure) for failure in cause.failures)
        if node_state is not None and "terminate" in node_state.attributes:
            return "its terminate attribute was set"
        return "the state of its resources is unknown"


def _is_deliberate(case: Fencing) -> bool:
    """Return whether *case* fences a node that was still responsive."""
    return not case.lost and case.action != "on" and case.verdict in ("", "done")


def _failure_text(history: EventHistory, node: str, resource: str, task: str) -> str:
    for event in history.about(resource):
        if (event.kind, event.node, event.task) == (EventKind.FAILURE, node, task):
            return text_of(event)
    return f"{task} of {resource} failed on {node}"


def _entry_ms(wall_s: int, now: Now) -> int:
    """Return the time in ms of a log entry dated *wall_s*: now, unless it is applied late."""
    at_ms = wall_ms(now)
    return at_ms if abs(at_ms // 1000 - wall_s) <= 60 else wall_s * 1000
