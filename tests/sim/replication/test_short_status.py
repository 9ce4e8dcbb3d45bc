"""After a loss members leave out the records that all have, and only those."""

from dataclasses import replace

import pytest

from pcsx.daemon.state.node_states import NodeHistory
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import set_standby
from tests.sim.faults import Faults


def start_cluster(seed: int = 1) -> Cluster:
    cluster = Cluster(seed, 5, profile="fast", resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    return cluster


def history(cluster: Cluster, at: int, of: int) -> NodeHistory:
    return cluster.machines[at].node.member.cluster_state.node_table.nodes[of].history


def lose(cluster: Cluster, id: int) -> None:
    cluster.switch.lies.add(id)  # it stays off
    cluster.power_off(id)
    state = cluster.members()[0].node.member.cluster_state
    cluster.until(lambda: id not in state.members and state.all_heard, 10_000, 1)


def test_records_are_not_sent_again_after_a_loss():
    cluster = start_cluster()
    before = history(cluster, 1, 2)
    lose(cluster, 5)
    assert history(cluster, 1, 2) is before


@pytest.mark.parametrize("seed", range(8))
def test_all_have_each_members_records_after_losses_in_the_middle_of_work(seed: int):
    cluster = start_cluster(seed)
    cluster.faults = Faults(loss=0.1, agent_ms=(5, 700))
    cluster.commit(1, lambda tree: set_standby(tree, cluster.active("db")[0], "on"))
    cluster.power_off(4)
    cluster.run(80 * seed)
    cluster.power_off(5)
    cluster.run(1000)
    cluster.faults = Faults()
    cluster.until(cluster.at_rest, 60_000)
    cluster.run(1000)
    for owner in cluster.members():
        own = {(each.key, each.call, each.rc) for each in owner.node.member.local.history.records()}
        for other in cluster.members():
            records = history(cluster, other.id, owner.id).records()
            assert {(each.key, each.call, each.rc) for each in records} == own


def test_records_of_an_earlier_boot_of_a_lost_node_reach_members_that_lack_them():
    cluster = start_cluster()
    lost = cluster.machines[1].node.member.cluster_state.node_table.nodes[5]
    cluster.faults = Faults(fence_ms=(5000, 5000))
    lost.earlier = (replace(lost.history.records()[0], resource="old", rc=0),)
    lose(cluster, 5)
    cluster.run(20)
    assert "old" in history(cluster, 2, 5).resources
