"""A daemon that is stopped under maintenance leaves its services running: they start nowhere else.

They count as running there until their node is fenced, is confirmed to be off, or is back.
"""

import pytest

from pcsx.daemon import events
from pcsx.daemon.state import left_running
from pcsx.protocol import Cleanup, ConfirmFence, Tool
from tests.sim.faults import Faults
from tests.sim.resources.left_running_support import (
    maintain,
    prefer,
    shown,
    start_cluster,
    stop_daemon,
    where_db_runs,
)


@pytest.mark.parametrize("scope", ["cluster", "node", "resource"])
@pytest.mark.parametrize("new_dc", [False, True])
def test_services_of_a_stopped_daemon_start_elsewhere_only_after_fencing(scope: str, new_dc: bool):
    cluster = start_cluster()
    id = where_db_runs(cluster)
    maintain(cluster, scope, id, on=True)
    cluster.run(1000)
    stop_daemon(cluster, id)
    cluster.run(5000)
    assert cluster.active("db") == [f"n{id}"]
    assert shown(cluster, "db") == [f"n{id}"]
    if new_dc:
        for other in [each.id for each in cluster.members()]:
            cluster.kill(other)
            cluster.run(500)
            cluster.boot(other)
            cluster.run(10_000)
        assert shown(cluster, "db") == [f"n{id}"]
    assert not cluster.judge.fencings
    maintain(cluster, scope, id, on=False)
    cluster.until(lambda: cluster.active("db") not in ([], [f"n{id}"]), 40_000)
    assert {name for _, name, _ in cluster.judge.fencings} == {f"n{id}"}


def test_an_unmanaged_service_of_the_dc_starts_elsewhere_only_after_fencing():
    cluster = start_cluster()
    leader = cluster.members()[0].node.member.cluster_state.leader
    call = cluster.commit(1, lambda tree: prefer(tree, "db", f"n{leader}"))
    cluster.until(lambda: call.done and cluster.active("db") == [f"n{leader}"], 10_000)
    cluster.until(cluster.at_rest, 10_000)
    maintain(cluster, "resource", leader, on=True)
    stop_daemon(cluster, leader)
    cluster.run(5000)
    assert cluster.active("db") == shown(cluster, "db") == [f"n{leader}"]
    assert cluster.active("vip") not in ([], [f"n{leader}"])
    assert not cluster.judge.fencings
    maintain(cluster, "resource", leader, on=False)
    cluster.until(lambda: cluster.active("db") not in ([], [f"n{leader}"]), 40_000)
    assert {name for _, name, _ in cluster.judge.fencings} == {f"n{leader}"}


def test_a_daemon_that_is_restarted_under_maintenance_is_not_fenced():
    cluster = start_cluster()
    id = where_db_runs(cluster)
    maintain(cluster, "cluster", id, on=True)
    stop_daemon(cluster, id)
    cluster.run(100)
    cluster.at(1000, lambda: cluster.boot(id))
    maintain(cluster, "cluster", id, on=False)
    cluster.run(30_000)
    cluster.until(cluster.at_rest, 20_000)
    assert cluster.active("db") == [f"n{id}"]
    assert not cluster.judge.fencings
    assert not any(
        "executor db st" in line for line in cluster.trace[-200:] if f"n{id}" not in line
    )


@pytest.mark.parametrize("is_dc", [False, True])
@pytest.mark.parametrize("lifetime", ["reboot", "forever"])
def test_services_of_a_node_that_is_lost_in_maintenance_start_once_it_is_fenced(lifetime, is_dc):
    cluster = start_cluster(stonith_action="off")
    leader = cluster.members()[0].node.member.cluster_state.leader
    id = leader if is_dc else leader % 3 + 1
    call = cluster.commit(1, lambda tree: prefer(tree, "db", f"n{id}"))
    cluster.until(lambda: call.done and cluster.active("db") == [f"n{id}"], 10_000)
    if lifetime == "forever":
        maintain(cluster, "node", id, on=True)
    else:
        cluster.ask(id, Tool("attrd_updater", ("--name=maintenance", "--update=y")))
    cluster.run(2000)
    cluster.power_off(id)
    cluster.until(lambda: cluster.active("db"), 10_000)
    assert {name for _, name, _ in cluster.judge.fencings} == {f"n{id}"}
    assert any("started or stopped manually" in line for line in cluster.trace)


def test_without_fencing_they_wait_for_the_node_or_a_person():
    cluster = start_cluster(stonith_enabled="false")
    id = where_db_runs(cluster)
    maintain(cluster, "cluster", id, on=True)
    stop_daemon(cluster, id)
    cluster.run(2000)
    maintain(cluster, "cluster", id, on=False)
    cluster.run(120_000)
    assert cluster.active("db") == [f"n{id}"]
    assert shown(cluster, "db") == [f"n{id}"]
    cluster.power_off(id)
    call = cluster.ask(cluster.members()[0].id, ConfirmFence(f"n{id}"))
    cluster.until(lambda: cluster.active("db") != [], 20_000)
    assert call.ok is not None


