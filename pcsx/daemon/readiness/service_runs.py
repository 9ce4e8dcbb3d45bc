"""Records which services have actually run on this node, so that readiness can show "tested".

There are three kinds of evidence: a resource has started here, its health check passes, and
another node has connected to it. `readiness/trials.py` judges them.
"""

from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit.procedures import RUNNING, turns
from pcsx.cib.resources.health_checks import FAILS, HOLDS, RESULT_PREFIX, configured
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.state.node_states import PENDING, failed
from pcsx.daemon.state.readiness_reports import REPORT_PREFIX
from pcsx.daemon.state.records import OpRecord
from pcsx.readiness.round_model import Activity, ServiceRun
from pcsx.readiness.start_checks import Pairs

REACHED: Final = f"{REPORT_PREFIX}reached"
"""The node attribute in which a member reports that it has connected to a service.

Its value is three words: the virtual IP's id, the id of the node that holds it, and the time.
"""
_FAILING: Final = 0


class ServiceRuns:
    """The runs since this daemon started. A reboot or an upgrade invalidates older evidence."""

    def __init__(self, local: LocalNode) -> None:
        self._local = local
        self._runs: dict[str, ServiceRun] = {}
        """The last successful start of each resource, unless it has failed since."""
        self._passed_s: dict[str, int] = {}
        """When each health check began to pass (Unix time), by its result attribute.

        The time is `_FAILING` while the check fails.
        """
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
        """Store an operation of this node.

        Return the id of its resource if that must be checked again, and otherwise None.
        """
        if record.agent[0] == "stonith" or record.status == PENDING:
            return None

        id = _configured_id(record.resource)
        is_recurring = record.interval_ms != 0
        if failed(record):
            had_run = self._runs.pop(id, None) is not None
            # A monitor that keeps failing is news only the first time.
            needs_check = had_run or not is_recurring
        else:
            self._record_success(id, record, wall_s)
            needs_check = not is_recurring and record.task != "notify"

        return id if needs_check else None

    def _record_success(self, id: str, record: OpRecord, wall_s: int) -> None:
        if record.task in ("start", "migrate_from"):
            order = self._local.executor.active.get(record.resource)
            params = order.params if order else ()
            self._runs[id] = ServiceRun(call=record.call, params=params, started_s=wall_s)
        elif record.task == "promote" and id in self._runs:
            self._runs[id] = self._runs[id]._replace(promoted_s=wall_s)

    def forget_if_updating(self, cib: Cib, node: str) -> None:
        """Forget all runs if a rolling update is running its command on this *node*.

        The command may replace code that no check reads, so the earlier runs would prove nothing.
        """
        if not self._runs:
            return
        if any(turn.node == node and turn.phase == RUNNING for turn in turns(cib)):
            self._runs.clear()

    def forget_deleted(self, cib: Cib, deleted: set[str]) -> None:
        """Forget the *deleted* resources, and the health checks that *cib* no longer has."""
        for id in deleted.intersection(self._runs):
            del self._runs[id]
        for id in deleted.intersection(self._reached_s):
            del self._reached_s[id]

        if self._passed_s:
            configured_checks = {check.attribute for check in configured(cib)}
            for name in self._passed_s.keys() - configured_checks:
                del self._passed_s[name]

    def record_health(self, attributes: Pairs, wall_s: int) -> bool:
        """Store the health check results in *attributes*; return whether there were any."""
        has_result = False
        for name, result in attributes:
            if name.startswith(RESULT_PREFIX) and result in (HOLDS, FAILS):
                self._passed_s[name] = wall_s if result == HOLDS else _FAILING
                has_result = True
        return has_result

    def record_reach(self, attributes: Pairs, me: int, wall_s: int) -> bool:
        """Store a connection to the node *me* that another node reports in *attributes*.

        Return whether there was one.
        """
        report = dict(attributes).get(REACHED)
        if report is None:
            return False

        match report.split():
            case [virtual_ip, holder, _time] if holder == str(me):
                self._reached_s[virtual_ip] = wall_s
                return True
        return False


def _configured_id(instance: str) -> str:
    """Return the id of a resource without the number of a clone's instance."""
    return instance.partition(":")[0]
