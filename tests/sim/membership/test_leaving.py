"""A node that is told to leave in more than one way does all that it was told."""

from __future__ import annotations

from random import Random

from pcsx.daemon import events
from pcsx.protocol import ClusterToken, Fence, NodeStop, WaitIdle
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster, set_property
from tests.sim.membership.quorum_support import cluster


def test_a_daemon_that_is_ended_while_it_stops_its_node_ends():
    made = cluster()
    call = made.ask(2, NodeStop())
    made.run(1)
    made.hand(made.machines[2], events.Terminate())
    made.until(lambda: made.machines[2].quits == [0], 30_000)
    assert call.ok == {"stopped": "n2"}


def test_two_who_stop_one_node_are_both_answered():
    made = cluster()
    calls = [made.ask(2, NodeStop()), made.ask(2, NodeStop())]
    made.until(lambda: all(call.done for call in calls), 30_000)
    assert [call.ok for call in calls] == [{"stopped": "n2"}] * 2
    assert made.machines[2].quits == []


def test_a_node_stopped_by_another_keeps_its_daemon():
    made = cluster()
    made.ask(1, NodeStop("n3"))
    made.run(10_000)
    assert made.machines[3].quits == []
    assert made.machines[3].node.life_cycle.stopped_cluster_name == "sim"


def test_a_change_that_the_node_never_applied_is_answered_when_it_leaves():
    made = cluster()
    noise = Random(1).randbytes(3000).hex()
    made.network.narrow |= {frozenset((3, 1)), frozenset((3, 2))}
    made.commit(1, lambda tree: set_property(tree, "noise", noise))
    made.run(5)
    call = made.ask(3, ClusterToken(60))
    stop = made.ask(3, NodeStop())
    made.until(lambda: stop.done, 30_000)
    assert call.done


def test_a_node_that_crashed_and_is_stopped_at_once_leaves_no_service_behind():
    made = Cluster(1, 3, resources=RESOURCES)
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 15_000)
    (home,) = made.active("vip")
    id = int(home[1:])
    made.kill(id)
    made.run(50)
    made.boot(id)
    call = made.ask(id, NodeStop())
    made.until(lambda: call.done, 60_000)
    assert "vip" not in made.machines[id].services
    made.until(lambda: made.active("vip") not in ([], [home]), 30_000)


def test_a_node_whose_probes_could_not_run_is_not_taken_for_empty_in_maintenance():
    made = Cluster(1, 3, resources=RESOURCES)
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 15_000)
    (home,) = made.active("vip")
    id = int(home[1:])
    other = 1 + id % 3
    made.commit(other, lambda tree: set_property(tree, "maintenance-mode", "true"))
    made.run(500)
    made.kill(id)
    made.machines[id].barren_until_ms = made.now_ms + 1500
    made.boot(id)
    made.run(1000)
    made.hand(made.machines[id], events.Terminate())
    made.run(5000)
    made.commit(other, lambda tree: set_property(tree, "maintenance-mode", "false"), seq=2)
    made.run(20_000)


def test_clients_that_wait_for_the_cluster_are_answered_by_a_node_that_leaves():
    made = cluster()
    made.faults.fence_ms = (60_000, 60_000)
    leader = made.machines[1].node.member.cluster_state.leader
    target = next(id for id in made.machines if id != leader)
    fence = made.ask(leader, Fence(f"n{target}"))
    made.run(500)
    rest = made.ask(leader, WaitIdle(600_000))
    token = made.ask(leader, ClusterToken())
    stop = made.ask(leader, NodeStop())
    made.until(lambda: stop.done, 60_000)
    assert stop.ok == {"stopped": f"n{leader}"}
    assert fence.done and rest.done and token.done
