"""Tests whether the file systems on this node's mirrors still accept writes.

The stock agent's monitor only looks for the mount, which stays when a file system shuts down or
becomes read-only. Such a resource is reported as failed, so that it is mounted again. Other faults,
such as a full file system, would follow it to another node, and only appear in its health.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from pcsx.agents.invoke import Call, invocation_of
from pcsx.agents.types import Invocation
from pcsx.catalog.tables import STOCK_MIRRORS, WRITE_PROBES
from pcsx.cib.resources.storage_users import users_of
from pcsx.cib.state.status import WAITS_FOR_STORAGE
from pcsx.common.health import AgentHealth, Condition
from pcsx.daemon.effects import Effect, Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import MemberPart, MessageHandler
from pcsx.daemon.readiness.service_observers import parse_report
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import OperationFinished
from pcsx.daemon.state.replicas import steady_role
from pcsx.status.agent_health import FIELDS_PREFIX, PREFIX
from pcsx.values import Now

INTERVAL_MS: Final = 10_000
TIMEOUT_MS: Final = 60_000
"""The time limit of the process. It waits half as long for the write."""


class WriteProbes(MemberPart):
    """Probes each monitored mount. *job_ids* returns ids for the probes' processes."""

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

        self._due_ms: int | None = None
        self._probing: set[str] = set()
        self._reported: set[str] = set()
        """The mounts for which a fault is published."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next probes are due; None while this node mounts nothing."""
        return self._due_ms

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of this node's operations."""
        return {OperationFinished: self._on_operation}

    def _on_operation(self, sender: int, finished: OperationFinished, now: Now) -> list[Effect]:
        is_mount = sender == self._cluster_state.me and finished.record.agent in WRITE_PROBES
        if is_mount and self._due_ms is None:
            self._due_ms = now.ms + INTERVAL_MS
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Start a probe of each mount that has none running."""
        active = self._local.executor.active
        has_mounts = any(order.agent in WRITE_PROBES for order in active.values())
        self._due_ms = now.ms + INTERVAL_MS if has_mounts else None

        effects: list[Effect] = []
        mounts = self._select_mounts()
        for id in sorted(self._reported - mounts):
            effects += self._publish(id, AgentHealth(), now)

        for id in sorted(mounts - self._probing):
            if invocation := self._build_invocation(id):
                self._probing.add(id)
                on_exit = partial(self._on_probed, id, self._last_call(id))
                effects.append(Spawn(next(self._job_ids(on_exit)), invocation))
        return effects

    def _select_mounts(self) -> set[str]:
        """Return the mounts that are on a mirror, and should accept writes now."""
        executor = self._local.executor
        active = executor.active
        mirrors = [id for id, order in active.items() if order.agent in STOCK_MIRRORS]
        if not mirrors:
            return set()

        users = users_of(self._cluster_state.ledger.replica.cib, mirrors)
        waiting = self._local.attributes.get(WAITS_FOR_STORAGE, "").split()
        return {
            id
            for id, order in active.items()
            if order.agent in WRITE_PROBES and id in users and id not in waiting
            # In maintenance there are no monitors, and an administrator may be repairing it.
            if executor.recurring_keys(id) and steady_role(self._local.history, id)
        }

    def _last_call(self, id: str) -> int:
        last = self._local.history.last_action(id)
        return last.call if last else 0

    def _build_invocation(self, id: str) -> Invocation | None:
        executor = self._local.executor
        order = executor.active[id]
        call = Call(order.agent, "monitor", id, order.params, order.meta, timeout_ms=TIMEOUT_MS)
        invocation = invocation_of(call, executor.host)
        if not isinstance(invocation, Invocation):
            return None
        arguments = (WRITE_PROBES[order.agent], "Started")
        return replace(invocation, argv=executor.host.bundled("adapters/__main__.py") + arguments)

    def _on_probed(self, id: str, last_call: int, exited: ChildExited, now: Now) -> list[Effect]:
        self._probing.remove(id)
        # A result from before a restart says nothing about the file system that is mounted now.
        if id not in self._select_mounts() or self._last_call(id) != last_call:
            return []

        health = parse_report(exited.exit)._replace(replica=None)
        if Condition.NEEDS_REMOUNT in health.conditions:
            failure = self._local.fail(id, now, health.text)
            return self._member_port.apply_local_effects(failure, now)
        return self._publish(id, health if health.severity else AgentHealth(), now)

    def _publish(self, id: str, health: AgentHealth, now: Now) -> list[Effect]:
        if health.text:
            self._reported.add(id)
        else:
            self._reported.discard(id)
        line, fields = health.attribute_values()
        return self._own_report.send({PREFIX + id: line, FIELDS_PREFIX + id: fields}, now)
