"""A daemon that is stopped under maintenance leaves its services running: they start nowhere else.

They count as running there until their node is fenced, is confirmed to be off, or is back.
"""

from __future__ import annotations

import pytest

from pcsx.daemon import events
from pcsx.daemon.state import left_running
from pcsx.protocol import Cleanup, ConfirmFence, Tool
from tests.sim.faults import Faults
from tests.sim.resources.left_running_support import (
    made_of,
    maintain,
    prefer,
    shown,
    stop_daemon,
    where_db_runs,
)


@pytest.mark.parametrize("scope", ["cluster", "node", "resource"])
@pytest.mark.parametrize("new_dc", [False, True])
def test_services_of_a_stopped_daemon_start_elsewhere_only_after_fencing(scope: str, new_dc: bool):
    made = made_of()
    id = where_db_runs(made)
    maintain(made, scope, id, on=True)
    made.run(1000)
    stop_daemon(made, id)
    made.run(5000)
    assert made.active("db") == [f"n{id}"]
    assert shown(made, "db") == [f"n{id}"]
    if new_dc:
        for other in [each.id for each in made.members()]:
            made.kill(other)
            made.run(500)
            made.boot(other)
            made.run(10_000)
        assert shown(made, "db") == [f"n{id}"]
    assert not made.judge.fencings
    maintain(made, scope, id, on=False)
    made.until(lambda: made.active("db") not in ([], [f"n{id}"]), 40_000)
    assert {name for _, name, _ in made.judge.fencings} == {f"n{id}"}


def test_an_unmanaged_service_of_the_dc_starts_elsewhere_only_after_fencing():
    made = made_of()
    leader = made.members()[0].node.member.cluster_state.leader
    call = made.commit(1, lambda tree: prefer(tree, "db", f"n{leader}"))
    made.until(lambda: call.done and made.active("db") == [f"n{leader}"], 10_000)
    made.until(made.at_rest, 10_000)
    maintain(made, "resource", leader, on=True)
    stop_daemon(made, leader)
    made.run(5000)
    assert made.active("db") == shown(made, "db") == [f"n{leader}"]
    assert made.active("vip") not in ([], [f"n{leader}"])
    assert not made.judge.fencings
    maintain(made, "resource", leader, on=False)
    made.until(lambda: made.active("db") not in ([], [f"n{leader}"]), 40_000)
    assert {name for _, name, _ in made.judge.fencings} == {f"n{leader}"}


def test_a_daemon_that_is_restarted_under_maintenance_is_not_fenced():
    made = made_of()
    id = where_db_runs(made)
    maintain(made, "cluster", id, on=True)
    stop_daemon(made, id)
    made.run(100)
    made.at(1000, lambda: made.boot(id))
    maintain(made, "cluster", id, on=False)
    made.run(30_000)
    made.until(made.at_rest, 20_000)
    assert made.active("db") == [f"n{id}"]
    assert not made.judge.fencings
    assert not any("executor db st" in line for line in made.story[-200:] if f"n{id}" not in line)


@pytest.mark.parametrize("is_dc", [False, True])
@pytest.mark.parametrize("lifetime", ["reboot", "forever"])
def test_services_of_a_node_that_is_lost_in_maintenance_start_once_it_is_fenced(lifetime, is_dc):
    made = made_of(stonith_action="off")
    leader = made.members()[0].node.member.cluster_state.leader
    id = leader if is_dc else leader % 3 + 1
    call = made.commit(1, lambda tree: prefer(tree, "db", f"n{id}"))
    made.until(lambda: call.done and made.active("db") == [f"n{id}"], 10_000)
    if lifetime == "forever":
        maintain(made, "node", id, on=True)
    else:
        made.ask(id, Tool("attrd_updater", ("--name=maintenance", "--update=y")))
    made.run(2000)
    made.power_off(id)
    made.until(lambda: made.active("db"), 10_000)
    assert {name for _, name, _ in made.judge.fencings} == {f"n{id}"}
    assert any("started or stopped manually" in line for line in made.story)


def test_without_fencing_they_wait_for_the_node_or_a_person():
    made = made_of(stonith_enabled="false")
    id = where_db_runs(made)
    maintain(made, "cluster", id, on=True)
    stop_daemon(made, id)
    made.run(2000)
    maintain(made, "cluster", id, on=False)
    made.run(120_000)
    assert made.active("db") == [f"n{id}"]
    assert shown(made, "db") == [f"n{id}"]
    made.power_off(id)
    call = made.ask(made.members()[0].id, ConfirmFence(f"n{id}"))
    made.until(lambda: made.active("db") != [], 20_000)
    assert call.ok is not None


