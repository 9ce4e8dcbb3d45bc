"""After a loss members leave out the records that all have, and only those."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pcsx.daemon.state.node_states import NodeHistory
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults
from tests.sim.trouble import set_standby


def cluster(seed: int = 1) -> Cluster:
    made = Cluster(seed, 5, profile="fast", resources=RESOURCES)
    made.boot()
    made.until(made.at_rest, 20_000)
    return made


def history(made: Cluster, at: int, of: int) -> NodeHistory:
    return made.machines[at].node.member.cluster_state.node_table.nodes[of].history


def lose(made: Cluster, id: int) -> None:
    made.switch.lies.add(id)  # it stays off
    made.power_off(id)
    state = made.members()[0].node.member.cluster_state
    made.until(lambda: id not in state.members and state.all_heard, 10_000, 1)


def test_records_are_not_sent_again_after_a_loss():
    made = cluster()
    before = history(made, 1, 2)
    lose(made, 5)
    assert history(made, 1, 2) is before


@pytest.mark.parametrize("seed", range(8))
def test_all_have_each_members_records_after_losses_in_the_middle_of_work(seed: int):
    made = cluster(seed)
    made.faults = Faults(loss=0.1, agent_ms=(5, 700))
    made.commit(1, lambda tree: set_standby(tree, made.active("db")[0], "on"))
    made.power_off(4)
    made.run(80 * seed)
    made.power_off(5)
    made.run(1000)
    made.faults = Faults()
    made.until(made.at_rest, 60_000)
    made.run(1000)
    for owner in made.members():
        own = {(each.key, each.call, each.rc) for each in owner.node.member.local.history.records()}
        for other in made.members():
            records = history(made, other.id, owner.id).records()
            assert {(each.key, each.call, each.rc) for each in records} == own


def test_records_of_an_earlier_boot_of_a_lost_node_reach_members_that_lack_them():
    made = cluster()
    lost = made.machines[1].node.member.cluster_state.node_table.nodes[5]
    made.faults = Faults(fence_ms=(5000, 5000))
    lost.earlier = (replace(lost.history.records()[0], resource="old", rc=0),)
    lose(made, 5)
    made.run(20)
    assert "old" in history(made, 2, 5).resources
