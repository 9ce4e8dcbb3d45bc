"""A removed node's key is rejected from the commit on, even while the disk is busy."""

import pytest

from pcsx.daemon.joining import unknown_callers
from pcsx.daemon.ports.dialogue import DialogueStep
from pcsx.protocol import KeyRotate, KeyStatus, NodeRemove, QuorumInfo
from pcsx.ring.port import FromHeart
from pcsx.ring.transport.frames import UnknownCaller
from tests.sim.cluster import Cluster


def test_removed_node_is_unknown_to_a_heart_whose_disk_is_slow():
    cluster = Cluster(1, 4, profile="fast", properties=(("stonith-enabled", "false"),))
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    cluster.power_off(4)
    cluster.run(5000)
    slow = cluster.machines[2 if cluster.machines[1].node.member.cluster_state.leader != 2 else 3]
    slow.disk.slow_ms = 2000
    cluster.ask(1, NodeRemove("n4", force=True))
    config = slow.node.member.cluster_state
    cluster.until(lambda: config.config.named("n4") is None, 20_000, step_ms=1)
    cluster.run(1)
    assert slow.pending
    assert 4 not in slow.heart.ring.peers


def without_n4(seed: int = 1) -> Cluster:
    """Return four nodes, of which n4 is off."""
    cluster = Cluster(seed, 4, profile="fast", properties=(("stonith-enabled", "false"),))
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    cluster.power_off(4)
    cluster.run(3000)
    return cluster


def member_of(cluster: Cluster, id: int):
    return cluster.machines[id].node.member


def answer(cluster: Cluster, id: int, request) -> dict:
    call = cluster.ask(id, request)
    cluster.until(lambda: call.done, 5000, step_ms=1)
    return call.ok


@pytest.mark.sample(3)
@pytest.mark.parametrize("moment", ["removed", "prepared", "rotating"])
def test_key_is_changed_although_the_leader_crashes(moment):
    cluster = without_n4()
    leader = member_of(cluster, 1).cluster_state.leader
    others = sorted({1, 2, 3} - {leader})
    first = member_of(cluster, leader)
    if moment == "rotating":
        answer(cluster, leader, KeyRotate())
    old = set(first.keys.rotation.keys)
    cluster.ask(leader, NodeRemove("n4", force=True))
    cluster.until(lambda: first.cluster_state.config.named("n4") is None, 5000, step_ms=1)
    if moment == "prepared":
        cluster.until(lambda: bool(first.ledger.trust.pending), 5000, step_ms=1)
    cluster.power_off(leader)
    cluster.run(3000)
    assert answer(cluster, others[0], KeyStatus())["stage"] != "settled"
    cluster.boot(leader)
    cluster.until(lambda: not member_of(cluster, others[0]).ledger.trust.pending, 20_000)
    cluster.run(15_000)
    (keys,) = {member_of(cluster, id).keys.rotation.keys for id in (1, 2, 3)}
    assert len(keys) == 1 and old.isdisjoint(keys)
    assert answer(cluster, leader, KeyStatus())["stage"] == "settled"
    assert "exposed_keys" not in answer(cluster, leader, QuorumInfo())["options"]


def test_key_of_a_removed_node_does_not_pass_for_a_new_node(monkeypatch):
    cluster = without_n4()
    member = member_of(cluster, 1)
    (old,) = member.keys.rotation.keys
    answer(cluster, 1, NodeRemove("n4", force=True))
    cluster.until(lambda: member.ledger.trust.overlaps, 5000)
    new = member.keys.rotation.keys[0]
    config = member.cluster_state.config
    assert old in member.keys.rotation.keys

    def is_believed(id: int, key: bytes) -> bool:
        """Have the unknown node *id* call, and answer with *key* and a later configuration."""
        reply = {"keys": [key.hex()], "index": 10_000, "config": config.to_bytes().hex()}

        class Answered(unknown_callers.Dialogue):
            def step(self, _event):
                return DialogueStep(message=reply)

        monkeypatch.setattr(unknown_callers, "Dialogue", Answered)
        since = len(cluster.trace)
        cluster.deliver(cluster.machines[1], FromHeart(UnknownCaller(id, "192.0.2.99", 5450)))
        cluster.run(4000)
        return any("has a newer version of this cluster" in line for line in cluster.trace[since:])

    assert not is_believed(7, old)
    assert is_believed(8, new)
