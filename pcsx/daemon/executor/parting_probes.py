"""Probes with which a leaving node looks for unmanaged services that were started on it by hand.

The DC cannot probe this node when the maintenance ends, and would start such a service a second
time. A service that is found is added to the operation history, and thereby to the record of the
services that this node leaves running.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from pcsx.agents.outcome import OK, RUNNING_PROMOTED, plain
from pcsx.cib.document import Cib
from pcsx.daemon.executor import reprobes
from pcsx.daemon.executor.local_node import LocalEffect, LocalNode
from pcsx.daemon.executor.port import ExecuteOrder
from pcsx.daemon.executor.unprobed import probes_of
from pcsx.daemon.state.records import ActionOrder
from pcsx.pe.probing import reprobe_scopes as scopes
from pcsx.ring.port import Note, Priority
from pcsx.values import Now

LIMIT_MS: Final = 60_000
"""Longest time in ms for all probes. A resource without a result then counts as running."""

REPORT_MS: Final = 500
"""Longest time in ms until a leaving node's last reports reach the others."""


class PartingProbes:
    """Probes the unmanaged resources that are stopped here according to their history."""

    def __init__(self, local: LocalNode) -> None:
        self._local = local
        self._orders: list[ActionOrder] | None = None
        """The probes whose results are not reported yet; None before they have begun."""
        self._until_ms = 0
        self._reported_ms = 0
        """When the other nodes will have received the results."""

    def advance(self, cib: Cib, now: Now) -> list[LocalEffect] | None:
        """Begin or continue the probes and return the effects; None once the node may leave."""
        local = self._local
        executor = self._local.executor
        if self._orders is None:
            self._orders = list(self._probes(cib))
            self._until_ms = now.ms + LIMIT_MS
        if not self._orders:
            return [] if now.ms < self._reported_ms else None

        missing = [order for order in self._orders if order.resource not in local.parting_results]
        effects: list[LocalEffect] = []
        if missing and now.ms < self._until_ms:
            # A membership change drops queued orders, so the missing probes are ordered again.
            if executor.has_probes(scopes.PARTING):
                return []
            for order in missing:
                numbered = replace(order, term=executor.term, action=executor.next_call_id())
                effects += local.step(ExecuteOrder(numbered), now)
            return effects

        for order in self._orders:
            effects += self._report(order, now)
        self._orders = []
        self._reported_ms = now.ms + REPORT_MS if effects else 0
        return effects or None

    def _probes(self, cib: Cib) -> Iterator[ActionOrder]:
        """Yield the probes. Only resources with a history are allowed to be probed on this node."""
        history = self._local.history
        stopped = [id for id in history.resources if not history.may_run(id)]
        for order in probes_of(cib, self._local.unmanaged(cib, stopped)):
            yield replace(order, meta=(*order.meta, (scopes.PURPOSE, scopes.PARTING)))

    def _report(self, order: ActionOrder, now: Now) -> list[LocalEffect]:
        local = self._local
        id = order.resource
        result = local.parting_results.get(id)
        if local.history.may_run(id):
            return []  # the cluster has started or found it meanwhile
        if result is not None and reprobes.is_stopped(local.history, result):
            return []

        # A probe that fails is no evidence that the service is stopped.
        rc = OK
        why = "its probe failed"
        if result is not None and reprobes.is_conclusive(result):
            is_promoted = plain(result.rc) == RUNNING_PROMOTED
            rc = RUNNING_PROMOTED if is_promoted else OK
            why = "it was started manually"

        note = Note(
            "executor",
            f"assuming that {id} is running on this node, because {why}",
            Priority.WARNING,
        )
        return [note, *local.report_running(order, rc, why, now)]
