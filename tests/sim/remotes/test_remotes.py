"""Laws of remote nodes: they serve, move between hosts, are lost, fenced, and come back."""

from __future__ import annotations

import pytest
from lxml import etree

from pcsx.daemon.remote.node_side.remote_node import RemoteNode
from pcsx.protocol import ConfirmFence, ForgetFences, NodeRemove, RemoteRecord, RemoteRemove, Tool
from tests.sim.chaos import RESOURCES
from tests.sim.faults import Faults
from tests.sim.remotes.remotes_support import UNFENCED, calls_of, served
from tests.sim.remotes.world import RemoteCluster


def test_a_remote_node_is_added_and_runs_resources():
    made = served()
    assert made.online("n4") and not made.judge.fencings


def test_member_that_catches_up_with_the_log_learns_the_status_of_a_remote_node():
    made = RemoteCluster(1, 3, resources=RESOURCES)
    made.boot()
    made.until(made.at_rest, 20_000)
    made.terminate(3)
    made.run(1000)
    made.add_remote()
    made.until(lambda: made.online("n4") and made.at_rest(), 5000)
    made.machines[3].disk.slow_ms = 100
    made.boot(3)
    made.until(made.at_rest, 20_000)
    made.remote_judge.at_rest()


def test_a_connection_moves_without_touching_resources():
    made = served()
    (old,) = [made.host_of("n4").name]
    new = next(name for name in ("n1", "n2", "n3") if name != old)
    since = len(made.story)
    made.prefer("n4", new)
    made.until(lambda: made.online("n4") and made.host_of("n4").name == new, 10_000)
    made.until(made.at_rest, 10_000)
    assert calls_of(made, "n4", since) == [] and made.active("db") == ["n4"]


def test_loss_of_the_connection_host_stops_nothing_and_loses_no_attribute():
    made = served()
    host = made.host_of("n4")
    words = ("-N", "n4", "-n", "site", "-v", "east", "-l", "reboot")
    call = made.ask(host.id, Tool("crm_attribute", words, ()))
    made.until(lambda: call.done, 5000)
    made.run(1000)
    since = len(made.story)
    made.power_off(host.id)
    made.until(lambda: made.online("n4"), 20_000)
    assert calls_of(made, "n4", since) == [] and made.active("db") == ["n4"]
    made.until(made.at_rest, 30_000)
    assert {name for _, name, _ in made.judge.fencings} <= {host.name}
    member = made.members()[0].node.member
    assert member.cluster_state.node_table.nodes[made.remote_id("n4")].attributes["site"] == "east"


def test_a_remote_node_without_power_is_fenced_and_its_resources_start_elsewhere():
    made = served()
    remote = next(machine for machine in made.machines.values() if machine.name == "n4")
    made.switch_off(remote)
    took_ms = made.until(lambda: made.active("db") != [], 20_000)
    assert took_ms <= 11_000 and {name for _, name, _ in made.judge.fencings} == {"n4"}
    made.until(made.at_rest, 10_000)
    made.run(30_000)
    assert len(made.judge.fencings) == 1
    made.switch_on(remote)
    made.until(lambda: made.active("db") == ["n4"], 20_000)


def test_a_remote_node_can_be_confirmed_to_be_off_once_it_is_lost():
    made = served()
    made.faults = Faults(fence_fails=1)
    early = made.ask(2, ConfirmFence("n4"))
    made.run(1000)
    assert early.done and early.ok is None
    made.switch_off(made.machines[4])
    made.run(20_000)
    assert made.active("db") == []
    made.ask(2, ConfirmFence("n4"))
    made.until(lambda: bool(made.active("db")), 10_000)
    cleanup = made.ask(2, ForgetFences("n4"))
    made.until(lambda: cleanup.done, 5000)
    assert cleanup.ok["forgotten"] > 1


def test_a_remote_node_that_is_cut_off_never_runs_a_resource_twice():
    made = served()
    made.partition((1, 2, 3), (4,))
    made.until(lambda: bool(made.judge.fencings), 20_000)
    made.until(lambda: bool(made.active("db")), 20_000)
    made.partition()
    made.until(lambda: made.active("db") == ["n4"], 30_000)


def test_a_killed_daemon_comes_back_without_fencing():
    made = served()
    made.kill(4)
    made.run(500)
    made.boot(4)
    made.until(lambda: made.online("n4"), 10_000)
    made.until(made.at_rest, 20_000)
    assert made.active("db") == ["n4"] and not made.judge.fencings


def test_a_remote_node_that_leaves_in_order_is_emptied_first():
    made = served()
    since = len(made.story)
    made.terminate(4)
    made.until(lambda: made.machines[4].quits[-1:] == [0], 20_000)
    made.until(made.at_rest, 20_000)
    assert len(made.active("db")) == 1 and "n4" not in made.active("db")
    assert not made.judge.fencings and since
    made.boot(4)
    made.until(lambda: made.active("db") == ["n4"], 20_000)


