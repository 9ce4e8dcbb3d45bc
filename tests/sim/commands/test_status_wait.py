"""`pcsx status wait` succeeds only with quorum."""

import pytest

from tests.sim.resources.left_running_support import start_cluster


@pytest.mark.sample(2)
@pytest.mark.parametrize("alone_ms", [0, 20_000])
def test_wait_without_quorum_fails_and_says_so(typed, alone_ms):
    cluster = start_cluster()
    cluster.power_off(2)
    cluster.power_off(3)
    cluster.until(lambda: not cluster.machines[1].node.member.cluster_state.quorum.quorate, 20_000)
    cluster.run(alone_ms)
    ran = typed(cluster, 1, "status wait 3")
    assert ran.status == 7
    assert "no quorum" in ran.err and "busy" not in ran.err


def test_wait_succeeds_once_quorum_returns_and_services_run(typed):
    cluster = start_cluster()
    for id in (1, 2, 3):
        cluster.power_off(id)
    cluster.power_on(1)
    cluster.run(10_000)
    cluster.at(3000, lambda: [cluster.power_on(id) for id in (2, 3)])
    assert typed(cluster, 1, "status wait 60").status == 0
    assert len(cluster.active("db")) == 1
