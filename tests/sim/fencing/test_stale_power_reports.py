"""A fence device that reports the power of some seconds ago does not cause a takeover."""

import pytest

from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster


@pytest.mark.parametrize("cut_after_ms", [3000, 5000, 7000, 9000])
def test_a_node_that_has_just_booted_is_not_taken_for_off(cut_after_ms: int) -> None:
    cluster = Cluster(cut_after_ms, 2, resources=RESOURCES)
    cluster.judge.exclusive = {"vip", "web", "db"}
    cluster.power_poll_ms = 300
    cluster.switch.report({"": "late"})
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.run(10_000)
    cluster.power_off(2)
    cluster.run(3000)
    cluster.power_on(2)
    cluster.run(cut_after_ms)
    cluster.partition((1,), (2,))
    cluster.run(20_000)
    cluster.partition()
    cluster.until(cluster.at_rest, 60_000)