def test_a_node_that_stopped_all_is_not_waited_for():
    made = made_of()
    id = where_db_runs(made)
    stop_daemon(made, id)
    made.until(lambda: made.active("db") != [], 10_000)
    made.until(made.at_rest, 10_000)
    assert not made.judge.fencings


@pytest.mark.parametrize("fencing", ["true", "false"])
def test_they_are_remembered_when_all_daemons_were_stopped(fencing: str):
    made = made_of(stonith_enabled=fencing)
    id = where_db_runs(made)
    maintain(made, "cluster", id, on=True)
    for each in (id, *[machine.id for machine in made.members() if machine.id != id]):
        stop_daemon(made, each)
        made.run(3000)
    others = [each for each in made.machines if each != id]
    made.boot(*others)
    made.run(30_000)
    assert shown(made, "db") == [f"n{id}"]
    maintain(made, "cluster", id, on=False)
    made.run(60_000)
    if fencing == "true":
        assert [name for _, name, _ in made.judge.fencings] == [f"n{id}"]
        assert where_db_runs(made) != id
    else:
        assert made.active("db") == [f"n{id}"]


def test_the_record_ends_when_the_node_is_back():
    made = made_of()
    id = where_db_runs(made)
    maintain(made, "cluster", id, on=True)
    stop_daemon(made, id)
    made.run(3000)
    ledger = made.members()[0].node.member.ledger
    assert [record.node for record in left_running.read(ledger.tickets)] == [id]
    assert made.members()[0].node.member.cluster_state.situation().tickets == ()
    made.boot(id)
    made.run(20_000)
    assert not ledger.tickets
    maintain(made, "cluster", id, on=False)
    made.run(10_000)
    assert made.active("db") == [f"n{id}"]
    assert not made.judge.fencings


def test_a_daemon_stopped_again_before_it_has_probed_still_counts_its_services():
    made = made_of()
    id = where_db_runs(made)
    maintain(made, "cluster", id, on=True)
    stop_daemon(made, id)
    made.run(3000)
    made.faults = Faults(agent_ms=(5000, 5000))
    made.boot(id)
    made.until(lambda: len(made.members()[0].node.member.cluster_state.members) == 3, 10_000)
    made.run(500)
    stop_daemon(made, id)
    made.run(3000)
    assert shown(made, "db") == [f"n{id}"]
    made.faults = Faults()  # or the fenced node is back before the probes on the others have ended
    maintain(made, "cluster", id, on=False)
    made.until(lambda: made.active("db") not in ([], [f"n{id}"]), 60_000)
    assert {name for _, name, _ in made.judge.fencings} == {f"n{id}"}


@pytest.mark.parametrize("maintenance", [False, True])
def test_a_service_whose_record_was_deleted_is_not_left_behind(maintenance: bool):
    """A cleanup deletes the records of what runs; a node that leaves right then is not empty."""
    made = made_of()
    id = where_db_runs(made)
    if maintenance:
        maintain(made, "cluster", id, on=True)
        made.run(1000)
    made.ask(id, Cleanup("", f"n{id}", refresh=True))
    made.run(1)
    stop_daemon(made, id)
    made.run(5000)
    if maintenance:
        assert made.active("db") == [f"n{id}"]
        maintain(made, "cluster", id, on=False)
    made.until(lambda: made.active("db") not in ([], [f"n{id}"]), 40_000)


@pytest.mark.parametrize("scope", ["node", "resource"])
def test_they_run_on_when_their_daemon_stops_without_quorum_and_another_node_is_dc(scope: str):
    made = made_of(5)
    made.commit(1, lambda tree: prefer(tree, "db", "n5"))
    made.until(lambda: made.active("db") == ["n5"] and made.at_rest(), 10_000)
    maintain(made, scope, 5, on=True)
    made.run(1000)
    for id in (2, 3, 4):
        made.power_off(id)
    made.run(15_000)
    made.hand(made.machines[5], events.Terminate())
    made.until(lambda: made.machines[5].quits == [0], 60_000)
    assert made.active("db") == shown(made, "db") == ["n5"]
