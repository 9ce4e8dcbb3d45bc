"""The age of a failure is judged by the DC's clock, whatever the clock of its node shows."""

import pytest

from tests.sim.cluster import Cluster

WEB = """
<primitive id="web" class="ocf" provider="pcsx" type="dummy">
  <meta_attributes id="web-meta"><nvpair id="web-t" name="failure-timeout" value="30s"/>
  </meta_attributes>
  <operations><op id="web-monitor" name="monitor" interval="2s" timeout="20s"/></operations>
</primitive>
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
"""
PREFERS_N3 = '<rsc_location id="wish" rsc="web" node="n3" score="100"/>'


def failures(cluster: Cluster) -> list[str]:
    """Return the attributes by which the DC counts failures of `web`."""
    cluster_state = cluster.machines[1].node.member.cluster_state
    return [name for name in cluster_state.node_table.nodes[3].attributes if "web#" in name]


def start_cluster() -> Cluster:
    cluster = Cluster(2, 3, resources=WEB, constraints=PREFERS_N3)
    cluster.judge.exclusive = {"web"}
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)
    assert cluster.active("web") == ["n3"]
    assert cluster.machines[1].node.member.cluster_state.leader != 3
    return cluster


@pytest.mark.sample(3)
@pytest.mark.parametrize("seconds", [-3600, -40, 40, 3600])
@pytest.mark.parametrize("new_view", [False, True])
def test_a_failure_counts_for_its_time_with_any_clock(seconds: int, new_view: bool):
    cluster = start_cluster()
    cluster.machines[3].clock.jump(seconds)
    cluster.run(5000)
    began = len(cluster.trace)
    cluster.machines[3].services.pop("web")
    cluster.until(lambda: cluster.active("web") == ["n3"], 5000)
    cluster.run(3000)
    assert failures(cluster)
    if new_view:
        cluster.kill(2)
        cluster.run(1500)
        cluster.boot(2)
    cluster.run(10_000)
    assert failures(cluster)
    cluster.run(30_000)
    assert not failures(cluster)
    assert cluster.active("web") == ["n3"]
    decided = [line for line in cluster.trace[began:] if "controller transition" in line]
    assert len(decided) < 20


@pytest.mark.sample(2)
@pytest.mark.parametrize("seconds", [-3600, 3600])
def test_a_failure_counts_for_its_time_when_the_clock_of_the_dc_is_set(seconds: int):
    cluster = start_cluster()
    cluster.machines[3].services.pop("web")
    cluster.until(lambda: cluster.active("web") == ["n3"], 5000)
    cluster.run(3000)
    cluster.machines[1].clock.jump(seconds)
    cluster.run(10_000)
    assert failures(cluster)
    cluster.run(30_000)
    assert not failures(cluster)
