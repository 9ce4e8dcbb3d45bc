"""A service on a remote or guest node keeps its claim when the cluster loses sight of the node."""

import pytest

from tests.sim.remotes.guests_support import host_of, hosted
from tests.sim.remotes.remotes_support import UNFENCED, served
from tests.sim.resources.ownership_support import holders, holds

pytestmark = pytest.mark.slow


def must(typed, cluster, command: str) -> str:
    ran = typed(cluster, cluster.members()[0].id, command)
    assert ran.status == 0, ran
    return ran.out


def test_refresh_starts_no_copy_while_the_host_of_a_guest_is_in_maintenance(typed):
    cluster = hosted()
    host = cluster.machines[host_of(cluster)]
    must(typed, cluster, f"node maintenance {host.name}")
    cluster.delays_ms[host.id, "vm", "monitor"] = 1000
    must(typed, cluster, "resource refresh")
    cluster.run(4000)
    assert cluster.active("db") == ["n4"] and holds(cluster) == []


def test_service_in_an_unmanaged_guest_runs_once_after_a_cluster_restart(typed):
    cluster = hosted()
    must(typed, cluster, "resource unmanage vm")
    for id in (1, 2, 3):
        cluster.terminate(id)
    cluster.until(lambda: not cluster.members(), 30_000)
    cluster.boot(1, 2, 3)
    cluster.until(cluster.at_rest, 20_000)
    assert cluster.active("db") == holders(cluster, "db") == ["n4"]
    must(typed, cluster, "resource manage vm")
    cluster.until(lambda: cluster.online("n4") and cluster.at_rest(), 20_000)
    assert len(cluster.active("db")) == 1 and holds(cluster) == []


@pytest.mark.parametrize("way_out", ["confirm", "force"])
def test_remote_node_is_not_removed_just_after_its_loss(typed, way_out):
    cluster = served()
    cluster.faults.fence_fails = 1
    cluster.partition((1, 2, 3), (4,))
    ran = typed(cluster, 1, "cluster node delete-remote n4")
    assert ran.status == 1 and "pcsx stonith confirm n4" in ran.err
    assert cluster.active("db") == ["n4"]
    cluster.switch_off(cluster.machines[4])
    if way_out == "confirm":
        must(typed, cluster, "stonith confirm n4 --force")
    must(
        typed, cluster, "cluster node delete-remote n4" + (" --force" if way_out == "force" else "")
    )
    cluster.until(lambda: holders(cluster, "db") == cluster.active("db") != [], 20_000)


def test_service_waits_when_the_host_of_an_unmanaged_connection_fails(typed):
    cluster = served(properties=UNFENCED)
    must(typed, cluster, "resource unmanage n4")
    cluster.switch_off(cluster.host_of("n4"))
    cluster.run(20_000)
    assert holds(cluster) == [(["db"], "pcsx resource manage n4\npcsx stonith confirm n4")]
    assert "might still be running on n4" in must(typed, cluster, "why db")
    must(typed, cluster, "resource manage n4")
    cluster.until(lambda: cluster.active("db") == ["n4"] and cluster.at_rest(), 20_000)
    assert holds(cluster) == []


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
def test_service_of_a_removed_and_lost_node_is_recovered_as_after_any_loss(typed, properties):
    cluster = served(properties=properties)
    cluster.partition((1, 2, 3), (4,))
    must(typed, cluster, "cluster node delete-remote n4")
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]), 5000)
