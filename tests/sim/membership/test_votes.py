"""A change of votes is refused if the online nodes would lose quorum."""

import pytest

from pcsx.protocol import NodeRemove, QuorumInfo, QuorumUpdate
from tests.sim.membership.quorum_support import asked, start_cluster


@pytest.mark.parametrize("pairs", [(("votes.n2", "0"),), (("votes.n3", "5"),)])
def test_votes_that_would_take_quorum_from_the_nodes_here_are_refused(
    pairs: tuple[tuple[str, str], ...],
):
    cluster = start_cluster()
    cluster.faults.fence_fails = 1.0
    cluster.power_off(3)
    cluster.run(8000)
    error = asked(cluster, 1, QuorumUpdate(pairs))["error"]
    assert error["facts"]["findings"][0]["code"] == "quorum-lost"
    cluster.run(8000)
    assert asked(cluster, 1, QuorumInfo())["ok"]["quorate"]


def test_effect_of_a_stop_and_of_a_removal_is_reported():
    cluster = start_cluster(4)
    cluster.faults.fence_fails = 1.0
    cluster.power_off(4)
    cluster.run(12_000)
    for how, quorate in (("lost", False), ("stopped", False), ("removed", True)):
        assert asked(cluster, 1, QuorumInfo(("n3",), how))["ok"]["foreseen"]["quorate"] is quorate
    pair = start_cluster(2)
    assert asked(pair, 1, QuorumInfo(("n2",), "stopped"))["ok"]["foreseen"]["quorate"]


def test_a_node_in_the_ring_is_not_removed_before_it_has_left():
    cluster = start_cluster()
    assert "n2 is online" in asked(cluster, 1, NodeRemove("n2", True))["error"]["message"]


def test_one_of_a_pair_that_lost_all_power_says_that_newer_changes_may_be_elsewhere():
    cluster = start_cluster(2)
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.boot(1)
    cluster.run(15_000)
    shown = asked(cluster, 1, QuorumInfo())["ok"]
    assert "newer changes may exist" in shown["reason"]
    assert "do not restore a backup. Start n2" in shown["newer_elsewhere"]
    assert "pcsx cluster force-new --accept-loss n2 --yes" in shown["newer_elsewhere"]
    cluster.boot(2)
    cluster.until(lambda: asked(cluster, 1, QuorumInfo())["ok"]["quorate"], 60_000)
    assert asked(cluster, 1, QuorumInfo())["ok"]["newer_elsewhere"] == ""
