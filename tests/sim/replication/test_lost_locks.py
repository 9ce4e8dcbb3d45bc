"""A lock that its holder lost is given on, but only once that holder had time to stop its work."""

import pytest

from pcsx.daemon.services.locks import LOST_WAIT_MS
from pcsx.protocol import LockAcquire, NodeStop
from pcsx.shell.locked_command import LOST_GRACE_S
from tests.sim.cluster import Call, Cluster


def held_on_n2() -> tuple[Cluster, Call]:
    cluster = Cluster(1, 3, profile="fast")
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    assert cluster.machines[2].node.member.cluster_state.leader != 2
    holder = cluster.ask(2, LockAcquire("x"))
    cluster.until(lambda: bool(holder.replies), 100)
    return cluster, holder


@pytest.mark.parametrize("how", ["leaves", "restarts"])
def test_the_next_holder_waits_until_the_former_one_has_ended_its_work(how: str):
    cluster, holder = held_on_n2()
    waiter = cluster.ask(3, LockAcquire("x"))
    cluster.run(100)
    if how == "leaves":
        cluster.ask(2, NodeStop())
        cluster.until(lambda: holder.done, 5000, step_ms=1)
    else:
        cluster.kill(2)
        cluster.boot(2)
    assert cluster.until(lambda: bool(waiter.replies), 3000, step_ms=1) >= LOST_WAIT_MS - 10
    assert "granted" in waiter.replies[0]["progress"] and LOST_WAIT_MS > 3000 * LOST_GRACE_S


def test_a_lock_is_free_after_quorum_was_lost_and_found_in_one_view():
    cluster, holder = held_on_n2()
    state = cluster.machines[1].node.member.cluster_state
    view = state.view
    leader = cluster.machines[state.leader].node.member
    for id in cluster.machines:
        cluster.hang_disk(id, 6000)
    leader.ring.log.resign("a test", cluster.machines[leader.me].clock.now(cluster.now_ms))
    cluster.until(lambda: holder.done, 6000)
    cluster.until(cluster.at_rest, 5000)
    waiter = cluster.ask(3, LockAcquire("x"))
    cluster.until(lambda: bool(waiter.replies), 1000)
    assert "granted" in waiter.replies[0]["progress"] and state.view == view
