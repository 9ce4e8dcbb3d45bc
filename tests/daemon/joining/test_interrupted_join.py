"""A join that was interrupted is run again, without a command in between."""

import pytest

from pcsx.daemon.joining.join import BaseJoiner
from pcsx.protocol import ClusterJoin, ClusterToken, NodeAdmit
from pcsx.ring.transport.first_trust import Token, public_of
from tests.sim.cluster import Call, Cluster, identity_of


def start_cluster(count: int) -> Cluster:
    cluster = Cluster(1, count)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    return cluster


def done(cluster: Cluster, call: Call) -> Call:
    cluster.until(lambda: call.done, 60_000)
    return call


def token_of(cluster: Cluster, id: int) -> str:
    return done(cluster, cluster.ask(id, ClusterToken())).ok["token"]


def join(cluster: Cluster, token: str) -> Call:
    return cluster.ask(4, ClusterJoin(token, ("10.0.0.4",), 20_000))


def is_node(cluster: Cluster, name: str) -> bool:
    return cluster.machines[1].node.member.cluster_state.config.named(name) is not None


@pytest.mark.sample(2)
@pytest.mark.parametrize("same_token", [True, False])
def test_machine_that_was_admitted_and_never_heard_of_it_joins_again(same_token: bool):
    cluster = start_cluster(3)
    cluster.boot(cluster.add().id)
    token = token_of(cluster, 1)
    join(cluster, token)
    cluster.until(lambda: is_node(cluster, "n4"), 20_000, step_ms=1)
    cluster.kill(4)
    assert cluster.machines[4].disk.blank
    cluster.run(5000)
    cluster.boot(4)
    assert (
        done(cluster, join(cluster, token if same_token else token_of(cluster, 2))).ok is not None
    )
    cluster.until(lambda: len(cluster.members()) == 4 and cluster.at_rest(), 30_000)


def test_other_machine_of_that_name_is_refused():
    cluster = start_cluster(3)
    cluster.boot(cluster.add().id)
    token = Token.from_text(token_of(cluster, 1))
    key = public_of(identity_of(9))
    admitted = NodeAdmit(token.id.hex(), "n4", ("10.0.0.4 5450",), key.hex())
    assert done(cluster, cluster.ask(1, admitted)).ok == {"node": "n4"}
    refused = done(cluster, join(cluster, token_of(cluster, 1)))
    assert "pcsx cluster node remove n4." in refused.replies[-1]["error"]["hint"]


def test_copies_of_a_machine_never_share_an_id():
    cluster = start_cluster(3)
    first = cluster.add()
    second = cluster.add(identity_of(first.id))
    second.name = first.name
    cluster.boot(first.id, second.id)
    calls = [
        cluster.ask(each.id, ClusterJoin(token_of(cluster, 1), (f"10.0.0.{each.id}",), 20_000))
        for each in (first, second)
    ]
    for call in calls:
        done(cluster, call)
    cluster.run(20_000)
    inside = [m.node_id for m in (first, second) if m.node.member is not None]
    assert len(inside) == len(set(inside)) == 1


def test_second_client_waits_for_the_join_that_runs():
    cluster = start_cluster(1)
    cluster.boot(cluster.add().id)
    request = ClusterJoin(token_of(cluster, 1), ("10.0.0.2",), 20_000)
    first = cluster.ask(2, request)
    second = cluster.ask(2, request)
    assert done(cluster, second).ok is not None and done(cluster, first).ok == second.ok


def test_join_that_waits_for_the_ring_is_run_again():
    cluster = start_cluster(1)
    cluster.boot(cluster.add().id)
    token = token_of(cluster, 1)
    first = cluster.ask(2, ClusterJoin(token, ("10.0.0.2",), 2_000))
    cluster.until(lambda: cluster.machines[2].node.member is not None, 20_000, step_ms=1)
    cluster.partition((1,), (2,))
    assert "will keep trying" in done(cluster, first).replies[-1]["error"]["hint"]
    again = cluster.ask(2, ClusterJoin(token, ("10.0.0.2",), 20_000))
    cluster.partition()
    assert done(cluster, again).ok is not None


def test_join_that_times_out_waiting_for_the_ring_closes_its_connection(monkeypatch):
    joiners: list[BaseJoiner] = []
    monkeypatch.setattr(
        BaseJoiner, "on_cluster_state", lambda joiner, *_, **__: joiners.append(joiner) or []
    )
    cluster = start_cluster(1)
    cluster.boot(cluster.add().id)
    call = done(cluster, cluster.ask(2, ClusterJoin(token_of(cluster, 1), ("10.0.0.2",), 2_000)))
    assert "will keep trying" in call.replies[-1]["error"]["hint"]
    assert not joiners[-1]._dialogue.is_open


@pytest.mark.sample(3)
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_five_nodes_join_at_the_same_moment(seed: int):
    cluster = Cluster(seed, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    new = [cluster.add().id for _ in range(5)]
    cluster.boot(*new)
    tokens = [token_of(cluster, 1 + number % 3) for number in range(5)]
    calls = [
        cluster.ask(id, ClusterJoin(token, (f"10.0.0.{id}",), 20_000))
        for id, token in zip(new, tokens, strict=True)
    ]
    assert all(done(cluster, call).ok is not None for call in calls)
    cluster.until(lambda: len(cluster.members()) == 8 and cluster.at_rest(), 30_000)


def test_member_without_quorum_is_reported_at_once_that_it_is_in_the_cluster():
    cluster = start_cluster(3)
    token = token_of(cluster, 1)
    cluster.partition((1,), (2, 3))
    cluster.run(10_000)
    call = cluster.ask(1, ClusterJoin(token, (), 20_000))
    cluster.run(1000)
    assert call.replies[-1]["error"]["facts"]["findings"][0]["code"] == "in-this-cluster"
