"""`cluster stop` and `cluster start` end with 0 only if the node is stopped, or is in and stays."""

import pytest

from pcsx.agents.types import Exit
from pcsx.protocol import NodeStop
from tests.sim.resources.left_running_support import start_cluster


def test_a_lost_node_counts_as_stopped_only_once_it_is_fenced(typed):
    cluster = start_cluster(no_quorum_policy="freeze")
    cluster.faults.fence_fails = 1.0
    cluster.partition((1, 2), (3,))
    cluster.run(5000)
    ran = typed(cluster, 1, "cluster stop n3")
    assert (
        ran.status == 1
        and "might still be running resources" in ran.err
        and "Stopped" not in ran.out
    )
    assert typed(cluster, 1, "stonith confirm n3 --force").status == 0
    cluster.power_off(3)
    assert typed(cluster, 1, "cluster stop n3").status == 0


def test_all_other_nodes_are_stopped_although_one_is_lost(typed):
    cluster = start_cluster(stonith_enabled="false", unfenced_takeover="never")
    cluster.kill(2)
    cluster.run(5000)
    ran = typed(cluster, 1, "cluster stop --all")
    assert ran.status == 1 and "n2" in ran.err
    assert (
        cluster.machines[1].node.life_cycle.stopped_cluster_name
        and cluster.machines[3].node.life_cycle.stopped_cluster_name
    )


def test_a_node_that_is_stopping_is_not_said_to_be_started(typed):
    cluster = start_cluster()
    assert typed(cluster, 1, "cluster start --all").status == 0
    cluster.faults.agent_ms = (3000, 3000)
    cluster.ask(1, NodeStop("n2"))
    cluster.run(100)
    for id, line in ((2, "cluster start"), (1, "cluster start n2"), (3, "cluster start --all")):
        ran = typed(cluster, id, line)
        assert ran.status == 1 and "n2 is still stopping" in ran.err
    assert typed(cluster, 1, "cluster stop n2").status == 0
    assert (
        typed(cluster, 2, "cluster start n1").status == 0
        and not cluster.machines[1].node.life_cycle.stopped_cluster_name
    )
    assert typed(cluster, 1, "cluster start n2 --wait=20").status == 0


def test_a_node_that_cannot_read_its_state_is_not_said_to_be_started(typed):
    cluster = start_cluster()
    assert typed(cluster, 2, "cluster stop").status == 0
    cluster.machines[2].disk.failing = "Input/output error"
    for id in (2, 1):
        ran = typed(cluster, id, "cluster start n2")
        assert ran.status == 1 and "cannot join the cluster" in ran.err


def test_a_node_that_leaves_after_a_failed_stop_is_not_said_to_be_stopped(typed):
    cluster = start_cluster(shutdown_escalation="1s")
    cluster.faults.fence_hangs = cluster.faults.agent_fails = 1.0
    for _ in range(2):
        ran = typed(cluster, 2, "cluster stop")
        assert ran.status == 1 and "could not stop" in ran.err


@pytest.mark.parametrize(("id", "line"), [(2, "cluster destroy"), (1, "cluster destroy --all")])
def test_destroy_reports_a_failed_stop_and_keeps_the_cluster(typed, id, line):
    cluster = start_cluster(shutdown_escalation="1s")
    cluster.faults.fence_hangs = cluster.faults.agent_fails = 1.0
    ran = typed(cluster, id, f"{line} --yes")
    assert ran.status == 1 and "n2 has left the cluster, but could not stop" in ran.err, ran.err
    assert "cluster: sim" in typed(cluster, 2, "cluster info").out
    ran = typed(cluster, 2, "cluster destroy --yes")
    assert ran.status == 0 and "Warning: n2 has left the cluster, but could not stop" in ran.err
    assert "cluster: sim" not in typed(cluster, 2, "cluster info").out


def test_destroy_ends_with_0_if_all_stops_work(typed):
    ran = typed(start_cluster(), 1, "cluster destroy --all --yes")
    assert ran.status == 0 and "Warning" not in ran.err, ran.err


def test_a_dry_run_names_each_step_and_checks_names(typed):
    cluster = start_cluster()
    for line, status, shown in (
        ("cluster stop --all", 2, 3),
        ("cluster restart n2", 2, 2),
        ("cluster start --all", 0, 0),
        ("cluster node remove n3", 2, 2),
        ("cluster destroy --all", 2, 1),
        ("cluster stop n9", 1, 0),
        ("stonith fence n9", 1, 0),
        ("quorum update votes.n1=1", 0, 0),
        ("quorum update votes.n1=2", 2, 1),
        ("quorum update wait_for_all=7", 1, 0),
        ("cluster setup other n1 n2", 1, 0),
    ):
        ran = typed(cluster, 1, f"{line} --dry-run --exit-code")
        assert (ran.status, ran.out.count("Would ")) == (status, shown), (line, ran)
    assert typed.has_only_read


def test_node_that_is_fenced_for_a_failed_stop_is_not_reported_as_stopped(typed):
    cluster = start_cluster()
    machine = cluster.machines[3]
    run_agent = machine.run_agent
    machine.run_agent = lambda call: Exit(code=1) if call.argv[-1] == "stop" else run_agent(call)
    ran = typed(cluster, 1, "cluster stop n3")
    assert ran.status == 1 and "It was fenced" in ran.err and "Stopped" not in ran.out
