"""A join that was interrupted is run again, without a command in between."""

from __future__ import annotations

import pytest

from pcsx.daemon.joining.join import BaseJoiner
from pcsx.protocol import ClusterJoin, ClusterToken, NodeAdmit
from pcsx.ring.transport.first_trust import Token, public_of
from tests.sim.cluster import Call, Cluster, identity_of


def cluster(count: int) -> Cluster:
    made = Cluster(1, count)
    made.boot()
    made.until(made.at_rest, 60_000)
    return made


def done(made: Cluster, call: Call) -> Call:
    made.until(lambda: call.done, 60_000)
    return call


def token_of(made: Cluster, id: int) -> str:
    return done(made, made.ask(id, ClusterToken())).ok["token"]


def join(made: Cluster, token: str) -> Call:
    return made.ask(4, ClusterJoin(token, ("10.0.0.4",), 20_000))


def is_node(made: Cluster, name: str) -> bool:
    return made.machines[1].node.member.cluster_state.config.named(name) is not None


@pytest.mark.sample(2)
@pytest.mark.parametrize("same_token", [True, False])
def test_machine_that_was_admitted_and_never_heard_of_it_joins_again(same_token: bool):
    made = cluster(3)
    made.boot(made.add().id)
    token = token_of(made, 1)
    join(made, token)
    made.until(lambda: is_node(made, "n4"), 20_000, step_ms=1)
    made.kill(4)
    assert made.machines[4].disk.blank
    made.run(5000)
    made.boot(4)
    assert done(made, join(made, token if same_token else token_of(made, 2))).ok is not None
    made.until(lambda: len(made.members()) == 4 and made.at_rest(), 30_000)


def test_other_machine_of_that_name_is_refused():
    made = cluster(3)
    made.boot(made.add().id)
    token = Token.from_text(token_of(made, 1))
    key = public_of(identity_of(9))
    admitted = NodeAdmit(token.id.hex(), "n4", ("10.0.0.4 5450",), key.hex())
    assert done(made, made.ask(1, admitted)).ok == {"node": "n4"}
    refused = done(made, join(made, token_of(made, 1)))
    assert "pcsx cluster node remove n4." in refused.replies[-1]["error"]["hint"]


def test_copies_of_a_machine_never_share_an_id():
    made = cluster(3)
    first = made.add()
    second = made.add(identity_of(first.id))
    second.name = first.name
    made.boot(first.id, second.id)
    calls = [
        made.ask(each.id, ClusterJoin(token_of(made, 1), (f"10.0.0.{each.id}",), 20_000))
        for each in (first, second)
    ]
    for call in calls:
        done(made, call)
    made.run(20_000)
    inside = [m.node_id for m in (first, second) if m.node.member is not None]
    assert len(inside) == len(set(inside)) == 1


def test_second_client_waits_for_the_join_that_runs():
    made = cluster(1)
    made.boot(made.add().id)
    request = ClusterJoin(token_of(made, 1), ("10.0.0.2",), 20_000)
    first = made.ask(2, request)
    second = made.ask(2, request)
    assert done(made, second).ok is not None and done(made, first).ok == second.ok


def test_join_that_waits_for_the_ring_is_run_again():
    made = cluster(1)
    made.boot(made.add().id)
    token = token_of(made, 1)
    first = made.ask(2, ClusterJoin(token, ("10.0.0.2",), 2_000))
    made.until(lambda: made.machines[2].node.member is not None, 20_000, step_ms=1)
    made.partition((1,), (2,))
    assert "will keep trying" in done(made, first).replies[-1]["error"]["hint"]
    again = made.ask(2, ClusterJoin(token, ("10.0.0.2",), 20_000))
    made.partition()
    assert done(made, again).ok is not None


def test_join_that_times_out_waiting_for_the_ring_closes_its_connection(monkeypatch):
    joiners: list[BaseJoiner] = []
    monkeypatch.setattr(
        BaseJoiner, "on_cluster_state", lambda joiner, *_, **__: joiners.append(joiner) or []
    )
    made = cluster(1)
    made.boot(made.add().id)
    call = done(made, made.ask(2, ClusterJoin(token_of(made, 1), ("10.0.0.2",), 2_000)))
    assert "will keep trying" in call.replies[-1]["error"]["hint"]
    assert not joiners[-1]._dialogue.is_open


@pytest.mark.sample(3)
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_five_nodes_join_at_the_same_moment(seed: int):
    made = Cluster(seed, 3)
    made.boot()
    made.until(made.at_rest, 60_000)
    new = [made.add().id for _ in range(5)]
    made.boot(*new)
    tokens = [token_of(made, 1 + number % 3) for number in range(5)]
    calls = [
        made.ask(id, ClusterJoin(token, (f"10.0.0.{id}",), 20_000))
        for id, token in zip(new, tokens, strict=True)
    ]
    assert all(done(made, call).ok is not None for call in calls)
    made.until(lambda: len(made.members()) == 8 and made.at_rest(), 30_000)


def test_member_without_quorum_is_told_at_once_that_it_is_in_the_cluster():
    made = cluster(3)
    token = token_of(made, 1)
    made.partition((1,), (2, 3))
    made.run(10_000)
    call = made.ask(1, ClusterJoin(token, (), 20_000))
    made.run(1000)
    assert call.replies[-1]["error"]["facts"]["findings"][0]["code"] == "in-this-cluster"
