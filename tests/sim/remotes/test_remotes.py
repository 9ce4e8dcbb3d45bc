"""Remote nodes run services, change their connection host, are lost and fenced, and return."""

import pytest
from lxml import etree

from pcsx.daemon.remote.node_side.remote_node import RemoteNode
from pcsx.protocol import ConfirmFence, ForgetFences, NodeRemove, RemoteRecord, RemoteRemove, Tool
from tests.sim.chaos import RESOURCES
from tests.sim.faults import Faults
from tests.sim.remotes.remotes_support import UNFENCED, calls_of, served
from tests.sim.remotes.world import RemoteCluster


def test_a_remote_node_is_added_and_runs_resources():
    cluster = served()
    assert cluster.online("n4") and not cluster.judge.fencings


def test_member_that_catches_up_with_the_log_learns_the_status_of_a_remote_node():
    cluster = RemoteCluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.terminate(3)
    cluster.run(1000)
    cluster.add_remote()
    cluster.until(lambda: cluster.online("n4") and cluster.at_rest(), 5000)
    cluster.machines[3].disk.slow_ms = 100
    cluster.boot(3)
    cluster.until(cluster.at_rest, 20_000)
    cluster.remote_judge.at_rest()


def test_member_starts_no_connection_before_its_log_has_the_remote_node(monkeypatch):
    cluster = served()
    (host,) = cluster.hosts_of_remote("n4")
    cluster.power_off(host.id)
    host.disk.rot()
    cluster.lost_disks.add(host.id)
    cluster.boot(host.id)
    cluster.until(lambda: len(host.member.cluster_state.members) == 3, 10_000, step_ms=1)

    # On a slow network, the leader's lease arrives before its log.
    monkeypatch.setattr(host.member.ring.log, "sees_lease", lambda *_: True)
    cluster.hang_disk(host.id, 1500)
    cluster.run(40_000)
    assert not cluster.judge.fencings
    assert cluster.hosts_of_remote("n4") == [host] and cluster.active("db") == ["n4"]


def test_cluster_stops_although_a_connection_has_begun_to_move():
    cluster = served(count=2)
    source = cluster.host_of("n3")
    (target,) = (machine for machine in cluster.members() if machine is not source)

    # The DC learns of the target's shutdown between the two steps of the move.
    cluster.faults.delay_ms = (20, 20)
    cluster.terminate(source.id)
    cluster.run(10)
    cluster.terminate(target.id)
    cluster.until(lambda: not cluster.members(), 10_000)
    assert "n3 migrate_to ok" in cluster.tail(100) and "n3 migrate_from" not in cluster.tail(100)
    assert not cluster.active("db") and not cluster.judge.fencings


def test_a_connection_moves_without_touching_resources():
    cluster = served()
    (old,) = [cluster.host_of("n4").name]
    new = next(name for name in ("n1", "n2", "n3") if name != old)
    since = len(cluster.trace)
    cluster.prefer("n4", new)
    cluster.until(lambda: cluster.online("n4") and cluster.host_of("n4").name == new, 10_000)
    cluster.until(cluster.at_rest, 10_000)
    assert calls_of(cluster, "n4", since) == [] and cluster.active("db") == ["n4"]


def test_loss_of_the_connection_host_stops_nothing_and_loses_no_attribute():
    cluster = served()
    host = cluster.host_of("n4")
    words = ("-N", "n4", "-n", "site", "-v", "east", "-l", "reboot")
    call = cluster.ask(host.id, Tool("crm_attribute", words, ()))
    cluster.until(lambda: call.done, 5000)
    cluster.run(1000)
    since = len(cluster.trace)
    cluster.power_off(host.id)
    cluster.until(lambda: cluster.online("n4"), 20_000)
    assert calls_of(cluster, "n4", since) == [] and cluster.active("db") == ["n4"]
    cluster.until(cluster.at_rest, 30_000)
    assert {name for _, name, _ in cluster.judge.fencings} <= {host.name}
    member = cluster.members()[0].node.member
    assert (
        member.cluster_state.node_table.nodes[cluster.remote_id("n4")].attributes["site"] == "east"
    )


