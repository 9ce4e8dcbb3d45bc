"""Runs the adapters that ask this node's replicated services for their state.

An adapter (a service's `adapter.py`) reports in place of a stock agent, in the same attributes
that a bundled agent sets. Its observation also overrules the agent's recurring monitor: while the
service itself shows that it serves in its role, a failed monitor is only a warning. The cause is
then usually one that all instances share, such as a changed password, and recovery would stop them.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import field, replace
from functools import partial
from typing import Final

from pcsx.agents.invoke import Call, invocation_of
from pcsx.agents.outcome import (
    FAILED_PROMOTED,
    OK,
    RC_TEXT,
    RUNNING_PROMOTED,
    last_words,
    outcome_of,
    plain,
)
from pcsx.agents.types import Exit, Invocation, OperationStatus
from pcsx.catalog.tables import ADAPTERS
from pcsx.common.health import AgentHealth, warning
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect, Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.executor.reprobes import is_unverified
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import (
    FencingEnded,
    MemberPart,
    MessageHandler,
    NewsHandler,
    StatusStored,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import OperationFinished
from pcsx.daemon.state.node_states import failed
from pcsx.daemon.state.records import ActionOrder
from pcsx.daemon.state.replicas import steady_role
from pcsx.services.ocf.instance import OtherPrimaries
from pcsx.status.agent_health import FIELDS_PREFIX, PREFIX, fields_in
from pcsx.values import Now

INTERVAL_MS: Final = 3000
TIMEOUT_MS: Final = 10_000
TRUST_MS: Final = 20_000
"""For how long an instance counts as serving while the later observations are inconclusive."""
_UNKNOWN: Final = AgentHealth("its state is not known yet", replica={})


@dataclass(slots=True)
class _Watch:
    """The observations of one instance."""

    due_ms: int = 0
    is_running: bool = False
    """Whether its adapter is running."""
    is_outdated: bool = False
    """Whether the instance has changed since then, so that the result must be discarded."""
    trusted_until_ms: int = 0
    failed_exits: list[tuple[ChildExited, ActionOrder]] = field(default_factory=list)
    """The failed monitors that the executor learns of only after the next observation."""
    monitor_fault: str = ""
    primaries: set[int] = field(default_factory=set)
    """The other nodes whose instance may have been promoted since this one was seen to serve."""
    demoted: set[int] = field(default_factory=set)
    """The other nodes whose instance was not promoted when they were last looked at."""


class ServiceObservers(MemberPart):
    """Observes each active instance. *job_ids* returns ids for the adapters' processes."""

    def __init__(
        self,
        cluster_state: ClusterState,
        local: LocalNode,
        own_report: OwnReport,
        member_port: MemberPort,
        job_ids: Callable[[EventHandler], Iterator[int]],
    ) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._own_report = own_report
        self._member_port = member_port
        self._job_ids = job_ids
        self._watches: dict[str, _Watch] = {}

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next observation is due."""
        if not self._watches:
            return None
        return min((w.due_ms for w in self._watches.values() if not w.is_running), default=None)

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of all nodes' operations."""
        return {OperationFinished: self._on_operation}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a lost or fenced node, after which a failover needs fresh data."""
        return dict.fromkeys((StatusStored, FencingEnded), self._observe_all)

    def _observe_all(self, _news: object, _now: Now) -> list[Effect]:
        # The report of a probe may have been lost with the last view.
        for id, order in self._local.executor.active.items():
            if order.agent in ADAPTERS:
                self._watches.setdefault(id, _Watch()).due_ms = 0
        return []

    def _on_operation(self, sender: int, finished: OperationFinished, now: Now) -> list[Effect]:
        record = finished.record
        id = finished.record.resource
        if record.agent not in ADAPTERS or (record.interval_ms and not failed(record)):
            return []
        if sender != self._cluster_state.me:
            if watch := self._watches.get(id):
                watch.due_ms = 0
                watch.primaries |= self._track_primaries(id)
            return []
        watch = self._watches.setdefault(id, _Watch())
        watch.due_ms = 0
        watch.is_outdated = True
        watch.trusted_until_ms = 0
        watch.monitor_fault = ""
        return self._publish(id, _UNKNOWN, now)

    def review_exit(self, exited: ChildExited, now: Now) -> list[Effect]:
        """Pass the exit of an agent to the executor, unless the service may disprove a failure."""
        order = self._local.executor.order_of(exited.child)
        watch = self._watches.get(order.resource) if order else None
        if order and watch and order.interval_ms and order.task == "monitor":
            outcome = outcome_of(order.agent[0], order.task, exited.exit)
            code = plain(outcome.rc)
            expected = order.target_rc or OK
            # A second primary is never excused. A signal is usually the executor's own.
            is_final = code in (RUNNING_PROMOTED, FAILED_PROMOTED) and expected == OK
            is_final = is_final or outcome.status is OperationStatus.ERROR
            if code == expected or is_final:
                watch.monitor_fault = ""
            elif now.ms < watch.trusted_until_ms:
                watch.failed_exits.append((exited, order))
                watch.due_ms = 0
                watch.is_outdated = True
                return []
        return self._member_port.run(exited, now)

    def tick(self, now: Now) -> list[Effect]:
        """Start the observations that are due, and forget the instances that have stopped."""
        effects: list[Effect] = []
        for id, watch in [*self._watches.items()]:
            if watch.is_running or watch.due_ms > now.ms:
                continue

            watch.due_ms = now.ms + INTERVAL_MS
            watch.is_outdated = False
            if invocation := self._build_invocation(id, watch):
                watch.is_running = True
                on_exit = partial(self._on_observed, id, self._track_primaries(id))
                effects.append(Spawn(next(self._job_ids(on_exit)), invocation))
                continue

            is_active = self._local.history.may_run(id)
            watch.trusted_until_ms = 0
            # An agent that has taken the service over reports for itself.
            last = self._local.history.newest(id)
            is_handed_over = last is not None and last.agent not in ADAPTERS
            if is_handed_over or not is_active:
                del self._watches[id]
            if not is_handed_over:
                effects += self._publish(id, _UNKNOWN if is_active else AgentHealth(), now)
            effects += self._release_exits(watch, now)
        return effects

    def _build_invocation(self, id: str, watch: _Watch) -> Invocation | None:
        """Return the call of the adapter; None unless the instance is running in a known role."""
        executor = self._local.executor
        role = steady_role(self._local.history, id)
        order = executor.active.get(id)
        if role is None or order is None or order.agent not in ADAPTERS:
            return None
        call = Call(order.agent, "monitor", id, order.params, order.meta, timeout_ms=TIMEOUT_MS)
        invocation = invocation_of(call, executor.host)
        if not isinstance(invocation, Invocation):
            return None
        arguments = (ADAPTERS[order.agent], role, self._peer_state(id, watch))
        return replace(invocation, argv=executor.host.bundled("adapters/__main__.py") + arguments)

    def _track_primaries(self, id: str) -> set[int]:
        """Note where else *id* is demoted, and return the nodes on which it may be promoted."""
        state = self._cluster_state
        others = (node for node in state.node_table.nodes if node != state.me)
        active = [node for node in others if state.node_table.nodes[node].history.may_run(id)]
        self._watches[id].demoted = {node for node in active if self._is_demoted(id, node)}
        return {*active} - self._watches[id].demoted

    def _is_demoted(self, id: str, node: int) -> bool:
        """Return whether it is certain that *id* is not promoted on *node*."""
        state = self._cluster_state
        if state.is_clean_down(node):
            return True
        status = state.node_table.nodes.get(node)
        # A deleted history proves nothing, and a lost node may have been promoted since.
        if status is None or not status.is_shown or (newest := status.history.newest(id)) is None:
            return False
        # A stop replaces the record of the demotion before it, but promotes nothing.
        if newest.task == "stop" and node in self._watches[id].demoted:
            return True
        is_inactive = newest.task == "start" or not status.history.may_run(id)
        return is_inactive or steady_role(status.history, id) == "Unpromoted"

    def _peer_state(self, id: str, watch: _Watch) -> OtherPrimaries:
        state = self._cluster_state
        if not state.fencing or is_unverified(self._local.attributes, str(state.name), id):
            return OtherPrimaries.UNMANAGED
        watch.primaries |= self._track_primaries(id)
        # Two other primaries could have accepted writes together, without this instance.
        is_gone = len(watch.primaries) == 1 and self._is_demoted(id, min(watch.primaries))
        return OtherPrimaries.GONE if is_gone and state.quorum.quorate else OtherPrimaries.WATCHED

    def _on_observed(
        self, id: str, primaries: set[int], exited: ChildExited, now: Now
    ) -> list[Effect]:
        """Publish the result of an adapter. The nodes *primaries* were promoted when it began."""
        watch = self._watches[id]
        watch.is_running = False
        if watch.is_outdated:
            return []
        health = parse_report(exited.exit)
        serves = (health.replica or {}).get("serves")
        if serves is not None:
            watch.trusted_until_ms = now.ms + TRUST_MS if serves else 0
        if serves:
            watch.primaries = primaries | self._track_primaries(id)
        effects = self._release_exits(watch, now)
        if (fault := watch.monitor_fault) and now.ms < watch.trusted_until_ms:
            text = f"its monitor is failing, but it still serves and is left running ({fault})"
            health = health.plus(warning(text))
        return effects if watch.is_outdated else effects + self._publish(id, health, now)

    def _release_exits(self, watch: _Watch, now: Now) -> list[Effect]:
        """Pass the failed monitors to the executor; as successful, if the instance serves."""
        held = watch.failed_exits
        watch.failed_exits = []
        effects: list[Effect] = []
        for exited, order in held:
            if now.ms < watch.trusted_until_ms:
                outcome = outcome_of(order.agent[0], order.task, exited.exit)
                watch.monitor_fault = outcome.reason or f"result: {RC_TEXT.get(outcome.rc)}"
                excused = replace(exited.exit, code=order.target_rc or OK, timed_out=False)
                effects += self._member_port.run(replace(exited, exit=excused), now)
            else:
                effects += self._member_port.run(exited, now)
        return effects

    def _publish(self, id: str, health: AgentHealth, now: Now) -> list[Effect]:
        line, fields = health.attribute_values()
        return self._own_report.send({PREFIX + id: line, FIELDS_PREFIX + id: fields}, now)


def parse_report(exit: Exit) -> AgentHealth:
    """Return the health that an adapter has printed, or a warning with an unknown state."""
    line, _, fields = exit.stdout.decode(errors="replace").partition("\n")
    if exit.code == 0 and (parsed := fields_in({PREFIX: line, FIELDS_PREFIX: fields})):
        return AgentHealth.from_line(line, parsed[""]).with_replica({})
    why = "no response" if exit.timed_out else last_words(exit) or "the adapter did not run"
    return warning(f"its state is unknown ({why})").with_replica({})
