"""Racing changes of the ring's configuration are all answered, and crash no daemon."""

import pytest

from pcsx.protocol import ClusterToken, NodeAdmit, NodeRemove, QuorumUpdate
from pcsx.ring.transport.first_trust import Token
from tests.sim.cluster import Cluster


@pytest.mark.sample(2)
@pytest.mark.parametrize(("seed", "offset_ms"), [(0, 342), (5, 342)])
def test_a_node_removed_by_force_while_it_comes_back_ends_nobody(seed: int, offset_ms: int):
    cluster = Cluster(seed, 4, properties=(("stonith-enabled", "false"),))
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    lead = cluster.machines[1].node.member.cluster_state.leader
    gone = 4 if lead != 4 else 3
    cluster.power_off(gone)
    cluster.run(5_000)
    cluster.power_on(gone)
    cluster.run(offset_ms)
    cluster.ask(lead, NodeRemove(f"n{gone}", force=True))
    cluster.run(4_000)
    assert all(machine.is_up for id, machine in cluster.machines.items() if id != gone)


def test_two_newcomers_with_one_identity_are_both_answered():
    cluster = Cluster(1, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    lead = cluster.machines[1].node.member.cluster_state.leader
    tokens = []
    key = bytes(range(32)).hex()
    for _ in range(2):
        call = cluster.ask(lead, ClusterToken())
        cluster.until(lambda call=call: call.done, 5_000)
        tokens.append(Token.from_text(call.ok["token"]).id.hex())
    cluster.ask(lead, QuorumUpdate((("votes.n3", "2"),)))
    one = cluster.ask(lead, NodeAdmit(tokens[0], "n4", ("10.0.0.4 5450",), key))
    two = cluster.ask(lead, NodeAdmit(tokens[1], "n5", ("10.0.0.5 5450",), key))
    cluster.until(lambda: one.done and two.done, 20_000)
    assert one.ok == {"node": "n4"}
    assert "n5 has the same identity key as n4" in str(two.replies[-1]["error"])
