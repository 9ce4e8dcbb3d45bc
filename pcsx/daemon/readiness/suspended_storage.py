"""Lets the resources on this node wait while their storage has suspended its writes.

A mirror holds back writes until it is safe to continue without its peer. A program then fails its
checks and cannot be killed, although nothing is wrong with it. So while a storage resource reports
`Condition.SUSPENDED`, its users are listed in the attribute `WAITS_FOR_STORAGE`, and:

- their health checks pause (`pe/health/checks.py`);
- a monitor that fails is ignored, and a stop that fails is repeated (`executor/executor.py`);
- a DC with quorum postpones their starts and stops (`controller/runs.py`).

Nothing is ever reported as stopped because of this, so no second copy can start. The stops that a
node without quorum has to make do not wait.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.catalog.tables import ADAPTERS
from pcsx.cib.resources.storage_users import bound_to_tickets, users_of
from pcsx.cib.state.status import WAITS_FOR_STORAGE
from pcsx.common.health import Condition
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import CibApplied, MemberPart, MessageHandler, NewsHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import (
    Acknowledged,
    AttributesChanged,
    HistoryDeleted,
    OperationFinished,
)
from pcsx.ring.port import Note, Priority
from pcsx.status.agent_health import FIELDS_PREFIX, stored_fields_in
from pcsx.values import Now

WAIT_MAX_MS: Final = 600_000
"""The longest wait for one suspension. Afterwards, its users fail and are recovered as usual."""


class SuspendedStorage(MemberPart):
    """Follows the reports of this node's storage resources."""

    def __init__(
        self, cluster_state: ClusterState, local: LocalNode, own_report: OwnReport
    ) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._own_report = own_report

        self._reported: set[str] = set()
        """The resources whose last report says that they are suspended, even if it is outdated."""
        self._wait_ends_ms: dict[str, int] = {}
        """When the wait for each suspended resource ends at the latest."""
        self._due_ms: int | None = 0  # the reports may have been inherited from the last daemon

    @property
    def deadline_ms(self) -> int | None:
        """Return 0 (at once) after a change, or else when the next wait reaches its limit."""
        return self._due_ms

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of this node's reports and operations."""
        return {
            AttributesChanged: self._on_attributes,
            OperationFinished: self._on_history,
            HistoryDeleted: self._on_history,
            Acknowledged: self._on_history,  # of a cancelled monitor
        }

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler of a new configuration, in which the storage may have other users."""
        return {CibApplied: lambda news, now: self._on_history(self._cluster_state.me, news, now)}

    def _on_attributes(self, _sender: int, change: AttributesChanged, _now: Now) -> list[Effect]:
        has_report = any(name.startswith(FIELDS_PREFIX) for name, _ in change.attributes)
        if has_report and change.node == self._cluster_state.me:
            self._due_ms = 0
        return []

    def _on_history(self, sender: int, _change: object, _now: Now) -> list[Effect]:
        if self._reported and sender == self._cluster_state.me:
            self._due_ms = 0
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Work out which resources wait now, and publish them."""
        reports = stored_fields_in(self._local.attributes)
        self._reported = {
            id for id, fields in reports.items() if Condition.SUSPENDED in fields["conditions"]
        }
        self._wait_ends_ms = {
            id: self._wait_ends_ms.get(id, now.ms + WAIT_MAX_MS) for id in self._reported
        }

        awaited = {
            id: end_ms
            for id, end_ms in self._wait_ends_ms.items()
            if now.ms < end_ms and self._is_report_current(id)
        }
        self._due_ms = min(awaited.values(), default=None)
        return self._publish({id.partition(":")[0] for id in awaited}, now)

    def _is_report_current(self, id: str) -> bool:
        """Return whether something will report the end of the suspension of *id*.

        Otherwise the very operations that would end it, or recover the storage, would wait for it.
        """
        executor = self._local.executor
        order = executor.active.get(id)
        has_reporter = executor.recurring_keys(id) or (order and order.agent in ADAPTERS)
        return bool(has_reporter) and self._local.history.is_running(id)

    def _publish(self, storage: set[str], now: Now) -> list[Effect]:
        users: set[str] = set()
        if storage:
            cib = self._cluster_state.ledger.replica.cib
            # Another site takes over after a fixed time, whether these have stopped or not.
            users = users_of(cib, storage) - storage - bound_to_tickets(cib)
            storage = storage - bound_to_tickets(cib)
        self._local.executor.storage_waits.update(storage, users, now.ms)

        waiting = " ".join(sorted(storage | users))
        if waiting == self._local.attributes.get(WAITS_FOR_STORAGE, ""):
            return []

        if waiting:
            text = f"writes are suspended; checks and stops wait for: {waiting}"
        else:
            text = "checks and stops no longer wait for suspended writes"
        note = Note("executor", text, Priority.WARNING if waiting else Priority.NOTICE)
        return [note, *self._own_report.send({WAITS_FOR_STORAGE: waiting}, now)]
