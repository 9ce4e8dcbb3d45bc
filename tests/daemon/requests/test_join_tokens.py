"""Join tokens are listed and revoked on any node, and end when a node is removed."""

import pytest

from pcsx import protocol as ask
from pcsx.ring.transport.first_trust import Token
from tests.sim.cluster import Cluster


@pytest.fixture
def cluster():
    cluster = Cluster(1, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    return cluster


def answer(cluster, at, request):
    call = cluster.ask(at, request)
    cluster.until(lambda: call.done, 20_000)
    cluster.run(500)
    return call.ok or call.replies[-1]


def valid(cluster, at):
    return [token["id"] for token in answer(cluster, at, ask.TokenList())["tokens"]]


def admission(cluster, token):
    return str(answer(cluster, 1, ask.NodeAdmit(token, "n4", ("10.0.0.4 5450",), "11" * 32)))


def test_a_revoked_token_admits_nobody_and_the_others_stay(cluster):
    ids = [answer(cluster, at, ask.ClusterToken())["id"] for at in (1, 2, 3)]
    assert valid(cluster, 2) == ids
    for at in (2, 3):
        assert "error" not in answer(cluster, at, ask.TokenRevoke(ids[at - 1]))
    assert valid(cluster, 1) == ids[:1]
    assert "revoked" in admission(cluster, ids[1])


def test_a_removal_ends_the_tokens_that_the_node_can_read_and_a_refused_one_none():
    cluster = Cluster(1, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    others, own = (answer(cluster, at, ask.ClusterToken()) for at in (1, 3))
    stored = cluster.machines[3].node.member.ledger.trust.to_json()
    assert others["id"] in str(stored)
    assert Token.from_text(others["token"]).shared.hex() not in str(stored)
    assert "error" in answer(cluster, 1, ask.NodeRemove("n3"))
    assert valid(cluster, 1) == [others["id"], own["id"]]
    cluster.power_off(3)
    cluster.run(20_000)
    assert answer(cluster, 2, ask.NodeRemove("n3", force=True)) == {"removed": "n3"}
    assert valid(cluster, 1) == [others["id"]]
    assert "revoked" in admission(cluster, own["id"])


def test_a_key_that_was_prepared_before_a_removal_never_becomes_active(cluster):
    cluster.power_off(3)
    cluster.run(5_000)
    answer(cluster, 1, ask.KeyRotate())
    members = [cluster.machines[id].node.member for id in (1, 2)]
    known = set(members[0].keys.rotation.keys)
    assert members[0].ledger.trust.pending and len(known) == 2
    answer(cluster, 1, ask.NodeRemove("n3", force=True))
    cluster.until(lambda: not any(known & set(each.keys.rotation.keys) for each in members), 60_000)
