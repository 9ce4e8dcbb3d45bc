"""A leader that is lost right after a fencing may be the only one who knew that it is decided."""

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster


def test_a_start_after_a_fencing_outlives_the_leader_that_ordered_it():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)
    leader, lost, heir = cluster.machines.values()
    assert leader.node.member.cluster_state.leading and cluster.active("db") == [lost.name]
    boot = lost.disk.hard.boot_counter
    cluster.faults.delay_ms = (5, 5)  # so the heir hears of the commit only after the leader
    cluster.power_off(lost.id)
    cluster.until(lambda: leader.node.member.ledger.boots.is_over(lost.id, boot), 20_000, step_ms=1)
    cluster.power_off(leader.id)
    assert not heir.node.member.ledger.boots.is_over(lost.id, boot) and not cluster.active("db")
    cluster.until(lambda: cluster.active("db") == [heir.name], 1000)
