"""The peers of a restarted daemon connect to it at different times. That costs them nothing."""

import pytest

from tests.sim.resources.left_running_support import start_cluster


@pytest.mark.parametrize("lag_ms", [400, 2000])
@pytest.mark.parametrize("deaf", [{(2, 3)}, {(3, 2)}, {(2, 3), (3, 2)}], ids=["to", "from", "both"])
def test_a_restarted_node_does_not_displace_a_member_that_it_cannot_reach_yet(deaf, lag_ms):
    cluster = start_cluster()
    cluster.kill(2)
    cluster.run(1100)
    cluster.trace.clear()
    cluster.network.deaf |= deaf
    cluster.boot(2)
    cluster.run(lag_ms)
    cluster.network.heal()
    cluster.run(4000)
    assert "n3" not in {name for _, name, _ in cluster.judge.fencings}
    views = [line for line in cluster.trace if "n1 ring view" in line]
    assert views and all("n3" in line for line in views)
    cluster.until(cluster.at_rest, 30_000)


@pytest.mark.parametrize("deaf", [{(2, 3)}, {(3, 2)}], ids=["to", "from"])
def test_a_short_break_between_two_members_fences_nobody_while_a_third_restarts(deaf):
    cluster = start_cluster(4)
    cluster.network.deaf |= deaf
    cluster.run(1200)
    cluster.kill(4)
    cluster.run(100)
    cluster.boot(4)
    cluster.run(1200)
    cluster.network.heal()
    cluster.run(6000)
    assert cluster.at_rest() and not cluster.judge.fencings
