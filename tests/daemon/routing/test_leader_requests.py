"""During a leader change, a request runs once, or the client learns how to check its outcome."""

import pytest

from pcsx.cib.properties.attributes import property_of
from pcsx.daemon.ports.member import MemberLost, NotLeading
from pcsx.daemon.routing.leader_requests import LEADER_WAIT_MS, LeaderRequest, LeaderRequests
from pcsx.protocol import ClusterRename, NodeStop
from tests.sim.cluster import Call, Cluster, set_property


def start_cluster() -> Cluster:
    cluster = Cluster(1, 3, profile="fast", properties=(("stonith-enabled", "false"),))
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    return cluster


def leader_of(cluster: Cluster) -> int:
    return next(m.id for m in cluster.members() if m.node.member.cluster_state.leading)


def changes(cluster: Cluster, id: int, count: int, step_ms: int) -> list[Call]:
    calls = []
    for number in range(count):
        calls.append(cluster.commit(id, lambda tree, n=number: set_property(tree, f"x-{n}", "1")))
        cluster.run(step_ms)
    return calls


@pytest.mark.sample(2)
@pytest.mark.parametrize("way", ["stopped", "lost"])
def test_every_change_is_made_while_the_leader_goes_away(way: str):
    cluster = start_cluster()
    leader = leader_of(cluster)
    asked = next(id for id in cluster.machines if id != leader)
    calls = changes(cluster, asked, 5, 7)
    if way == "stopped":
        cluster.ask(leader, NodeStop())
    else:
        cluster.power_off(leader)
    calls += changes(cluster, asked, 40, 53)
    cluster.until(lambda: all(call.done for call in calls), 30_000)
    assert [call.ok is not None for call in calls] == [True] * 45
    history = cluster.machines[asked].node.member.ledger.history.newest()
    made_by = [record.change.client_id for record in history]
    assert len(made_by) == len(set(made_by))


def test_change_on_the_leader_is_made_by_the_next_one():
    cluster = start_cluster()
    leader = leader_of(cluster)
    others = tuple(set(cluster.machines) - {leader})
    cluster.partition((leader,), others)
    call = cluster.commit(leader, lambda tree: set_property(tree, "x", "1"))
    cluster.until(lambda: not cluster.machines[leader].node.member.cluster_state.leading, 20_000)
    cluster.partition()
    cluster.until(lambda: call.done, 30_000)
    cluster.until(cluster.at_rest, 60_000)
    cibs = {property_of(m.node.member.ledger.replica.cib, "x") for m in cluster.members()}
    assert cibs == {"1" if call.ok else None}


def test_unknown_outcome_names_the_command_that_shows_it():
    cluster = start_cluster()
    leader = leader_of(cluster)
    asked = next(id for id in cluster.machines if id != leader)
    cluster.network.narrow |= {frozenset((leader, id)) for id in cluster.machines if id != leader}
    call = cluster.ask(asked, ClusterRename("other"))
    cluster.run(1)
    cluster.power_off(leader)
    cluster.until(lambda: call.done, 30_000)
    text = call.replies[-1]["error"]["message"]
    assert (
        text == f"n{leader} left the cluster before it could respond, "
        "so the outcome is unknown; check "
        "pcsx status"
    )


def test_outcome_stays_unknown_if_the_next_member_is_not_the_leader():
    cluster = start_cluster()
    asked = cluster.machines[leader_of(cluster) % 3 + 1]
    errors = [MemberLost("the leader was lost"), NotLeading("it is not the leader")]
    replies = []

    def forward(_leader, _text, _caller, answer, _now, straight):
        return answer(errors.pop(0), True)

    def answer(reply, _last):
        replies.append(reply)
        return []

    requests = LeaderRequests(asked.node.member.cluster_state, forward)
    now = asked.clock.now(cluster.now_ms)
    requests.ask(LeaderRequest(ClusterRename("other"), "", answer, repeatable=True), now)
    requests.tick(now)
    requests.tick(asked.clock.now(cluster.now_ms + LEADER_WAIT_MS))
    assert not errors and "the outcome is unknown" in str(replies[0])
