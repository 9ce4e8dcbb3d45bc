"""The snapshot that a member sends to a joining node matches the log index that it claims."""

import pytest

from pcsx.daemon.state.ledger import Ledger
from pcsx.protocol import QuorumUpdate
from tests.sim.cluster import Cluster, set_property


@pytest.mark.parametrize("leads", [True, False])
def test_whole_state_asked_for_between_entries_that_were_committed_together(leads: bool):
    cluster = Cluster(1, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    members = [machine.node.member for machine in cluster.machines.values()]
    member = next(each for each in members if each.cluster_state.leading is leads)
    given = []
    first = member.ring.log.commit_index + 1

    def give() -> list:
        return member.take_snapshot(lambda state, _: given.append(state) or [])

    for index in range(first, first + 5):
        member.proposals.after(index, give)
    lead = cluster.machine_of(member.cluster_state.leader).id
    calls = [
        cluster.commit(lead, lambda tree, n=n: set_property(tree, f"x-{n}", "1")) for n in range(5)
    ]
    cluster.until(lambda: all(call.done for call in calls) and len(given) == 5, 10_000)
    assert [state.index for state in given] == list(range(first, first + 5))
    assert all(Ledger.restored(state.state).index == state.index for state in given)


def test_no_whole_state_is_given_while_the_voters_change():
    cluster = Cluster(1, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    leader = next(m for m in cluster.members() if m.node.member.cluster_state.leading)
    member = leader.node.member
    given = []

    cluster.ask(leader.id, QuorumUpdate((("votes.n3", "2"),)))
    cluster.until(lambda: member.ring.log.voters.joint is not None, 5000, 1)
    for index in range(member.ledger.index, member.ledger.index + 3):
        member.proposals.after(
            index, lambda: member.take_snapshot(lambda state, _: given.append(state) or [])
        )
    cluster.commit(leader.id, lambda tree: set_property(tree, "x", "1"))
    cluster.until(lambda: bool(given), 5000)
    cluster.run(1000)
    entries = member.ring.log.entries
    assert all(entries.voters_at(state.index).joint is None for state in given)
