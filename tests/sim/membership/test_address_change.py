"""A node gets another address while the cluster runs: it stays in the view."""

import pytest

from pcsx.protocol import LinkChange, NodeStop
from tests.sim.cluster import Cluster


def views(cluster: Cluster) -> dict[int, object]:
    members = [machine for machine in cluster.members() if machine.node.member is not None]
    return {machine.id: machine.node.member.cluster_state.view for machine in members}


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize("moved", ["leader", "follower"])
@pytest.mark.parametrize("alone", [False, True], ids=["all", "one-away"])
def test_node_whose_only_address_changes_is_not_lost(count: int, moved: str, alone: bool):
    cluster = Cluster(1, count + alone)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    leader = next(m.id for m in cluster.members() if m.node.member.cluster_state.leading)
    *others, last = sorted(set(cluster.machines) - {leader})
    if alone:
        stop = cluster.ask(last, NodeStop())
        cluster.until(lambda: stop.done, 30_000)
        cluster.run(2000)
    id = leader if moved == "leader" else (others or [last])[0]
    before = views(cluster)
    call = cluster.ask(leader, LinkChange("update", 0, ((f"n{id}", "10.77.0.9"),)))
    cluster.run(15_000)
    assert call.ok == {"links": "update"}
    assert views(cluster) == before
