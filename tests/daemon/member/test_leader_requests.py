"""Requests for the leader while the leader changes: done once, or told how to find out."""

from __future__ import annotations

import pytest

from pcsx.cib.properties.attributes import property_of
from pcsx.daemon.ports.member import MemberLost, NotLeading
from pcsx.daemon.routing.leader_requests import LEADER_WAIT_MS, LeaderRequest, LeaderRequests
from pcsx.protocol import ClusterRename, NodeStop
from tests.sim.cluster import Call, Cluster, set_property


def cluster() -> Cluster:
    made = Cluster(1, 3, profile="fast", properties=(("stonith-enabled", "false"),))
    made.boot()
    made.until(made.at_rest, 60_000)
    return made


def leader_of(made: Cluster) -> int:
    return next(m.id for m in made.members() if m.node.member.cluster_state.leading)


def changes(made: Cluster, id: int, count: int, step_ms: int) -> list[Call]:
    calls = []
    for number in range(count):
        calls.append(made.commit(id, lambda tree, n=number: set_property(tree, f"x-{n}", "1")))
        made.run(step_ms)
    return calls


@pytest.mark.sample(2)
@pytest.mark.parametrize("way", ["stopped", "lost"])
def test_every_change_is_made_while_the_leader_goes_away(way: str):
    made = cluster()
    leader = leader_of(made)
    asked = next(id for id in made.machines if id != leader)
    calls = changes(made, asked, 5, 7)
    if way == "stopped":
        made.ask(leader, NodeStop())
    else:
        made.power_off(leader)
    calls += changes(made, asked, 40, 53)
    made.until(lambda: all(call.done for call in calls), 30_000)
    assert [call.ok is not None for call in calls] == [True] * 45
    history = made.machines[asked].node.member.ledger.history.newest()
    made_by = [record.change.client_id for record in history]
    assert len(made_by) == len(set(made_by))


def test_change_on_the_leader_is_made_by_the_next_one():
    made = cluster()
    leader = leader_of(made)
    others = tuple(set(made.machines) - {leader})
    made.partition((leader,), others)
    call = made.commit(leader, lambda tree: set_property(tree, "x", "1"))
    made.until(lambda: not made.machines[leader].node.member.cluster_state.leading, 20_000)
    made.partition()
    made.until(lambda: call.done, 30_000)
    made.until(made.at_rest, 60_000)
    cibs = {property_of(m.node.member.ledger.replica.cib, "x") for m in made.members()}
    assert cibs == {"1" if call.ok else None}


def test_unknown_outcome_names_the_command_that_shows_it():
    made = cluster()
    leader = leader_of(made)
    asked = next(id for id in made.machines if id != leader)
    made.network.narrow |= {frozenset((leader, id)) for id in made.machines if id != leader}
    call = made.ask(asked, ClusterRename("other"))
    made.run(1)
    made.power_off(leader)
    made.until(lambda: call.done, 30_000)
    text = call.replies[-1]["error"]["message"]
    assert (
        text == f"n{leader} left the cluster before it could respond, "
        "so the outcome is unknown; check "
        "pcsx status"
    )


def test_outcome_stays_unknown_if_the_next_member_is_not_the_leader():
    made = cluster()
    asked = made.machines[leader_of(made) % 3 + 1]
    errors = [MemberLost("the leader was lost"), NotLeading("it is not the leader")]
    replies = []

    def forward(_leader, _text, _caller, answer, _now, straight):
        return answer(errors.pop(0), True)

    def answer(reply, _last):
        replies.append(reply)
        return []

    requests = LeaderRequests(asked.node.member.cluster_state, forward)
    now = asked.clock.now(made.now_ms)
    requests.ask(LeaderRequest(ClusterRename("other"), "", answer, repeatable=True), now)
    requests.tick(now)
    requests.tick(asked.clock.now(made.now_ms + LEADER_WAIT_MS))
    assert not errors and "the outcome is unknown" in str(replies[0])
