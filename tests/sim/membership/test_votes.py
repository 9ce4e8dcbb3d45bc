"""No change of votes is taken by which the nodes that are here would lose quorum."""

from __future__ import annotations

import pytest

from pcsx.protocol import NodeRemove, QuorumInfo, QuorumUpdate
from tests.sim.membership.quorum_support import asked, cluster


@pytest.mark.parametrize("pairs", [(("votes.n2", "0"),), (("votes.n3", "5"),)])
def test_votes_that_would_take_quorum_from_the_nodes_here_are_refused(
    pairs: tuple[tuple[str, str], ...],
):
    made = cluster()
    made.faults.fence_fails = 1.0
    made.power_off(3)
    made.run(8000)
    error = asked(made, 1, QuorumUpdate(pairs))["error"]
    assert error["facts"]["findings"][0]["code"] == "quorum-lost"
    made.run(8000)
    assert asked(made, 1, QuorumInfo())["ok"]["quorate"]


def test_what_a_stop_and_a_removal_would_mean_is_told():
    made = cluster(4)
    made.faults.fence_fails = 1.0
    made.power_off(4)
    made.run(12_000)
    for how, quorate in (("lost", False), ("stopped", False), ("removed", True)):
        assert asked(made, 1, QuorumInfo(("n3",), how))["ok"]["foreseen"]["quorate"] is quorate
    pair = cluster(2)
    assert asked(pair, 1, QuorumInfo(("n2",), "stopped"))["ok"]["foreseen"]["quorate"]


def test_a_node_in_the_ring_is_not_removed_before_it_has_left():
    made = cluster()
    assert "n2 is online" in asked(made, 1, NodeRemove("n2", True))["error"]["message"]


def test_one_of_a_pair_that_lost_all_power_says_that_newer_changes_may_be_elsewhere():
    made = cluster(2)
    for id in made.machines:
        made.power_off(id)
    made.boot(1)
    made.run(15_000)
    shown = asked(made, 1, QuorumInfo())["ok"]
    assert "newer changes may exist" in shown["reason"]
    assert "do not restore a backup. Start n2" in shown["newer_elsewhere"]
    assert "pcsx cluster force-new --accept-loss n2 --yes" in shown["newer_elsewhere"]
    made.boot(2)
    made.until(lambda: asked(made, 1, QuorumInfo())["ok"]["quorate"], 60_000)
    assert asked(made, 1, QuorumInfo())["ok"]["newer_elsewhere"] == ""