def test_resources_outlive_a_restart_of_all_cluster_nodes():
    made = served()
    since = len(made.story)
    for id in (1, 2, 3):
        made.kill(id)
    made.run(15_000)
    made.boot(1, 2, 3)
    made.until(lambda: made.online("n4"), 60_000)
    made.until(made.at_rest, 30_000)
    assert made.active("db") == ["n4"] and not made.judge.fencings
    assert not [each for each in calls_of(made, "n4", since) if "stop" in each or "start" in each]


@pytest.mark.parametrize("host_dies", [False, True])
def test_without_fencing_a_lost_remote_node_is_waited_for(host_dies: bool):
    made = served(properties=UNFENCED)
    if host_dies:
        made.power_off(made.host_of("n4").id)
    made.partition((1, 2, 3), (4,))
    made.until(lambda: made.active("db") == [], 30_000)
    made.until(lambda: bool(made.active("db")), 40_000)
    made.partition()
    made.until(lambda: made.active("db") == ["n4"], 60_000)
    assert not made.judge.fencings


def test_a_remote_node_that_is_deleted_waits_to_join_again():
    made = served()
    made.edit(lambda tree: _remove(tree, "n4"))
    made.until(lambda: made.active("db") not in ([], ["n4"]), 20_000)
    made.until(made.at_rest, 20_000)
    call = made.ask(1, RemoteRemove("n4", "10.0.0.4"))
    made.until(lambda: call.done, 5000)
    assert call.ok == {"removed": "n4"}
    made.until(lambda: 4 not in made.credentials, 10_000)
    assert not made.judge.fencings


@pytest.mark.parametrize("is_added_again", [False, True])
def test_a_removed_machine_that_answers_while_waiting_is_called_again(is_added_again, monkeypatch):
    made = served()
    key = made.machines[1].node.member.ledger.remotes.named("n4").key
    made.edit(lambda tree: _remove(tree, "n4"))
    made.until(lambda: made.active("db") not in ([], ["n4"]), 20_000)
    made.until(made.at_rest, 20_000)
    with monkeypatch.context() as patch:
        patch.setattr(RemoteNode, "_release", lambda node, to, _: node._send(to, {"error": "no"}))
        made.ask(1, RemoteRemove("n4", "10.0.0.4"))
        made.run(1000)
        if is_added_again:
            made.ask(1, RemoteRecord("n4", key.hex()))
            made.run(1000)
    if is_added_again:
        made.run(10_000)
        assert 4 in made.credentials
    else:
        made.until(lambda: 4 not in made.credentials, 10_000)


def _remove(tree: etree._Element, id: str) -> None:
    for element in tree.findall(f".//*[@id='{id}']") + tree.findall(f".//*[@node='{id}']"):
        element.getparent().remove(element)


def test_without_fencing_the_loss_of_the_connection_host_stops_nothing():
    made = served(properties=UNFENCED)
    since = len(made.story)
    made.power_off(made.host_of("n4").id)
    made.run(30_000)
    assert made.online("n4")
    assert not [text for text in calls_of(made, "n4", since) if text.startswith("db ")]


def test_without_fencing_a_restarted_daemon_that_is_cut_off_stops_what_it_finds():
    made = served(properties=UNFENCED)
    made.partition((1, 2, 3), (4,))
    made.kill(4)
    made.boot(4)
    made.until(lambda: made.active("db") not in ([], ["n4"]), 30_000)
    assert not made.machines[4].services


@pytest.mark.parametrize("seed", [1, 2])
def test_a_remote_node_forgets_a_removed_member(seed: int):
    made = served(seed, properties=UNFENCED)
    made.power_off(3)
    made.run(20_000)
    call = made.ask(1, NodeRemove("n3", force=True))
    made.until(lambda: call.ok is not None, 20_000)
    made.run(3000)
    assert [node.name for node in made.machines[4].node.credentials.config.nodes] == ["n1", "n2"]


def test_a_member_that_starts_as_stopped_rejects_setups():
    made = served()
    made.kill(2)
    made.machines[2].out = True
    made.boot(2)
    assert made.machines[2].node.incoming.acceptor.cluster == "sim"


def test_stonith_test_covers_remote_nodes_and_a_lost_one_is_not_called_disabled(typed):
    made = served()
    ran = typed(made, 1, "stonith test")
    assert ran.status == 0 and "n4" in ran.out
    made.switch.dead.add(4)
    ran = typed(made, 1, "stonith test")
    assert ran.status == 1 and "fence device for n4" in ran.err
    made.switch.dead.clear()
    made.switch_off(made.machines[4])
    made.until(lambda: bool(made.active("db")), 30_000)
    assert "Stopped (unreachable)" in typed(made, 1, "status").out
