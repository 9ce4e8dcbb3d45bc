"""A remote or guest node that was deleted does not hold its services for ever."""

import pytest

from pcsx.daemon.state.ledger import Ledger
from pcsx.protocol import NodeKeyRotate, RemoteRecord
from tests.sim.configurations import EXCLUSIVE, RESOURCES
from tests.sim.outages import UNFENCED, answer_to, problems_on
from tests.sim.remotes.world import RemoteCluster

pytestmark = pytest.mark.slow


def serving(kind: str = "guest", properties=()) -> RemoteCluster:
    """Return a cluster in which n4, a guest or remote node, runs `db`."""
    cluster = RemoteCluster(1, 3, resources=RESOURCES, properties=properties)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    node = cluster.add_guest("vm") if kind == "guest" else cluster.add_remote()
    cluster.prefer("db", node.name)
    cluster.until(lambda: cluster.active("db") == ["n4"] and cluster.at_rest(), 30_000)
    cluster.run(1500)
    return cluster


def must(typed, cluster: RemoteCluster, *lines: str) -> None:
    for line in lines:
        ran = typed(cluster, 1, line)
        assert ran.status == 0, ran


def delete_in_maintenance(typed, cluster: RemoteCluster, id: str) -> None:
    def delete(tree):
        element = tree.find(f".//*[@id='{id}']")
        element.getparent().remove(element)

    must(typed, cluster, "maintenance on")
    cluster.edit(delete)
    cluster.run(500)


def await_recovery(typed, cluster: RemoteCluster) -> None:
    must(typed, cluster, "maintenance off")
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]) and cluster.at_rest(), 40_000)
    assert not cluster.online("n4") and not cluster.judge.fencings


def test_deleted_machine_is_probed_after_a_power_cut(typed):
    cluster = serving()
    delete_in_maintenance(typed, cluster, "vm")
    for id in (1, 2, 3):
        cluster.power_off(id)
    cluster.boot(1, 2, 3)
    cluster.until(cluster.at_rest, 30_000)
    await_recovery(typed, cluster)


@pytest.mark.parametrize(("kind", "deleted"), [("guest", "vm-meta"), ("remote", "n4")])
def test_deleted_node_is_reconnected_and_drained(typed, kind, deleted):
    cluster = serving(kind, UNFENCED)
    delete_in_maintenance(typed, cluster, deleted)
    host = cluster.host_of("n4").id
    cluster.kill(host)
    cluster.boot(host)
    cluster.run(10_000)

    await_recovery(typed, cluster)
    assert len(cluster.active("vm")) == (kind == "guest")


@pytest.mark.parametrize(("kind", "deleted"), [("guest", "vm-meta"), ("remote", "n4")])
def test_deleted_node_is_drained_although_it_does_not_know_its_caller(typed, kind, deleted):
    cluster = serving(kind, UNFENCED)
    delete_in_maintenance(typed, cluster, deleted)
    host = cluster.host_of("n4").id
    cluster.kill(host)
    cluster.boot(host)
    cluster.run(10_000)

    # After two rotations, a member is as unknown to the node as one that has joined since.
    dc = cluster.machine_of(cluster.machines[1].member.cluster_state.dc)
    caller = cluster.active("vm")[0] if kind == "guest" else dc.name
    for _ in range(2):
        assert "ok" in answer_to(cluster, 1, NodeKeyRotate(caller))
        cluster.run(100)

    await_recovery(typed, cluster)


@pytest.mark.parametrize(("kind", "deleted"), [("guest", "vm"), ("remote", "n4")])
def test_refresh_does_not_forget_the_connection_of_a_deleted_node(typed, kind, deleted):
    cluster = serving(kind)
    delete_in_maintenance(typed, cluster, deleted)
    must(typed, cluster, "resource refresh")
    cluster.run(2000)
    await_recovery(typed, cluster)


def test_service_stays_held_while_its_deleted_node_does_not_answer(typed):
    cluster = serving("guest", UNFENCED)
    delete_in_maintenance(typed, cluster, "vm-meta")
    host = cluster.host_of("n4").id
    cluster.kill(4)
    cluster.kill(host)
    cluster.boot(host)
    cluster.run(10_000)

    must(typed, cluster, "maintenance off")
    cluster.run(60_000)
    assert cluster.active("db") == ["n4"] and problems_on(cluster, 1, "might still be running")


def test_definitions_for_the_probes_are_in_the_snapshot_until_the_node_is_removed(typed):
    cluster = serving()
    must(typed, cluster, "resource delete vm --wait")
    ledger = cluster.machines[1].member.ledger
    assert set(ledger.remotes.deleted) == {"vm", "n4"}
    assert Ledger.restored(ledger.snapshot()).remotes.deleted == ledger.remotes.deleted

    must(typed, cluster, "cluster node delete-guest n4")
    cluster.run(100)
    assert ledger.remotes.deleted == {}


def test_another_machine_does_not_get_the_name_of_a_node_with_claims():
    cluster = serving("remote")
    answer = answer_to(cluster, 1, RemoteRecord("n4", "ab" * 32))
    assert "might still be running db" in answer["error"]["message"]