def test_a_node_that_stopped_all_is_not_waited_for():
    cluster = start_cluster()
    id = where_db_runs(cluster)
    stop_daemon(cluster, id)
    cluster.until(lambda: cluster.active("db") != [], 10_000)
    cluster.until(cluster.at_rest, 10_000)
    assert not cluster.judge.fencings


@pytest.mark.parametrize("fencing", ["true", "false"])
def test_they_are_remembered_when_all_daemons_were_stopped(fencing: str):
    cluster = start_cluster(stonith_enabled=fencing)
    id = where_db_runs(cluster)
    maintain(cluster, "cluster", id, on=True)
    for each in (id, *[machine.id for machine in cluster.members() if machine.id != id]):
        stop_daemon(cluster, each)
        cluster.run(3000)
    others = [each for each in cluster.machines if each != id]
    cluster.boot(*others)
    cluster.run(30_000)
    assert shown(cluster, "db") == [f"n{id}"]
    maintain(cluster, "cluster", id, on=False)
    cluster.run(60_000)
    if fencing == "true":
        assert [name for _, name, _ in cluster.judge.fencings] == [f"n{id}"]
        assert where_db_runs(cluster) != id
    else:
        assert cluster.active("db") == [f"n{id}"]


def test_the_record_ends_when_the_node_is_back():
    cluster = start_cluster()
    id = where_db_runs(cluster)
    maintain(cluster, "cluster", id, on=True)
    stop_daemon(cluster, id)
    cluster.run(3000)
    ledger = cluster.members()[0].node.member.ledger
    assert [record.node for record in left_running.read(ledger.tickets)] == [id]
    assert cluster.members()[0].node.member.cluster_state.situation().tickets == ()
    cluster.boot(id)
    cluster.run(20_000)
    assert not ledger.tickets
    maintain(cluster, "cluster", id, on=False)
    cluster.run(10_000)
    assert cluster.active("db") == [f"n{id}"]
    assert not cluster.judge.fencings


def test_a_daemon_stopped_again_before_it_has_probed_still_counts_its_services():
    cluster = start_cluster()
    id = where_db_runs(cluster)
    maintain(cluster, "cluster", id, on=True)
    stop_daemon(cluster, id)
    cluster.run(3000)
    cluster.faults = Faults(agent_ms=(5000, 5000))
    cluster.boot(id)
    cluster.until(lambda: len(cluster.members()[0].node.member.cluster_state.members) == 3, 10_000)
    cluster.run(500)
    stop_daemon(cluster, id)
    cluster.run(3000)
    assert shown(cluster, "db") == [f"n{id}"]
    cluster.faults = (
        Faults()
    )  # or the fenced node is back before the probes on the others have ended
    maintain(cluster, "cluster", id, on=False)
    cluster.until(lambda: cluster.active("db") not in ([], [f"n{id}"]), 60_000)
    assert {name for _, name, _ in cluster.judge.fencings} == {f"n{id}"}


@pytest.mark.parametrize("maintenance", [False, True])
def test_a_service_whose_record_was_deleted_is_not_left_behind(maintenance: bool):
    """A cleanup deletes the records of what runs; a node that leaves right then is not empty."""
    cluster = start_cluster()
    id = where_db_runs(cluster)
    if maintenance:
        maintain(cluster, "cluster", id, on=True)
        cluster.run(1000)
    cluster.ask(id, Cleanup("", f"n{id}", refresh=True))
    cluster.run(1)
    stop_daemon(cluster, id)
    cluster.run(5000)
    if maintenance:
        assert cluster.active("db") == [f"n{id}"]
        maintain(cluster, "cluster", id, on=False)
    cluster.until(lambda: cluster.active("db") not in ([], [f"n{id}"]), 40_000)


@pytest.mark.parametrize("scope", ["node", "resource"])
def test_they_run_on_when_their_daemon_stops_without_quorum_and_another_node_is_dc(scope: str):
    cluster = start_cluster(5)
    cluster.commit(1, lambda tree: prefer(tree, "db", "n5"))
    cluster.until(lambda: cluster.active("db") == ["n5"] and cluster.at_rest(), 10_000)
    maintain(cluster, scope, 5, on=True)
    cluster.run(1000)
    for id in (2, 3, 4):
        cluster.power_off(id)
    cluster.run(15_000)
    cluster.deliver(cluster.machines[5], events.Terminate())
    cluster.until(lambda: cluster.machines[5].quits == [0], 60_000)
    assert cluster.active("db") == shown(cluster, "db") == ["n5"]
