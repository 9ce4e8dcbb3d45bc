"""Recognise a start after which the service has not worked, so that its outage has not ended.

As for a command (`shell/procedures/health.py`), it must stay up and pass its health checks.
"""

from pcsx.cib.resources.health_checks import PASSED_PREFIX, configured
from pcsx.common.health import STABLE_S
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.event_history import HistoryEvent


def has_worked(state: ClusterState, start: HistoryEvent, at_ms: int) -> bool:
    """Return whether the resource that *start* has started has worked by *at_ms*, which is now."""
    node = state.node_table.nodes.get(state.id_of(start.node))
    age_ms = at_ms - start.at_ms
    for entry in configured(state.ledger.replica.cib, start.resource.partition(":")[0]):
        check = entry.check
        # Later on, a missing result means that the check is new, or the checker has restarted.
        is_due = age_ms < check.start_ms + check.misses * (check.interval_ms + check.timeout_ms)
        applies = is_due and check.can_restart and not check.option("role")
        if applies and node and PASSED_PREFIX + entry.key not in node.attributes:
            return False
    return age_ms >= STABLE_S * 1000
