"""Converts a fencing case (one request to fence a node, with its result) to JSON for clients."""

from collections.abc import Iterable

from pcsx.common.status_model import FencingCase
from pcsx.daemon.fencing.lease_cases import LeaseCases, is_expired_lease
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import Fencing


def fencing_of(case: Fencing, cluster_state: ClusterState) -> FencingCase:
    """Return a fencing case as JSON."""
    return _to_json(case, cluster_state, LeaseCases(cluster_state))


def history_of(cases: Iterable[Fencing], cluster_state: ClusterState) -> list[FencingCase]:
    """Return *cases* as JSON, without the waits for a lease whose node returned in time."""
    leases = LeaseCases(cluster_state)
    return [
        _to_json(case, cluster_state, leases)
        for case in cases
        if not leases.is_without_effect(case)
    ]


def _to_json(case: Fencing, cluster_state: ClusterState, leases: LeaseCases) -> FencingCase:
    def name_of(id: int, unknown: str) -> str:
        if cluster_state.knows(id):
            return str(cluster_state.name_of(id))
        return (id and cluster_state.former_name(id)) or unknown

    return {
        "case": case.case,
        "target": name_of(case.target, str(case.target)),
        "action": case.action,
        "origin": case.by,
        "verdict": case.verdict or "pending",
        "ok": case.verdict == "done",
        "reason": "its lease has expired" if is_expired_lease(case) else case.reason,
        "device": case.device,
        "delegate": name_of(case.executor, ""),
        "began_s": case.began_s,
        "ended_s": case.ended_s,
        "took_ms": case.took_ms,
        "is_lease_wait": leases.is_lease_wait(case),
    }
