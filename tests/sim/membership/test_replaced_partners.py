"""A node returns although every node that it knew was replaced, and the cluster's key changed."""

import pytest

from pcsx.protocol import ClusterForceNew, ClusterRejoin, NodeRemove, NodeStart, NodeStop
from pcsx.ring import admission_proofs
from tests.sim.cluster import Cluster
from tests.sim.outages import answer_to, is_complete, join_new_machine, started


def replace_node(cluster: Cluster, old: int) -> None:
    join_new_machine(cluster, by=old)
    remove_node(cluster, old)


def remove_node(cluster: Cluster, old: int) -> None:
    new = max(cluster.machines)
    assert "ok" in answer_to(cluster, old, NodeStop())
    assert "ok" in answer_to(cluster, new, NodeRemove(f"n{old}"))
    cluster.power_off(old)
    del cluster.machines[old]
    cluster.run(15_000)  # the old key is retired


def without_n2() -> Cluster:
    """Return a cluster in which n3 has replaced n1 while n2 was stopped."""
    cluster = started(2)
    cluster.run(1000)
    assert "ok" in answer_to(cluster, 2, NodeStop())
    replace_node(cluster, 1)
    assert not {*cluster.machines[3].disk.keys} & {cluster.psk}
    return cluster


def reboot(cluster: Cluster, id: int) -> None:
    cluster.power_off(id)
    cluster.machines[id].out = ""
    cluster.boot(id)


@pytest.mark.parametrize("replacements", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_node_returns_automatically(replacements: int):
    cluster = without_n2()
    if replacements == 2:
        replace_node(cluster, 3)
    reboot(cluster, 2)
    cluster.until(lambda: is_complete(cluster), 12_000)


def test_new_node_can_start_a_stopped_node_that_does_not_know_it():
    cluster = without_n2()
    assert "error" not in str(answer_to(cluster, 3, NodeStart(("n2",))))
    cluster.until(lambda: is_complete(cluster), 15_000)


@pytest.mark.slow
def test_node_returns_to_a_new_node_that_needs_its_vote():
    cluster = started(3)
    assert "ok" in answer_to(cluster, 2, NodeStop())
    for _ in range(3):
        join_new_machine(cluster, by=1)
    for old in (1, 3):
        remove_node(cluster, old)
    cluster.power_off(6)
    cluster.run(8000)
    reboot(cluster, 2)
    cluster.until(lambda: cluster.machines[2].node.member.cluster_state.quorum.quorate, 20_000)


@pytest.mark.slow
def test_node_rejoins_through_a_new_node_after_force_new():
    cluster = without_n2()
    join_new_machine(cluster, by=3)
    for id in (3, 4):
        cluster.power_off(id)
    cluster.boot(4)
    cluster.run(2000)
    assert "ok" in answer_to(cluster, 4, ClusterForceNew(("n2", "n3")))
    reboot(cluster, 2)
    cluster.until(lambda: cluster.machines[2].node.life_cycle.superseded_reason, 20_000)
    assert "ok" in answer_to(cluster, 2, ClusterRejoin())


def test_caller_without_a_valid_proof_cannot_start_or_inform_the_node(monkeypatch):
    cluster = started(2)
    cluster.run(1000)
    assert "ok" in answer_to(cluster, 2, NodeStop())
    with monkeypatch.context() as forging:
        forging.setattr(admission_proofs, "_mac", lambda *_: bytes(16))
        join_new_machine(cluster, by=1)
    assert "does not recognize this node" in str(answer_to(cluster, 3, NodeStart(("n2",))))
    cluster.run(6000)
    life_cycle = cluster.machines[2].node.life_cycle
    assert life_cycle.member is None
    assert life_cycle.with_announced_peers(life_cycle.stopped_config) == life_cycle.stopped_config
