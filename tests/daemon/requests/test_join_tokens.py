"""Join tokens are listed and revoked on any node, and end when a node is removed."""

from __future__ import annotations

import pytest

from pcsx import protocol as ask
from pcsx.ring.transport.first_trust import Token
from tests.sim.cluster import Cluster


@pytest.fixture
def made():
    made = Cluster(1, 3)
    made.boot()
    made.until(made.at_rest, 20_000)
    return made


def answer(made, at, request):
    call = made.ask(at, request)
    made.until(lambda: call.done, 20_000)
    made.run(500)
    return call.ok or call.replies[-1]


def valid(made, at):
    return [token["id"] for token in answer(made, at, ask.TokenList())["tokens"]]


def admission(made, token):
    return str(answer(made, 1, ask.NodeAdmit(token, "n4", ("10.0.0.4 5450",), "11" * 32)))


def test_a_revoked_token_admits_nobody_and_the_others_stay(made):
    ids = [answer(made, at, ask.ClusterToken())["id"] for at in (1, 2, 3)]
    assert valid(made, 2) == ids
    for at in (2, 3):
        assert "error" not in answer(made, at, ask.TokenRevoke(ids[at - 1]))
    assert valid(made, 1) == ids[:1]
    assert "revoked" in admission(made, ids[1])


def test_a_removal_ends_the_tokens_that_the_node_can_read_and_a_refused_one_none():
    made = Cluster(1, 3)
    made.boot()
    made.until(made.at_rest, 20_000)
    others, own = (answer(made, at, ask.ClusterToken()) for at in (1, 3))
    stored = made.machines[3].node.member.ledger.trust.to_json()
    assert others["id"] in str(stored)
    assert Token.from_text(others["token"]).shared.hex() not in str(stored)
    assert "error" in answer(made, 1, ask.NodeRemove("n3"))
    assert valid(made, 1) == [others["id"], own["id"]]
    made.power_off(3)
    made.run(20_000)
    assert answer(made, 2, ask.NodeRemove("n3", force=True)) == {"removed": "n3"}
    assert valid(made, 1) == [others["id"]]
    assert "revoked" in admission(made, own["id"])


def test_a_key_that_was_prepared_before_a_removal_never_becomes_active(made):
    made.power_off(3)
    made.run(5_000)
    answer(made, 1, ask.KeyRotate())
    members = [made.machines[id].node.member for id in (1, 2)]
    known = set(members[0].keys.rotation.keys)
    assert members[0].ledger.trust.pending and len(known) == 2
    answer(made, 1, ask.NodeRemove("n3", force=True))
    made.until(lambda: not any(known & set(each.keys.rotation.keys) for each in members), 60_000)