def test_a_remote_node_without_power_is_fenced_and_its_resources_start_elsewhere():
    cluster = served()
    remote = next(machine for machine in cluster.machines.values() if machine.name == "n4")
    cluster.switch_off(remote)
    took_ms = cluster.until(lambda: cluster.active("db") != [], 20_000)
    assert took_ms <= 11_000 and {name for _, name, _ in cluster.judge.fencings} == {"n4"}
    cluster.until(cluster.at_rest, 10_000)
    cluster.run(30_000)
    assert len(cluster.judge.fencings) == 1
    cluster.switch_on(remote)
    cluster.until(lambda: cluster.active("db") == ["n4"], 20_000)


def test_a_remote_node_can_be_confirmed_to_be_off_once_it_is_lost():
    cluster = served()
    cluster.faults = Faults(fence_fails=1)
    early = cluster.ask(2, ConfirmFence("n4"))
    cluster.run(1000)
    assert early.done and early.ok is None
    cluster.switch_off(cluster.machines[4])
    cluster.run(20_000)
    assert cluster.active("db") == []
    cluster.ask(2, ConfirmFence("n4"))
    cluster.until(lambda: bool(cluster.active("db")), 10_000)
    cleanup = cluster.ask(2, ForgetFences("n4"))
    cluster.until(lambda: cleanup.done, 5000)
    assert cleanup.ok["forgotten"] > 1


def test_a_remote_node_that_is_cut_off_never_runs_a_resource_twice():
    cluster = served()
    cluster.partition((1, 2, 3), (4,))
    cluster.until(lambda: bool(cluster.judge.fencings), 20_000)
    cluster.until(lambda: bool(cluster.active("db")), 20_000)
    cluster.partition()
    cluster.until(lambda: cluster.active("db") == ["n4"], 30_000)


def test_a_killed_daemon_comes_back_without_fencing():
    cluster = served()
    cluster.kill(4)
    cluster.run(500)
    cluster.boot(4)
    cluster.until(lambda: cluster.online("n4"), 10_000)
    cluster.until(cluster.at_rest, 20_000)
    assert cluster.active("db") == ["n4"] and not cluster.judge.fencings


def test_a_remote_node_that_leaves_in_order_is_emptied_first():
    cluster = served()
    since = len(cluster.trace)
    cluster.terminate(4)
    cluster.until(lambda: cluster.machines[4].quits[-1:] == [0], 20_000)
    cluster.until(cluster.at_rest, 20_000)
    assert len(cluster.active("db")) == 1 and "n4" not in cluster.active("db")
    assert not cluster.judge.fencings and since
    cluster.boot(4)
    cluster.until(lambda: cluster.active("db") == ["n4"], 20_000)


def test_resources_outlive_a_restart_of_all_cluster_nodes():
    cluster = served()
    since = len(cluster.trace)
    for id in (1, 2, 3):
        cluster.kill(id)
    cluster.run(15_000)
    cluster.boot(1, 2, 3)
    cluster.until(lambda: cluster.online("n4"), 60_000)
    cluster.until(cluster.at_rest, 30_000)
    assert cluster.active("db") == ["n4"] and not cluster.judge.fencings
    assert not [
        each for each in calls_of(cluster, "n4", since) if "stop" in each or "start" in each
    ]


@pytest.mark.parametrize("host_dies", [False, True])
def test_without_fencing_a_lost_remote_node_is_waited_for(host_dies: bool):
    cluster = served(properties=UNFENCED)
    if host_dies:
        cluster.power_off(cluster.host_of("n4").id)
    cluster.partition((1, 2, 3), (4,))
    cluster.until(lambda: cluster.active("db") == [], 30_000)
    cluster.until(lambda: bool(cluster.active("db")), 40_000)
    cluster.partition()
    cluster.until(lambda: cluster.active("db") == ["n4"], 60_000)
    assert not cluster.judge.fencings


