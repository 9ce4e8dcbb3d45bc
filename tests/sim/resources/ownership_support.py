"""Helpers that `test_ownership.py` shares with other tests."""

from dataclasses import replace

from pcsx.daemon.state.node_states import NodeHistory
from tests.sim.cluster import Cluster
from tests.sim.reporting.recovery_status_support import state


def holders(cluster: Cluster, resource: str, *, promoted: bool = False) -> list[str]:
    """Return the nodes that have a committed claim to *resource*."""
    known = cluster.members()[0].node.member.cluster_state
    claims = known.ledger.claims.claims_to((resource, promoted))
    return sorted(known.name_of(claim.node) for claim in claims)


def holds(cluster: Cluster) -> list[tuple[list[str], str]]:
    """Return the resources and the advice of each hold in the status, on which all nodes agree."""
    first, *others = (
        [
            (p["resources"], p["next"])
            for p in state(cluster, m.id)["problems"]
            if p["code"] == "held"
        ]
        for m in cluster.members()
    )
    assert all(other == first for other in others)
    return first


def forget(monkeypatch, resource: str, node: str, rc: int = 7) -> None:
    """Show the scheduler only a probe with *rc* in place of the history of *resource* on *node*."""
    xml = NodeHistory.xml

    def forgetful(history, name, cluster):
        if name != node or (last := history.last_action(resource)) is None:
            return xml(history, name, cluster)
        probe = replace(last, task="monitor", key=f"{resource}_monitor_0", rc=rc, status=0)
        others = (record for record in history.records() if record.resource != resource)
        return xml(NodeHistory((*others, replace(probe, target_rc=rc))), name, cluster)

    monkeypatch.setattr(NodeHistory, "xml", forgetful)
