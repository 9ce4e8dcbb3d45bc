"""A guest or remote node that is no longer configured stays under control until it is drained."""

import pytest

from pcsx.agents.types import Exit
from pcsx.protocol import Cleanup, RemoteRemove
from tests.sim.machine import Machine
from tests.sim.remotes.guests_support import host_of, hosted
from tests.sim.remotes.remotes_support import UNFENCED, calls_of, served
from tests.sim.resources.left_running_support import set_meta


def delete(cluster, id):
    def change(tree):
        element = tree.find(f".//*[@id='{id}']")
        element.getparent().remove(element)

    cluster.edit(change)


def wait_until_drained(cluster):
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]), 90_000)
    cluster.until(cluster.at_rest, 30_000)


def fenced(cluster):
    return {name for _, name, _ in cluster.judge.fencings}


def test_the_machine_is_not_probed_inside_its_own_guest():
    cluster = hosted()
    since = len(cluster.trace)
    delete(cluster, "vm-meta")
    wait_until_drained(cluster)
    assert {call.split()[1] for call in calls_of(cluster, "n4", since)} == {"stop"}


def test_a_deleted_machine_stops_after_the_services_in_it():
    cluster = hosted()
    cluster.faults.agent_ms = (1000, 1000)
    since = len(cluster.trace)
    delete(cluster, "vm")
    wait_until_drained(cluster)
    stopped = [line.split()[3] for line in cluster.trace[since:] if " stop ok" in line]
    assert set(stopped[:2]) == {"db", "sentry"} and stopped[2:] == ["n4", "vm"]
    assert not fenced(cluster)


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.parametrize("deleted", ["vm-meta", "vm"])
@pytest.mark.parametrize("fault", ["crash", "hang", "host"])
@pytest.mark.sample(5)
def test_a_guest_that_is_lost_during_its_removal_needs_no_fence_device(fault, deleted, properties):
    cluster = hosted(properties=properties)
    cluster.faults.agent_ms = (500, 500)
    host = host_of(cluster)
    since = len(cluster.trace)
    if fault == "hang":
        cluster.pause(4, 300_000)
    else:
        cluster.power_off(host if fault == "host" else 4)
    delete(cluster, deleted)
    wait_until_drained(cluster)
    assert fenced(cluster) == ({f"n{host}"} if fault == "host" and not properties else set())
    assert len(cluster.active("vm")) == (deleted != "vm")
    assert sum("vm start ok" in line for line in cluster.trace[since:]) == (deleted != "vm")
    assert sum("db start ok" in line for line in cluster.trace[since:]) == 1


def test_an_earlier_failure_of_the_guest_does_not_restart_the_machine():
    cluster = hosted()
    cluster.pause(4, 15_000)
    cluster.until(lambda: not cluster.machines[4].powered, 30_000)
    cluster.until(lambda: cluster.active("db") == ["n4"] and cluster.at_rest(), 60_000)
    since = len(cluster.trace)
    delete(cluster, "vm-meta")
    wait_until_drained(cluster)
    assert not fenced(cluster) and not [line for line in cluster.trace[since:] if "vm stop" in line]


def fail_stops(monkeypatch, resource):
    run_agent = Machine.run_agent

    def run_or_fail(machine, call):
        operation = dict(call.env).get("OCF_RESOURCE_INSTANCE"), call.argv[-1]
        return Exit(code=1) if operation == (resource, "stop") else run_agent(machine, call)

    monkeypatch.setattr(Machine, "run_agent", run_or_fail)


def is_released(cluster):
    call = cluster.ask(1, RemoteRemove("n4", "10.0.0.4"))
    cluster.until(lambda: call.done, 5000)
    return call.ok is not None


@pytest.mark.parametrize("deleted", ["vm-meta", "vm", "n4"])
def test_a_service_that_fails_to_stop_without_fencing_keeps_its_node(deleted, monkeypatch):
    cluster = (served if deleted == "n4" else hosted)(properties=UNFENCED)
    fail_stops(monkeypatch, "db")
    delete(cluster, deleted)
    cluster.run(10_000)
    assert cluster.active("db") == ["n4"] and cluster.at_rest() and not is_released(cluster)
    monkeypatch.undo()
    cluster.faults.agent_ms = (500, 500)
    since = len(cluster.trace)
    cluster.ask(1, Cleanup("db"))
    wait_until_drained(cluster)
    stopped = [line.split()[3] for line in cluster.trace[since:] if " stop ok" in line]
    assert stopped == (["db", "n4", "vm"] if deleted == "vm" else ["db", "n4"])
    assert is_released(cluster)


@pytest.mark.parametrize("deleted", ["vm-meta", "vm", "n4"])
def test_an_unmanaged_service_keeps_its_node_until_it_is_managed_again(deleted):
    cluster = (served if deleted == "n4" else hosted)()
    cluster.edit(lambda tree: set_meta(tree, "primitive", "db", "is-managed", "false"))
    cluster.until(cluster.at_rest, 10_000)
    delete(cluster, deleted)
    cluster.run(10_000)
    assert cluster.active("db") == ["n4"] and cluster.at_rest() and not is_released(cluster)
    cluster.faults.agent_ms = (500, 500)
    cluster.edit(lambda tree: set_meta(tree, "primitive", "db", "is-managed", "true"))
    wait_until_drained(cluster)
    assert is_released(cluster) and not fenced(cluster)


def test_the_services_of_a_hung_guest_wait_if_its_machine_fails_to_stop(monkeypatch):
    cluster = hosted()
    host = host_of(cluster)
    fail_stops(monkeypatch, "vm")
    cluster.faults.fence_ms = (3000, 3000)
    cluster.pause(4, 300_000)
    delete(cluster, "vm-meta")
    cluster.until(lambda: any("vm stop failed" in line for line in cluster.trace[-20:]), 30_000)
    cluster.run(500)
    state = cluster.machines[1].node.member.cluster_state
    assert "db" in state.node_table.nodes[state.id_of("n4")].history.active
    wait_until_drained(cluster)
    assert fenced(cluster) == {f"n{host}"}


def test_a_removed_guest_stays_connected_for_its_probes():
    cluster = hosted()
    cluster.edit(lambda tree: set_meta(tree, "primitive", "sentry", "target-role", "Stopped"))
    cluster.until(lambda: not cluster.active("sentry") and cluster.at_rest(), 10_000)
    cluster.faults.agent_ms = (500, 500)
    since = len(cluster.trace)
    cluster.ask(1, Cleanup("db", refresh=True))
    delete(cluster, "vm-meta")
    wait_until_drained(cluster)
    assert [line.split()[3] for line in cluster.trace[since:] if " stop ok" in line] == ["db", "n4"]


def test_machine_of_a_guest_is_not_taken_for_the_replacement_of_a_service_inside():
    """Both have the same agent, and the cleanup leaves the machine without a history."""
    cluster = hosted(count=1)
    failing = cluster.scripted_agents.failing
    failing |= {(1, "vm", "monitor"), (1, "vm", "stop")}
    cluster.until(lambda: "vm stop failed" in cluster.tail(), 20_000)
    delete(cluster, "db")

    failing.clear()
    cluster.ask(1, Cleanup())
    cluster.until(lambda: cluster.online("n2") and cluster.at_rest(), 30_000)
    assert not cluster.active("db")
