"""After a stop or a power cut of all nodes, each service returns to its last node."""

import pytest

from pcsx.daemon.state.ledger import Ledger
from tests.sim.cluster import Cluster
from tests.sim.planning import POWER

SHOP = """<group id="shop"><meta_attributes id="m">
  <nvpair id="m-s" name="resource-stickiness" value="10"/></meta_attributes>
  <primitive id="ip" class="ocf" provider="pcsx" type="dummy"/>
  <primitive id="server" class="ocf" provider="pcsx" type="dummy"/></group>"""


def running_on_n3(typed) -> Cluster:
    cluster = Cluster(1, 3, resources=SHOP + POWER)
    cluster.switch.report({})
    cluster.boot()
    cluster.until(lambda: cluster.active("server") and cluster.at_rest(), 20_000)
    assert cluster.active("server") != ["n3"]
    assert not typed(cluster, 1, "resource move shop n3 --wait").status
    cluster.run(1500)
    return cluster


def restart_all(cluster: Cluster, *booting: int) -> list[str]:
    for id in (1, 2, 3):
        cluster.power_off(id)
    cluster.run(1000)
    cluster.boot(*booting)
    cluster.until(lambda: cluster.active("server"), 120_000)
    return cluster.active("server")


def ledger_of(cluster: Cluster) -> Ledger:
    return cluster.machines[1].node.member.ledger


def test_service_returns_after_a_power_cut(typed):
    cluster = running_on_n3(typed)
    assert Ledger.restored(ledger_of(cluster).snapshot()).last_nodes == {
        "ip": (3, 1),
        "server": (3, 1),
    }
    assert restart_all(cluster) == ["n3"]


def test_service_returns_after_a_stop_but_does_not_wait_for_its_node(typed):
    cluster = running_on_n3(typed)
    assert not typed(cluster, 1, "cluster stop --all").status
    assert restart_all(cluster) == ["n3"]

    cluster.run(3000)
    assert not typed(cluster, 1, "cluster stop --all").status
    assert restart_all(cluster, 1, 2) in (["n1"], ["n2"])


@pytest.mark.parametrize(
    ("constraint", "node"),
    [("5: n2", "n3"), ("100: n2", "n2"), ("-1: n3", "n1")],
)
def test_last_node_counts_like_stickiness(typed, constraint, node):
    cluster = running_on_n3(typed)
    assert not typed(cluster, 1, "resource disable shop --wait").status
    assert not typed(cluster, 1, f"configure location l shop {constraint}").status
    for id in (1, 2, 3):
        cluster.power_off(id)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    assert not typed(cluster, 1, "resource enable shop --wait").status
    assert (cluster.active("server") == ["n3"]) == (node == "n3")


def test_running_cluster_places_a_stopped_service_as_before(typed):
    cluster = running_on_n3(typed)
    assert not typed(cluster, 1, "resource disable shop --wait").status
    assert not typed(cluster, 1, "resource enable shop --wait").status
    assert cluster.active("server") != ["n3"]

    assert not typed(cluster, 1, "resource delete shop --force").status
    cluster.run(3000)
    assert ledger_of(cluster).last_nodes == {}
