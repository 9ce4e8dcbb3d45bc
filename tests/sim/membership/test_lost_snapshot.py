"""A node that has lost its log, snapshots and votes returns, and counts only once it caught up."""

import pytest

from pcsx.daemon.state.lost_snapshot import placeholder_snapshot
from pcsx.protocol import ClusterForceNew
from pcsx.ring.log.wal import BOOTS_AHEAD
from pcsx.ring.port import HardState
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster, set_property
from tests.sim.outages import answer_to, is_complete, started


def wipe_and_boot(cluster: Cluster, id: int) -> None:
    cluster.power_off(id)
    disk = cluster.machines[id].disk
    disk.snapshot = placeholder_snapshot(disk.newest_config)
    disk.hard = HardState(boot_counter=BOOTS_AHEAD)
    disk.rot()
    cluster.lost_disks.add(id)
    cluster.judge.restored(cluster.machines[id])
    cluster.judge.tampered.add(id)  # its placeholder is no state that the log ever had
    cluster.boot(id)


def log_of(cluster: Cluster, id: int):
    return cluster.machines[id].node.member.ring.log


@pytest.mark.parametrize(("count", "id"), [(2, 1), (3, 1), (3, 3)])
def test_node_returns_and_votes_again(count: int, id: int):
    cluster = started(count, properties=(), resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    wipe_and_boot(cluster, id)
    cluster.until(lambda: is_complete(cluster) and not log_of(cluster, id).amnesiac, 30_000)
    assert log_of(cluster, id).committed_config.node(id).votes == 1
    assert len({node.node.member.ledger.replica.cib.digest for node in cluster.members()}) == 1
    assert len(cluster.active("db")) == 1


def test_node_does_not_elect_a_peer_that_missed_a_change_that_it_had_acknowledged():
    cluster = started(3)
    cluster.power_off(3)
    call = cluster.commit(1, lambda tree: set_property(tree, "note", "acknowledged"))
    cluster.until(lambda: call.ok is not None, 10_000)
    cluster.power_off(1)
    wipe_and_boot(cluster, 2)
    cluster.boot(3)
    cluster.run(15_000)
    assert not log_of(cluster, 2).leader and not log_of(cluster, 3).leader
    cluster.boot(1)
    cluster.until(lambda: is_complete(cluster) and not log_of(cluster, 2).amnesiac, 30_000)
    assert b"acknowledged" in cluster.machines[2].node.member.ledger.replica.cib.to_bytes()


def test_nodes_without_any_state_elect_nobody_and_cannot_be_forced():
    cluster = started(2)
    for id in (1, 2):
        wipe_and_boot(cluster, id)
    cluster.run(10_000)
    assert not log_of(cluster, 1).leader and not log_of(cluster, 2).leader
    cluster.power_off(2)
    cluster.run(5000)
    assert "log is damaged" in answer_to(cluster, 1, ClusterForceNew(("n2",)))["error"]["message"]
