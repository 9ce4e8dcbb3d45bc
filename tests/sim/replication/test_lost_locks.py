"""A lock that its holder lost is given on, but only once that holder had time to stop its work."""

from __future__ import annotations

import pytest

from pcsx.daemon.services.locks import LOST_WAIT_MS
from pcsx.protocol import LockAcquire, NodeStop
from pcsx.shell.locked_command import LOST_GRACE_S
from tests.sim.cluster import Call, Cluster


def held_on_n2() -> tuple[Cluster, Call]:
    made = Cluster(1, 3, profile="fast")
    made.boot()
    made.until(made.at_rest, 15_000)
    assert made.machines[2].node.member.cluster_state.leader != 2
    holder = made.ask(2, LockAcquire("x"))
    made.until(lambda: bool(holder.replies), 100)
    return made, holder


@pytest.mark.parametrize("how", ["leaves", "restarts"])
def test_the_next_holder_waits_until_the_former_one_has_ended_its_work(how: str):
    made, holder = held_on_n2()
    waiter = made.ask(3, LockAcquire("x"))
    made.run(100)
    if how == "leaves":
        made.ask(2, NodeStop())
        made.until(lambda: holder.done, 5000, step_ms=1)
    else:
        made.kill(2)
        made.boot(2)
    assert made.until(lambda: bool(waiter.replies), 3000, step_ms=1) >= LOST_WAIT_MS - 10
    assert "granted" in waiter.replies[0]["progress"] and LOST_WAIT_MS > 3000 * LOST_GRACE_S


def test_a_lock_is_free_after_quorum_was_lost_and_found_in_one_view():
    made, holder = held_on_n2()
    state = made.machines[1].node.member.cluster_state
    view = state.view
    leader = made.machines[state.leader].node.member
    for id in made.machines:
        made.hang_disk(id, 6000)
    leader.ring.log.resign("a test", made.machines[leader.me].clock.now(made.now_ms))
    made.until(lambda: holder.done, 6000)
    made.until(made.at_rest, 5000)
    waiter = made.ask(3, LockAcquire("x"))
    made.until(lambda: bool(waiter.replies), 1000)
    assert "granted" in waiter.replies[0]["progress"] and state.view == view
