"""A node that was switched off for a reboot gets its power back, whoever is lost meanwhile."""

import pytest

from pcsx.daemon import events
from tests.sim.cluster import Cluster

POWER = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'


def fenced_by(cluster: Cluster, target: int) -> int:
    """Return the node that has fenced *target*, once the log has that; else 0."""
    for machine in cluster.members():
        assert machine.node is not None and machine.node.member is not None
        for case in machine.node.member.ledger.fencings.values():
            if case.target == target and case.verdict == "done":
                return case.executor
    return 0


@pytest.mark.parametrize("lost", [2, 3, 5])
def test_node_gets_power_although_its_fencer_loses_its_own(lost: int) -> None:
    cluster = Cluster(lost, 5, profile="fast", resources=POWER)
    cluster.switch.report({})
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.pause(lost, 20_000)
    cluster.until(lambda: bool(fenced_by(cluster, lost)), 30_000)
    assert not cluster.machines[lost].powered
    cluster.power_off(fenced_by(cluster, lost))
    cluster.until(lambda: cluster.machines[lost].powered, 30_000)
    cluster.until(lambda: len(cluster.members()) == 5 and cluster.at_rest(), 60_000)


@pytest.mark.parametrize("count", [2, 3])
def test_a_fencer_that_leaves_first_gives_the_power_back(count: int) -> None:
    cluster = Cluster(3, count, profile="fast", resources=POWER)
    cluster.switch.report({})
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.pause(count, 20_000)
    cluster.until(lambda: not cluster.machines[count].powered, 30_000, 5)
    (fencer,) = (m for m in cluster.members() if m.node and m.node.member.fences.fencer.cases)
    cluster._step_node(fencer, events.Terminate())
    cluster.until(lambda: not fencer.is_up, 30_000, 5)
    cluster.until(lambda: cluster.machines[count].powered, 3000)
