"""A guest or remote node that is no longer configured stays under control until it is drained."""

from __future__ import annotations

import pytest

from pcsx.agents.types import Exit
from pcsx.protocol import Cleanup, RemoteRemove
from tests.sim.machine import Machine
from tests.sim.remotes.guests_support import host_of, hosted
from tests.sim.remotes.remotes_support import UNFENCED, calls_of, served
from tests.sim.resources.left_running_support import set_meta


def delete(made, id):
    def change(tree):
        element = tree.find(f".//*[@id='{id}']")
        element.getparent().remove(element)

    made.edit(change)


def wait_until_drained(made):
    made.until(lambda: made.active("db") not in ([], ["n4"]), 90_000)
    made.until(made.at_rest, 30_000)


def fenced(made):
    return {name for _, name, _ in made.judge.fencings}


def test_the_machine_is_not_probed_inside_its_own_guest():
    made = hosted()
    since = len(made.story)
    delete(made, "vm-meta")
    wait_until_drained(made)
    assert {call.split()[1] for call in calls_of(made, "n4", since)} == {"stop"}


def test_a_deleted_machine_stops_after_the_services_in_it():
    made = hosted()
    made.faults.agent_ms = (1000, 1000)
    since = len(made.story)
    delete(made, "vm")
    wait_until_drained(made)
    stopped = [line.split()[3] for line in made.story[since:] if " stop ok" in line]
    assert set(stopped[:2]) == {"db", "sentry"} and stopped[2:] == ["n4", "vm"]
    assert not fenced(made)


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.parametrize("deleted", ["vm-meta", "vm"])
@pytest.mark.parametrize("fault", ["crash", "hang", "host"])
def test_a_guest_that_is_lost_during_its_removal_needs_no_fence_device(fault, deleted, properties):
    made = hosted(properties=properties)
    made.faults.agent_ms = (500, 500)
    host = host_of(made)
    since = len(made.story)
    if fault == "hang":
        made.pause(4, 300_000)
    else:
        made.power_off(host if fault == "host" else 4)
    delete(made, deleted)
    wait_until_drained(made)
    assert fenced(made) == ({f"n{host}"} if fault == "host" and not properties else set())
    assert len(made.active("vm")) == (deleted != "vm")
    assert sum("vm start ok" in line for line in made.story[since:]) == (deleted != "vm")
    assert sum("db start ok" in line for line in made.story[since:]) == 1


def test_an_earlier_failure_of_the_guest_does_not_restart_the_machine():
    made = hosted()
    made.pause(4, 15_000)
    made.until(lambda: not made.machines[4].powered, 30_000)
    made.until(lambda: made.active("db") == ["n4"] and made.at_rest(), 60_000)
    since = len(made.story)
    delete(made, "vm-meta")
    wait_until_drained(made)
    assert not fenced(made) and not [line for line in made.story[since:] if "vm stop" in line]


def fail_stops(monkeypatch, resource):
    run_agent = Machine.run_agent

    def run_or_fail(machine, call):
        operation = dict(call.env).get("OCF_RESOURCE_INSTANCE"), call.argv[-1]
        return Exit(code=1) if operation == (resource, "stop") else run_agent(machine, call)

    monkeypatch.setattr(Machine, "run_agent", run_or_fail)


def is_released(made):
    call = made.ask(1, RemoteRemove("n4", "10.0.0.4"))
    made.until(lambda: call.done, 5000)
    return call.ok is not None


@pytest.mark.parametrize("deleted", ["vm-meta", "vm", "n4"])
def test_a_service_that_fails_to_stop_without_fencing_keeps_its_node(deleted, monkeypatch):
    made = (served if deleted == "n4" else hosted)(properties=UNFENCED)
    fail_stops(monkeypatch, "db")
    delete(made, deleted)
    made.run(10_000)
    assert made.active("db") == ["n4"] and made.at_rest() and not is_released(made)
    monkeypatch.undo()
    made.faults.agent_ms = (500, 500)
    since = len(made.story)
    made.ask(1, Cleanup("db"))
    wait_until_drained(made)
    stopped = [line.split()[3] for line in made.story[since:] if " stop ok" in line]
    assert stopped == (["db", "n4", "vm"] if deleted == "vm" else ["db", "n4"])
    assert is_released(made)


@pytest.mark.parametrize("deleted", ["vm-meta", "vm", "n4"])
def test_an_unmanaged_service_keeps_its_node_until_it_is_managed_again(deleted):
    made = (served if deleted == "n4" else hosted)()
    made.edit(lambda tree: set_meta(tree, "primitive", "db", "is-managed", "false"))
    made.until(made.at_rest, 10_000)
    delete(made, deleted)
    made.run(10_000)
    assert made.active("db") == ["n4"] and made.at_rest() and not is_released(made)
    made.faults.agent_ms = (500, 500)
    made.edit(lambda tree: set_meta(tree, "primitive", "db", "is-managed", "true"))
    wait_until_drained(made)
    assert is_released(made) and not fenced(made)


def test_the_services_of_a_hung_guest_wait_if_its_machine_fails_to_stop(monkeypatch):
    made = hosted()
    host = host_of(made)
    fail_stops(monkeypatch, "vm")
    made.faults.fence_ms = (3000, 3000)
    made.pause(4, 300_000)
    delete(made, "vm-meta")
    made.until(lambda: any("vm stop failed" in line for line in made.story[-20:]), 30_000)
    made.run(500)
    state = made.machines[1].node.member.cluster_state
    assert "db" in state.node_table.nodes[state.id_of("n4")].history.active
    wait_until_drained(made)
    assert fenced(made) == {f"n{host}"}


def test_a_removed_guest_stays_connected_for_its_probes():
    made = hosted()
    made.edit(lambda tree: set_meta(tree, "primitive", "sentry", "target-role", "Stopped"))
    made.until(lambda: not made.active("sentry") and made.at_rest(), 10_000)
    made.faults.agent_ms = (500, 500)
    since = len(made.story)
    made.ask(1, Cleanup("db", refresh=True))
    delete(made, "vm-meta")
    wait_until_drained(made)
    assert [line.split()[3] for line in made.story[since:] if " stop ok" in line] == ["db", "n4"]
