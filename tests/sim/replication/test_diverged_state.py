"""A node whose state has diverged from the log stops using it, and copies the leader's."""

import pytest

from pcsx.cib.properties.attributes import property_of
from pcsx.daemon.state.node_states import LOG
from pcsx.protocol import GetCib
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster, set_property
from tests.sim.membership.cluster_key_rotation_support import members_of
from tests.sim.replication.diverged_state_support import leader_of

SOON_MS = 3000


def standing(count: int) -> Cluster:
    cluster = Cluster(5, count, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def spoil(cluster: Cluster, *ids: int) -> None:
    """Let what the daemons of *ids* hold be another document than was decided."""
    for id in ids:
        cluster.judge.tampered.add(id)
        node = cluster.machines[id].node
        assert node is not None and node.member is not None
        replica = node.member.ledger.replica
        replica._committed = replica.cib.edited(lambda tree: set_property(tree, "odd", "1"))


def written(cluster: Cluster, by: int, name: str) -> None:
    call = cluster.commit(by, lambda tree: set_property(tree, name, "1"))
    cluster.until(lambda: call.done, SOON_MS)
    assert call.ok is not None


def digests(cluster: Cluster) -> set[tuple[int, str]]:
    ledgers = [member.ledger for member in members_of(cluster)]
    return {(ledger.index, ledger.replica.cib.digest) for ledger in ledgers}


@pytest.mark.parametrize("both", [False, True])
def test_a_follower_that_diverged_tells_so_and_takes_the_leaders_state(both: bool):
    cluster = standing(3)
    leader = leader_of(cluster)
    odd, other = (id for id in cluster.machines if id != leader)
    before = {name: cluster.active(name) for name in ("vip", "web", "db", "sentry")}
    spoil(cluster, odd, *([other] if both else []))

    written(cluster, leader, "first")
    member = next(m for m in members_of(cluster) if m.me == odd)
    cluster.until(lambda: not member.cluster_state.diverged, SOON_MS)
    cluster.run(1000)

    logged = [line for line in cluster.trace if "does not match the replicated log" in line]
    assert len(logged) == 1 + both
    assert len(digests(cluster)) == 1
    assert property_of(member.ledger.replica.cib, "odd") is None
    assert not member.local.attributes.get(LOG)
    assert {name: cluster.active(name) for name in before} == before

    cluster.power_off(odd)
    cluster.boot(odd)
    cluster.until(cluster.at_rest, 40_000)
    written(cluster, odd, "second")
    cluster.run(1000)
    assert len(digests(cluster)) == 1 and len(logged) == 1 + both


def test_diverged_node_announces_it_and_does_not_lead_until_repaired():
    cluster = standing(3)
    leader = leader_of(cluster)
    odd = next(id for id in cluster.machines if id != leader)
    spoil(cluster, odd)
    cluster.streams.refuses = True
    written(cluster, leader, "first")
    cluster.run(SOON_MS)

    member = next(m for m in members_of(cluster) if m.me == odd)
    assert member.cluster_state.diverged and not member.ring.log.caught_up
    seen = members_of(cluster)[leader - 1].cluster_state.node_table.nodes[odd].attributes
    # Nodes of release 0.3 compare this text.
    assert seen[LOG] == "has a state that differs from the cluster's, and is fetching it again"
    call = cluster.ask(odd, GetCib())
    cluster.until(lambda: call.done, SOON_MS)
    assert call.ok is not None and call.ok["behind"]

    cluster.power_off(leader)
    cluster.run(12_000)
    assert leader_of(cluster) not in (0, odd, leader)
    cluster.streams.refuses = False
    cluster.until(lambda: not member.cluster_state.diverged, 2 * SOON_MS)
    assert not member.local.attributes.get(LOG)
