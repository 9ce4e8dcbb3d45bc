"""A cleanup does not make the cluster forget a deleted resource that could not be stopped."""

import pytest

from pcsx.protocol import Cleanup
from tests.sim.cluster import Cluster

WEB = '<primitive id="web" class="ocf" provider="pcsx" type="dummy"/>'


@pytest.mark.parametrize(("refresh", "is_stopped"), [(False, True), (True, False)])
def test_cleanup_retries_the_stop_and_only_a_refresh_gives_up(refresh, is_stopped):
    cluster = Cluster(1, 3, resources=WEB, properties=(("stonith-enabled", "false"),))
    cluster.boot()
    cluster.until(lambda: bool(cluster.active("web")) and cluster.at_rest(), 40_000)
    (home,) = cluster.active("web")

    cluster.scripted_agents.failing.add((int(home[1]), "web", "stop"))
    cluster.commit(1, lambda tree: tree.find("configuration/resources").clear())
    cluster.run(5000)
    assert cluster.active("web") == [home]

    cluster.scripted_agents.failing.clear()
    cluster.ask(1, Cleanup(refresh=refresh))
    cluster.run(5000)
    assert (not cluster.active("web")) == is_stopped
