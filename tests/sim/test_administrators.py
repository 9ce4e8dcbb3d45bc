"""Administrators at work in a cluster in trouble: no invariant breaks, and each is answered."""

from __future__ import annotations

from random import Random
from typing import Any

import pytest

from pcsx.cib.nodes.members import members_of
from pcsx.protocol import ClusterJoin, ClusterToken, NodeRemove, NodeStop, QuorumUpdate
from pcsx.ring.log import reconfiguration
from pcsx.ring.log.elections import Elections
from tests.sim.administrators import ANSWER_MS, Administrators
from tests.sim.chaos import RESOURCES, Chaos
from tests.sim.cluster import Call, Cluster, set_property
from tests.sim.faults import Faults
from tests.sim.judge import Violation
from tests.sim.swarm.generator import draw
from tests.sim.trouble import Scene

pytestmark = pytest.mark.gate


@pytest.mark.parametrize("seed", range(1, 13))
@pytest.mark.sample(6)
def test_no_administrator_breaks_an_invariant(seed: int):
    Chaos(draw(seed, ["administrators"])).run()


def cluster_of(count: int, **more: Any) -> Cluster:
    made = Cluster(1, count, profile="fast", resources=RESOURCES, **more)
    made.judge.exclusive = {"vip", "web", "db"}
    made.boot()
    made.until(made.at_rest, 60_000)
    return made


def done(made: Cluster, call: Call, within_ms: int = 30_000) -> Call:
    made.until(lambda: call.done, within_ms)
    return call


def join(made: Cluster, id: int) -> Call:
    """Have machine *id* join by a token of machine 1."""
    token = done(made, made.ask(1, ClusterToken()))
    assert token.ok is not None, token.replies
    return done(made, made.ask(id, ClusterJoin(token.ok["token"], (f"10.0.0.{id}",), 20_000)))


def test_a_node_that_another_removed_joins_again():
    made = cluster_of(4)
    done(made, made.ask(1, NodeStop("n3")))
    made.until(lambda: made.machines[3].node.member is None, 20_000)
    made.run(3000)
    removed = done(made, made.ask(1, NodeRemove("n3")))
    assert removed.ok is not None, removed.replies
    made.kill(3)
    made.machines[3].out = ""
    made.boot(3)
    made.until(lambda: made.machines[3].disk.blank, 60_000)
    joined = join(made, 3)
    assert joined.ok is not None, joined.replies
    made.until(lambda: len(made.members()) == 4 and made.at_rest(), 30_000)
    assert made.machines[3].node_id == 5


# --- the checkers are checked ---------------------------------------------------------------------


def test_nodes_that_join_at_the_same_moment_get_an_id_each():
    made = cluster_of(2, faults=Faults(sync_ms=(100, 100)))
    new = [made.add().id for _ in range(4)]
    made.boot(*new)
    tokens = [done(made, made.ask(1, ClusterToken())).ok["token"] for _ in new]
    calls = [
        made.ask(id, ClusterJoin(token, (f"10.0.0.{id}",), 20_000))
        for id, token in zip(new, tokens, strict=True)
    ]
    made.until(lambda: all(call.done for call in calls), 30_000)
    made.run(1000)
    member = made.machines[1].node.member
    ring = [(str(node.id), str(node.name)) for node in member.cluster_state.config.nodes]
    assert sorted(ring) == members_of(member.ledger.replica.cib)


def test_votes_changed_without_a_joint_change_are_caught(monkeypatch: pytest.MonkeyPatch):
    """A rule broken on purpose: who counts is changed in one step."""
    monkeypatch.setattr(reconfiguration, "is_voters_change", lambda *_: False)
    made = cluster_of(3)
    with pytest.raises(Violation, match="S10 quorums meet"):
        done(made, made.ask(1, QuorumUpdate((("votes.n3", "3"),))))


@pytest.mark.parametrize("forgets", [False, True])
@pytest.mark.sample(2)
def test_a_change_that_is_never_answered_is_caught(forgets: bool, monkeypatch: pytest.MonkeyPatch):
    """A rule broken on purpose: a leader that lost touch forgets what it was asked."""
    if forgets:
        monkeypatch.setattr(
            Elections, "_abandon_proposal", lambda self, index: self._state.tickets.pop(index)
        )
    alone = (("stonith-enabled", "false"), ("unfenced-takeover", "never"))
    made = cluster_of(3, properties=alone)
    people = Administrators(Scene(made, Random(1)), Random(1))
    leader = made.machine_of(made.machines[1].node.member.cluster_state.leader)
    made.partition((leader.id,), tuple(set(made.machines) - {leader.id}))
    for number in range(40):
        call = made.commit(leader.id, lambda tree, n=number: set_property(tree, f"x-{n}", "1"))
        people._remember(call, leader)
    made.run(12_000)
    made.partition()
    made.run(ANSWER_MS)
    assert bool(people.unanswered()) is forgets
