"""A copy of a machine at another address is never its original; a machine that moved is found."""

import pytest

from pcsx.daemon.state.node_states import LOG
from pcsx.protocol import ConfirmFence, Destroy, NodeInfo, NodeStart, NodeStop
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.machine import Machine

ON_N2 = '<rsc_location id="l" rsc="db" node="n2" score="100"/>'
UNFENCED = (("stonith-enabled", "false"),)


def started(count: int, **more) -> Cluster:
    location = ON_N2 if count > 1 else ""
    cluster = Cluster(1, count, resources=RESOURCES, constraints=location, **more)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    return cluster


def booted_copy(cluster: Cluster, id: int) -> Machine:
    copy = cluster.clone(id, elsewhere=True)
    cluster.boot(copy.id)
    return copy


def hosts(cluster: Cluster, on: int) -> list[str]:
    nodes = cluster.machines[on].node.member.cluster_state.config.nodes
    return [node.addresses[0].host for node in nodes]


def is_whole(cluster: Cluster) -> bool:
    return len(cluster.members()) == len(cluster.machines) and cluster.at_rest()


@pytest.mark.parametrize(
    ("count", "id", "options"), [(2, 2, ()), (3, 2, ()), (1, 1, ()), (2, 1, ("auto_tie_breaker",))]
)
def test_a_copy_stays_out_and_its_original_reports_it(count: int, id: int, options: tuple[str]):
    cluster = started(count, options=tuple((name, "1") for name in options))
    original = cluster.machines[id].node.member
    view = original.cluster_state.view
    before = hosts(cluster, id)
    copy = booted_copy(cluster, id)
    cluster.until(lambda: copy.out == "ever", 8000)
    assert (
        f"another machine, at 10.0.0.{id}, is already running as node n{id}"
        in copy.node.life_cycle.rejection_reason
    )
    assert f"has been cloned. The clone at {copy.host}" in original.local.attributes[LOG]
    assert original.cluster_state.view == view and hosts(cluster, id) == before
    assert not cluster.judge.fencings and not copy.services


def test_a_copy_does_not_lead_while_slow_agents_look_for_resources_to_stop():
    cluster = started(1)
    cluster.faults.agent_ms = (6000, 6000)
    copy = booted_copy(cluster, 1)
    cluster.until(lambda: copy.out == "ever", 60_000)


def test_a_copy_does_not_lead_while_the_test_of_its_addresses_is_slow():
    cluster = started(1)
    cluster.trial_ms = 5000
    copy = booted_copy(cluster, 1)
    cluster.until(lambda: copy.out == "ever", 8000)
    cluster.kill(1)
    cluster.boot(1)
    cluster.until(cluster.at_rest, 8000)


def test_a_copy_that_is_started_again_at_once_does_not_lead():
    cluster = started(1)
    copy = booted_copy(cluster, 1)
    cluster.until(lambda: copy.out == "ever", 8000)
    start = cluster.ask(copy.id, NodeStart())
    cluster.until(lambda: start.done, 1000, step_ms=1)
    cluster.until(lambda: copy.out == "ever", 8000)
    assert start.ok


def test_a_copy_does_not_replace_an_original_that_was_stopped():
    cluster = started(3)
    copy = cluster.clone(2, elsewhere=True)
    stop = cluster.ask(2, NodeStop())
    cluster.until(lambda: stop.done, 10_000)
    cluster.boot(copy.id)
    cluster.until(lambda: copy.out == "ever", 8000)
    cluster.ask(2, NodeStart())
    cluster.until(lambda: is_whole(cluster), 10_000)


@pytest.mark.parametrize("count", [2, 3])
def test_a_copy_that_cannot_reach_its_original_is_not_followed_while_that_may_run(count: int):
    cluster = started(count)
    copy = booted_copy(cluster, 2)
    cluster.partition((2,), (copy.id,))
    cluster.run(12_000)
    assert "n2 is still sending heartbeats" in copy.node.member.cluster_state.left_out
    cluster.switch.dead |= {1, 2}
    cluster.partition((2,), (1, 3, copy.id))
    cluster.run(15_000)
    assert "pcsx stonith confirm n2" in copy.node.member.cluster_state.left_out
    assert hosts(cluster, 1)[1] == "10.0.0.2"
    assert sum("might be a clone" in line for line in cluster.trace) == 2 * (count - 1)


