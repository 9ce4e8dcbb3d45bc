"""Administrators change a cluster during faults: no invariant breaks, and each gets an answer."""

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
from tests.sim.cluster_faults import Scene
from tests.sim.faults import Faults
from tests.sim.judge import Violation
from tests.sim.swarm.generator import draw

pytestmark = pytest.mark.gate


@pytest.mark.parametrize("seed", range(1, 13))
@pytest.mark.sample(6)
def test_no_administrator_breaks_an_invariant(seed: int):
    Chaos(draw(seed, ["administrators"])).run()


def cluster_of(count: int, **more: Any) -> Cluster:
    cluster = Cluster(1, count, profile="fast", resources=RESOURCES, **more)
    cluster.judge.exclusive = {"vip", "web", "db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    return cluster


def done(cluster: Cluster, call: Call, within_ms: int = 30_000) -> Call:
    cluster.until(lambda: call.done, within_ms)
    return call


def join(cluster: Cluster, id: int) -> Call:
    """Have machine *id* join by a token of machine 1."""
    token = done(cluster, cluster.ask(1, ClusterToken()))
    assert token.ok is not None, token.replies
    return done(cluster, cluster.ask(id, ClusterJoin(token.ok["token"], (f"10.0.0.{id}",), 20_000)))


def test_a_node_that_another_removed_joins_again():
    cluster = cluster_of(4)
    done(cluster, cluster.ask(1, NodeStop("n3")))
    cluster.until(lambda: cluster.machines[3].node.member is None, 20_000)
    cluster.run(3000)
    removed = done(cluster, cluster.ask(1, NodeRemove("n3")))
    assert removed.ok is not None, removed.replies
    cluster.kill(3)
    cluster.machines[3].out = ""
    cluster.boot(3)
    cluster.until(lambda: cluster.machines[3].disk.blank, 60_000)
    joined = join(cluster, 3)
    assert joined.ok is not None, joined.replies
    cluster.until(lambda: len(cluster.members()) == 4 and cluster.at_rest(), 30_000)
    assert cluster.machines[3].node_id == 5


# --- the checkers are checked ---------------------------------------------------------------------


def test_nodes_that_join_at_the_same_moment_get_an_id_each():
    cluster = cluster_of(2, faults=Faults(sync_ms=(100, 100)))
    new = [cluster.add().id for _ in range(4)]
    cluster.boot(*new)
    tokens = [done(cluster, cluster.ask(1, ClusterToken())).ok["token"] for _ in new]
    calls = [
        cluster.ask(id, ClusterJoin(token, (f"10.0.0.{id}",), 20_000))
        for id, token in zip(new, tokens, strict=True)
    ]
    cluster.until(lambda: all(call.done for call in calls), 30_000)
    cluster.run(1000)
    member = cluster.machines[1].node.member
    ring = [(str(node.id), str(node.name)) for node in member.cluster_state.config.nodes]
    assert sorted(ring) == members_of(member.ledger.replica.cib)


def test_votes_changed_without_a_joint_change_are_caught(monkeypatch: pytest.MonkeyPatch):
    """A rule broken on purpose: who counts is changed in one step."""
    monkeypatch.setattr(reconfiguration, "is_voters_change", lambda *_: False)
    cluster = cluster_of(3)
    with pytest.raises(Violation, match="S10 quorums meet"):
        done(cluster, cluster.ask(1, QuorumUpdate((("votes.n3", "3"),))))


@pytest.mark.parametrize("forgets", [False, True])
@pytest.mark.sample(2)
def test_a_change_that_is_never_answered_is_caught(forgets: bool, monkeypatch: pytest.MonkeyPatch):
    """A rule broken on purpose: a leader that lost touch forgets what it was asked."""
    if forgets:
        monkeypatch.setattr(
            Elections, "_abandon_proposal", lambda self, index: self._state.tickets.pop(index)
        )
    alone = (("stonith-enabled", "false"), ("unfenced-takeover", "never"))
    cluster = cluster_of(3, properties=alone)
    people = Administrators(Scene(cluster, Random(1)), Random(1))
    leader = cluster.machine_of(cluster.machines[1].node.member.cluster_state.leader)
    cluster.partition((leader.id,), tuple(set(cluster.machines) - {leader.id}))
    for number in range(40):
        call = cluster.commit(leader.id, lambda tree, n=number: set_property(tree, f"x-{n}", "1"))
        people._remember(call, leader)
    cluster.run(12_000)
    cluster.partition()
    cluster.run(ANSWER_MS)
    assert bool(people.unanswered()) is forgets
