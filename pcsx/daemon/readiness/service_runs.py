"""Records which services have actually run on this node, so that readiness can show "tested"."""

from __future__ import annotations

from typing import Final

from pcsx.cib import Cib
from pcsx.cib.edit.procedures import RUNNING, turns
from pcsx.cib.resources.health_checks import FAILS, HOLDS, RESULT_PREFIX, configured
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.state.node_states import PENDING, failed
from pcsx.daemon.state.readiness_reports import REPORT_PREFIX
from pcsx.daemon.state.records import OpRecord
from pcsx.readiness.start_checks import Activity, Pairs, ServiceRun

REACHED: Final = f"{REPORT_PREFIX}reached"
"""A member's last connection to a service: the virtual IP's id, its node's id, and the time."""


class ServiceRuns:
    """The runs since this daemon started. A reboot or an upgrade invalidates older evidence."""

    def __init__(self, local: LocalNode) -> None:
        self._local = local
        self._runs: dict[str, ServiceRun] = {}
        """The last successful start of each resource, unless it has failed since."""
        self._passed_s: dict[str, int] = {}
        """When each health check began to pass, by its result attribute; 0 while it fails."""
        self._reached_s: dict[str, int] = {}
        """When another node last reached each virtual IP here."""

    def activity(self) -> Activity:
        """Return a copy of the present state, for a round of checks."""
        history = self._local.history
        active = (*history.active, *self._local.executor.active)
        running = filter(history.is_running, history.resources)
        return Activity(
            active=frozenset(map(_configured_id, active)),
            probed=frozenset(map(_configured_id, history.resources)),
            runs=dict(self._runs),
            passed_s=dict(self._passed_s),
            running=frozenset(map(_configured_id, running)),
            reached_s=dict(self._reached_s),
        )

    def record_operation(self, record: OpRecord, wall_s: int) -> str | None:
        """Store an operation of this node; return its resource if that must be checked again."""
        if record.agent[0] == "stonith" or record.status == PENDING:
            return None
        id = _configured_id(record.resource)
        is_recurring = record.interval_ms != 0

        if failed(record):
            had_run = self._runs.pop(id, None) is not None
            # A monitor that keeps failing is news only the first time.
            return id if had_run or not is_recurring else None

        if record.task in ("start", "migrate_from"):
            order = self._local.executor.active.get(record.resource)
            self._runs[id] = ServiceRun(record.call, order.params if order else (), wall_s)
        elif record.task == "promote" and id in self._runs:
            self._runs[id] = self._runs[id]._replace(promoted_s=wall_s)
        return None if is_recurring or record.task == "notify" else id

    def forget_if_updating(self, cib: Cib, node: str) -> None:
        """Forget all runs if a rolling update is running its command on this *node*.

        The command may replace code that no check reads, so the earlier runs would prove nothing.
        """
        if self._runs and any((turn.node, turn.phase) == (node, RUNNING) for turn in turns(cib)):
            self._runs.clear()

    def forget_deleted(self, cib: Cib, deleted: set[str]) -> None:
        """Forget the *deleted* resources, and the health checks that *cib* no longer has."""
        for table in (self._runs, self._reached_s):
            for id in deleted.intersection(table):
                del table[id]
        if self._passed_s:
            for name in self._passed_s.keys() - {check.attribute for check in configured(cib)}:
                del self._passed_s[name]

    def record_health(self, attributes: Pairs, wall_s: int) -> bool:
        """Store the health check results in *attributes*; return whether there were any."""
        has_result = False
        for name, result in attributes:
            if name.startswith(RESULT_PREFIX) and result in (HOLDS, FAILS):
                self._passed_s[name] = wall_s if result == HOLDS else 0
                has_result = True
        return has_result

    def record_reach(self, attributes: Pairs, me: int, wall_s: int) -> bool:
        """Return whether another node's *attributes* say that it has reached the node *me*."""
        match dict(attributes).get(REACHED, "").split():
            case [id, node, _] if node == str(me):
                self._reached_s[id] = wall_s
                return True
        return False


def _configured_id(instance: str) -> str:
    """Return the id of a resource without the number of a clone's instance."""
    return instance.partition(":")[0]