def test_a_node_without_quorum_does_not_make_one_with_a_copy():
    cluster = started(3)
    copy = booted_copy(cluster, 2)
    cluster.switch.dead.add(1)
    cluster.partition((2, 3), (1, copy.id))
    cluster.run(20_000)
    assert "with n3" in copy.node.member.cluster_state.left_out


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize("how", ["while it runs", "after a crash", "after a blackout"])
def test_a_machine_that_moved_is_found(count: int, how: str):
    cluster = started(count, properties=UNFENCED if how == "while it runs" else ())
    off = {"while it runs": (), "after a crash": (2,)}.get(how, tuple(cluster.machines))
    for id in off:
        cluster.power_off(id)
    cluster.readdress(cluster.machines[2])
    for id in off:
        cluster.boot(id)
    cluster.until(
        lambda: is_whole(cluster) and hosts(cluster, 1)[1] == cluster.machines[2].host, 40_000
    )


def test_machine_that_moved_during_a_blackout_is_found_by_nodes_that_wait_for_all():
    cluster = started(3, options=(("wait_for_all", "1"),))
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.readdress(cluster.machines[2])
    cluster.boot()
    moved_host = cluster.machines[2].host
    cluster.until(lambda: is_whole(cluster) and moved_host in hosts(cluster, 1), 40_000)


def pair_with_witness() -> tuple[Cluster, Machine, Machine]:
    """Return the cluster, its leader and the other node."""
    cluster = started(2)
    cluster.add_witness()
    cluster.until(cluster.at_rest, 15_000)
    other, leader = sorted(cluster.members(), key=lambda m: m.member.cluster_state.leading)
    return cluster, leader, other


def test_leader_that_moves_and_fences_its_partner_is_followed_when_that_returns():
    cluster, leader, other = pair_with_witness()
    cluster.readdress(leader)
    cluster.partition((1,), (2,))
    cluster.until(lambda: not other.powered, 20_000)
    cluster.partition()
    cluster.until(lambda: is_whole(cluster) and leader.host in hosts(cluster, other.id), 40_000)


def test_copy_of_the_leader_is_not_followed_by_the_node_that_the_witness_refuses():
    cluster, leader, other = pair_with_witness()
    copy = cluster.clone(leader.id, elsewhere=True)
    cluster.switch.dead |= {1, 2}
    cluster.partition((leader.id,), (other.id, copy.id))
    cluster.boot(copy.id)
    cluster.run(25_000)
    assert cluster.quorate() == [leader]
    assert f"until {leader.name} has been fenced" in copy.member.cluster_state.left_out


def test_a_pair_without_fencing_follows_a_crashed_node_once_that_is_confirmed():
    cluster = started(2, properties=UNFENCED)
    cluster.power_off(2)
    cluster.readdress(cluster.machines[2])
    cluster.boot(2)
    cluster.run(10_000)
    assert "pcsx stonith confirm n2" in cluster.machines[2].node.member.cluster_state.left_out
    cluster.ask(1, ConfirmFence("n2"))
    cluster.until(
        lambda: is_whole(cluster) and hosts(cluster, 1)[1] == cluster.machines[2].host, 20_000
    )


def test_a_node_keeps_its_name_when_the_host_gets_another():
    cluster = started(3)
    machine = cluster.machines[2]
    cluster.kill(2)
    machine.name = "web02"
    cluster.boot(2)
    cluster.until(lambda: is_whole(cluster), 10_000)
    assert machine.node.member.local.executor.host.node == "n2"
    for request, name in ((NodeStop(), "n2"), (Destroy("sim"), "web02")):
        done = cluster.ask(2, request)
        cluster.until(lambda done=done: done.done, 10_000)
        call = cluster.ask(2, NodeInfo())
        cluster.run(10)
        assert call.ok["name"] == name
