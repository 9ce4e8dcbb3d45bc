"""A removed node's key opens nothing from the commit on, also where the disk is busy."""

from __future__ import annotations

import pytest

from pcsx.daemon.events import HeartSays
from pcsx.daemon.joining import unknown_callers
from pcsx.daemon.ports.dialogue import DialogueStep
from pcsx.protocol import KeyRotate, KeyStatus, NodeRemove, QuorumInfo
from pcsx.ring.transport.frames import UnknownCaller
from tests.sim.cluster import Cluster


def test_removed_node_is_unknown_to_a_heart_whose_disk_is_slow():
    made = Cluster(1, 4, profile="fast", properties=(("stonith-enabled", "false"),))
    made.boot()
    made.until(made.at_rest, 60_000)
    made.power_off(4)
    made.run(5000)
    slow = made.machines[2 if made.machines[1].node.member.cluster_state.leader != 2 else 3]
    slow.disk.slow_ms = 2000
    made.ask(1, NodeRemove("n4", force=True))
    config = slow.node.member.cluster_state
    made.until(lambda: config.config.named("n4") is None, 20_000, step_ms=1)
    made.run(1)
    assert slow.pending
    assert 4 not in slow.heart.ring.peers


def without_n4(seed: int = 1) -> Cluster:
    """Return four nodes, of which n4 is off."""
    made = Cluster(seed, 4, profile="fast", properties=(("stonith-enabled", "false"),))
    made.boot()
    made.until(made.at_rest, 60_000)
    made.power_off(4)
    made.run(3000)
    return made


def member_of(made: Cluster, id: int):
    return made.machines[id].node.member


def answer(made: Cluster, id: int, request) -> dict:
    call = made.ask(id, request)
    made.until(lambda: call.done, 5000, step_ms=1)
    return call.ok


@pytest.mark.sample(3)
@pytest.mark.parametrize("moment", ["removed", "prepared", "rotating"])
def test_key_is_changed_although_the_leader_crashes(moment):
    made = without_n4()
    leader = member_of(made, 1).cluster_state.leader
    others = sorted({1, 2, 3} - {leader})
    first = member_of(made, leader)
    if moment == "rotating":
        answer(made, leader, KeyRotate())
    old = set(first.keys.rotation.keys)
    made.ask(leader, NodeRemove("n4", force=True))
    made.until(lambda: first.cluster_state.config.named("n4") is None, 5000, step_ms=1)
    if moment == "prepared":
        made.until(lambda: bool(first.ledger.trust.pending), 5000, step_ms=1)
    made.power_off(leader)
    made.run(3000)
    assert answer(made, others[0], KeyStatus())["stage"] != "settled"
    made.boot(leader)
    made.until(lambda: not member_of(made, others[0]).ledger.trust.pending, 20_000)
    made.run(15_000)
    (keys,) = {member_of(made, id).keys.rotation.keys for id in (1, 2, 3)}
    assert len(keys) == 1 and old.isdisjoint(keys)
    assert answer(made, leader, KeyStatus())["stage"] == "settled"
    assert "exposed_keys" not in answer(made, leader, QuorumInfo())["options"]


def test_key_of_a_removed_node_does_not_pass_for_a_new_node(monkeypatch):
    made = without_n4()
    member = member_of(made, 1)
    (old,) = member.keys.rotation.keys
    answer(made, 1, NodeRemove("n4", force=True))
    made.until(lambda: member.ledger.trust.overlaps, 5000)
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
        since = len(made.story)
        made.hand(made.machines[1], HeartSays(UnknownCaller(id, "192.0.2.99", 5450)))
        made.run(4000)
        return any("has a newer version of this cluster" in line for line in made.story[since:])

    assert not is_believed(7, old)
    assert is_believed(8, new)
