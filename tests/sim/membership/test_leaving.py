"""A node that gets several kinds of request to leave carries out all of them."""

from random import Random

from pcsx.daemon import events
from pcsx.protocol import ClusterToken, Fence, NodeStop, WaitIdle
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster, set_property
from tests.sim.membership.quorum_support import start_cluster


def test_a_daemon_that_is_ended_while_it_stops_its_node_ends():
    cluster = start_cluster()
    call = cluster.ask(2, NodeStop())
    cluster.run(1)
    cluster.deliver(cluster.machines[2], events.Terminate())
    cluster.until(lambda: cluster.machines[2].quits == [0], 30_000)
    assert call.ok == {"stopped": "n2"}


def test_two_who_stop_one_node_are_both_answered():
    cluster = start_cluster()
    calls = [cluster.ask(2, NodeStop()), cluster.ask(2, NodeStop())]
    cluster.until(lambda: all(call.done for call in calls), 30_000)
    assert [call.ok for call in calls] == [{"stopped": "n2"}] * 2
    assert cluster.machines[2].quits == []


def test_a_node_stopped_by_another_keeps_its_daemon():
    cluster = start_cluster()
    cluster.ask(1, NodeStop("n3"))
    cluster.run(10_000)
    assert cluster.machines[3].quits == []
    assert cluster.machines[3].node.life_cycle.stopped_cluster_name == "sim"


def test_a_change_that_the_node_never_applied_is_answered_when_it_leaves():
    cluster = start_cluster()
    noise = Random(1).randbytes(3000).hex()
    cluster.network.narrow |= {frozenset((3, 1)), frozenset((3, 2))}
    cluster.commit(1, lambda tree: set_property(tree, "noise", noise))
    cluster.run(5)
    call = cluster.ask(3, ClusterToken(60))
    stop = cluster.ask(3, NodeStop())
    cluster.until(lambda: stop.done, 30_000)
    assert call.done


def test_a_node_that_crashed_and_is_stopped_at_once_leaves_no_service_behind():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    (home,) = cluster.active("vip")
    id = int(home[1:])
    cluster.kill(id)
    cluster.run(50)
    cluster.boot(id)
    call = cluster.ask(id, NodeStop())
    cluster.until(lambda: call.done, 60_000)
    assert "vip" not in cluster.machines[id].services
    cluster.until(lambda: cluster.active("vip") not in ([], [home]), 30_000)


def test_a_node_whose_probes_could_not_run_is_not_taken_for_empty_in_maintenance():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    (home,) = cluster.active("vip")
    id = int(home[1:])
    other = 1 + id % 3
    cluster.commit(other, lambda tree: set_property(tree, "maintenance-mode", "true"))
    cluster.run(500)
    cluster.kill(id)
    cluster.machines[id].spawn_fails_until_ms = cluster.now_ms + 1500
    cluster.boot(id)
    cluster.run(1000)
    cluster.deliver(cluster.machines[id], events.Terminate())
    cluster.run(5000)
    cluster.commit(other, lambda tree: set_property(tree, "maintenance-mode", "false"), seq=2)
    cluster.run(20_000)


def test_clients_that_wait_for_the_cluster_are_answered_by_a_node_that_leaves():
    cluster = start_cluster()
    cluster.faults.fence_ms = (60_000, 60_000)
    leader = cluster.machines[1].node.member.cluster_state.leader
    target = next(id for id in cluster.machines if id != leader)
    fence = cluster.ask(leader, Fence(f"n{target}"))
    cluster.run(500)
    rest = cluster.ask(leader, WaitIdle(600_000))
    token = cluster.ask(leader, ClusterToken())
    stop = cluster.ask(leader, NodeStop())
    cluster.until(lambda: stop.done, 60_000)
    assert stop.ok == {"stopped": f"n{leader}"}
    assert fence.done and rest.done and token.done
