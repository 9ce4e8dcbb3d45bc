"""A cluster, or its only node, moves to another network."""

import pytest

from pcsx.daemon.events import Load
from pcsx.protocol import ClusterToken, LinkChange, NodeStop, QuorumInfo
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.membership.new_network_support import move
from tests.sim.outages import (
    answer_to,
    is_complete,
    join_new_machine,
    problems_on,
    restart_all,
    started,
)


def update(cluster: Cluster, on: int, **hosts: str) -> dict:
    hosts = {machine.name: machine.host for machine in cluster.machines.values()} | hosts
    return answer_to(cluster, on, LinkChange("update", 0, tuple(hosts.items())))


def has_moved(cluster: Cluster) -> bool:
    hosts = [machine.host for machine in cluster.machines.values()]
    return is_complete(cluster) and all(
        [node.addresses[0].host for node in machine.node.member.cluster_state.config.nodes] == hosts
        for machine in cluster.machines.values()
    )


@pytest.mark.parametrize("count", [2, pytest.param(3, marks=pytest.mark.slow)])
def test_cluster_takes_new_addresses_without_quorum_and_fences_nobody(count: int):
    cluster = started(count, properties=(), resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    move(cluster)
    cluster.run(30_000)
    (problem,) = problems_on(cluster, 2, "address 10.0.0.2 of node n2 (link 0) is not assigned")
    assert problem["next"].startswith("pcsx cluster link update 0 n1=ADDRESS n2=ADDRESS")
    assert update(cluster, 2)["ok"]["pending"]
    cluster.until(lambda: has_moved(cluster), 15_000)
    assert not cluster.judge.fencings and not problems_on(cluster, 2, "address")
    assert not answer_to(cluster, 2, QuorumInfo())["ok"]["uncommitted_addresses"]


@pytest.mark.parametrize("on", [1, 2])
def test_two_nodes_that_were_shut_down_in_turn_take_new_addresses(on: int):
    cluster = started(2)
    answer_to(cluster, 2, NodeStop())
    move(cluster)
    assert problems_on(cluster, on, "is not assigned to any local interface")
    assert "ok" in update(cluster, on)
    cluster.until(lambda: has_moved(cluster), 20_000)


def test_node_that_boots_late_gets_the_new_addresses_from_a_node_without_quorum():
    cluster = started(3)
    move(cluster, boot=(1, 2))
    update(cluster, 1)
    cluster.run(12_000)
    restart_all(cluster, boot=(1, 3))
    cluster.until(lambda: cluster.machines[3].node.member.cluster_state.quorum.quorate, 20_000)
    cluster.boot(2)
    cluster.until(lambda: has_moved(cluster), 20_000)


def test_mistyped_address_is_corrected_by_repeating_the_command():
    cluster = started(2)
    move(cluster)
    update(cluster, 1, n2="10.0.98.2")
    cluster.run(8000)
    assert answer_to(cluster, 1, QuorumInfo())["ok"]["uncommitted_addresses"]
    update(cluster, 1)
    cluster.until(lambda: has_moved(cluster), 20_000)


def test_node_that_has_its_address_changes_no_link_without_quorum():
    cluster = started(3)
    restart_all(cluster, boot=(1,))
    cluster.run(1000)
    reply = answer_to(cluster, 1, LinkChange("update", 0, (("n1", "10.0.99.1"),)))
    assert reply["error"]["code"] == "no-quorum"
    assert not cluster.machines[1].node.member.ring.new_addresses


@pytest.mark.parametrize("reboots", [False, True])
def test_single_node_reports_its_lost_address_and_issues_tokens_for_the_new_one(reboots: bool):
    cluster = started(1)
    if reboots:
        move(cluster)
    else:
        cluster.readdress(cluster.machines[1])
    assert "link update 0 n1=" in answer_to(cluster, 1, ClusterToken())["error"]["hint"]
    cluster.run(31_000)
    cluster.deliver(cluster.machines[1], Load(0, 1))
    cluster.run(100)
    assert problems_on(cluster, 1, "address 10.0.0.1 of node n1 (link 0) is not assigned")
    assert "ok" in update(cluster, 1)
    assert not problems_on(cluster, 1, "address")
    join_new_machine(cluster, by=1)
    assert is_complete(cluster)