def test_a_remote_node_that_is_deleted_waits_to_join_again():
    cluster = served()
    cluster.edit(lambda tree: _remove(tree, "n4"))
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]), 20_000)
    cluster.until(cluster.at_rest, 20_000)
    call = cluster.ask(1, RemoteRemove("n4", "10.0.0.4"))
    cluster.until(lambda: call.done, 5000)
    assert call.ok == {"removed": "n4", "released": []}
    cluster.until(lambda: 4 not in cluster.credentials, 10_000)
    assert not cluster.judge.fencings


@pytest.mark.parametrize("is_added_again", [False, True])
def test_a_removed_machine_that_answers_while_waiting_is_called_again(is_added_again, monkeypatch):
    cluster = served()
    key = cluster.machines[1].node.member.ledger.remotes.named("n4").key
    cluster.edit(lambda tree: _remove(tree, "n4"))
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]), 20_000)
    cluster.until(cluster.at_rest, 20_000)
    with monkeypatch.context() as patch:
        patch.setattr(RemoteNode, "_release", lambda node, to, _: node._send(to, {"error": "no"}))
        cluster.ask(1, RemoteRemove("n4", "10.0.0.4"))
        cluster.run(1000)
        if is_added_again:
            cluster.ask(1, RemoteRecord("n4", key.hex()))
            cluster.run(1000)
    if is_added_again:
        cluster.run(10_000)
        assert 4 in cluster.credentials
    else:
        cluster.until(lambda: 4 not in cluster.credentials, 10_000)


def _remove(tree: etree._Element, id: str) -> None:
    for element in tree.findall(f".//*[@id='{id}']") + tree.findall(f".//*[@node='{id}']"):
        element.getparent().remove(element)


def test_without_fencing_the_loss_of_the_connection_host_stops_nothing():
    cluster = served(properties=UNFENCED)
    since = len(cluster.trace)
    cluster.power_off(cluster.host_of("n4").id)
    cluster.run(30_000)
    assert cluster.online("n4")
    assert not [text for text in calls_of(cluster, "n4", since) if text.startswith("db ")]


def test_without_fencing_a_restarted_daemon_that_is_cut_off_stops_what_it_finds():
    cluster = served(properties=UNFENCED)
    cluster.partition((1, 2, 3), (4,))
    cluster.kill(4)
    cluster.boot(4)
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]), 30_000)
    assert not cluster.machines[4].services


@pytest.mark.parametrize("seed", [1, 2])
def test_a_remote_node_forgets_a_removed_member(seed: int):
    cluster = served(seed, properties=UNFENCED)
    cluster.power_off(3)
    cluster.run(20_000)
    call = cluster.ask(1, NodeRemove("n3", force=True))
    cluster.until(lambda: call.ok is not None, 20_000)
    cluster.run(3000)
    assert [node.name for node in cluster.machines[4].node.credentials.config.nodes] == ["n1", "n2"]


def test_a_member_that_starts_as_stopped_rejects_setups():
    cluster = served()
    cluster.kill(2)
    cluster.machines[2].out = True
    cluster.boot(2)
    assert cluster.machines[2].node.incoming.acceptor.cluster == "sim"


def test_stonith_test_covers_remote_nodes_and_a_lost_one_is_not_called_disabled(typed):
    cluster = served()
    ran = typed(cluster, 1, "stonith test")
    assert ran.status == 0 and "n4" in ran.out
    cluster.switch.dead.add(4)
    ran = typed(cluster, 1, "stonith test")
    assert ran.status == 1 and "fence device for n4" in ran.err
    cluster.switch.dead.clear()
    cluster.switch_off(cluster.machines[4])
    cluster.until(lambda: bool(cluster.active("db")), 30_000)
    assert "Stopped (unreachable)" in typed(cluster, 1, "status").out
