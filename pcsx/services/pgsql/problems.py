"""Improve the status of `ocf:heartbeat:pgsql` resources.

That agent records the state of replication only in a node attribute, and one of its error messages
gives unsafe advice.
"""

from collections.abc import Iterable
from typing import Final

from pcsx.common.status_model import StatusPrimitive
from pcsx.pe.model import WorkingSet
from pcsx.services.problem_hooks import ServiceProblems

_AGENT: Final = "ocf:heartbeat:pgsql"
_STATES: Final = {
    "STREAMING|SYNC": "replica, synchronous",
    "STREAMING|ASYNC": "asynchronous replica, not eligible for promotion",
}
_NOT_REPLICATING: Final = (
    "is not replicating, so its data might differ from the primary's. If this persists, check the "
    "server log and rebuild the replica with pg_basebackup"
)


def add_replica_health(primitives: Iterable[StatusPrimitive], work: WorkingSet) -> None:
    """Add `health` to each replica in the status, if its clone has a primary."""
    instances = [
        instance for instance in primitives if instance["agent"] == _AGENT and instance["nodes"]
    ]
    with_primary = {
        instance["id"].partition(":")[0] for instance in instances if instance["role"] == "Promoted"
    }
    for instance in instances:
        id = instance["id"].partition(":")[0]
        node = work.nodes_by_name.get(instance["nodes"][0].lower())
        if node is None or id not in with_primary or instance["role"] != "Unpromoted":
            continue
        state = node.attrs.get(f"{id}-data-status", "")
        # A replica that has diverged alternates between these two states.
        if state.startswith(("DISCONNECT", "STARTUP")):
            instance.update({"health": _NOT_REPLICATING, "health_severity": "warning"})
        elif state in _STATES:
            instance["health"] = _STATES[state]


def with_safe_advice(reason: str) -> str:
    """Return the exit *reason* with the agent's advice to remove its lock file replaced.

    Removing only the lock file would keep diverged data.
    """
    if "PGSQL.lock file to force start" not in reason:
        return reason
    return "a former primary might have diverged, so rebuild it before you remove PGSQL.lock"


PROBLEMS: Final = ServiceProblems(add_health=add_replica_health, rewrite_reason=with_safe_advice)
