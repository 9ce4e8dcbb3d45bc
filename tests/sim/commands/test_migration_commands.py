"""Commands fail with the agent's reason when a guest cannot migrate, and retry when repeated."""

import pytest

from pcsx.protocol import NodeStop
from tests.sim.faults import Faults
from tests.sim.guests import Hosts, guest
from tests.sim.moves import REFUSAL
from tests.sim.resources.failed_migrations_support import ON_STORAGE, STORAGE, failing

pytestmark = pytest.mark.slow


@pytest.fixture
def hosts() -> Hosts:
    """Return three hosts. The guest runs on n1, and each of its migrations is refused."""
    cluster = Hosts(1, 3, guest("vm")).start("vm")
    assert cluster.active("vm") == ["n1"]
    cluster.faults = Faults(migration_fails=1.0, migration_failures=("refused",))
    return cluster


@pytest.mark.parametrize(
    ("line", "stays_stuck"),
    [
        ("resource move vm n3", False),
        ("resource ban vm n1 --wait=60", True),
        ("node standby n1 --wait=60", True),
        ("node drain n1", True),
        ("cluster stop n1", False),
        ("cluster node remove n1", False),
    ],
)
def test_command_fails_with_the_reason_and_succeeds_when_repeated(typed, hosts, line, stays_stuck):
    failed = typed(hosts, 2, line)
    assert failed.status == 1 and REFUSAL in failed.err, failed.err
    hosts.rest()
    assert hosts.active("vm") == ["n1"] and hosts.count("migrate_to") == {"vm": 1}
    status = typed(hosts, 2, "status --json").json["data"]
    assert [entry["state"] for entry in status["migrations"]] == ["stuck"] * stays_stuck
    assert all(node["online"] for node in status["nodes"])
    assert status["nodes"][0]["standby"] == line.startswith("node ")
    if stays_stuck:
        assert any("vm keeps running on n1" in problem["text"] for problem in status["problems"])
        assert "pcsx resource cleanup vm" in typed(hosts, 2, "why vm").out
    hosts.faults = Faults()
    repeated = typed(hosts, 2, line)
    assert repeated.status == 0, repeated.err
    assert hosts.active("vm") in (["n2"], ["n3"]) and not hosts.count("start")["vm"]


def test_drain_confirms_the_standby_and_says_how_to_end_it(typed, hosts):
    hosts.faults = Faults()
    assert typed(hosts, 2, "node drain n1").out.splitlines() == [
        "n1 is now in standby, with no resources running on it.",
        "To end standby mode, run: pcsx node unstandby n1",
    ]


def test_stuck_guest_moves_to_the_host_that_a_command_names(typed, hosts):
    assert typed(hosts, 2, "node standby n1 --wait=60").status == 1
    hosts.faults = Faults()
    moved = typed(hosts, 2, "resource move vm n3")
    assert moved.status == 0 and hosts.active("vm") == ["n3"], moved.err
    assert not hosts.count("start")["vm"]


def test_node_that_was_drained_by_cluster_stop_returns_without_standby(typed, hosts):
    hosts.faults = Faults()
    for line in ("cluster stop n1", "cluster start n1 --wait=60"):
        assert (ran := typed(hosts, 2, line)).status == 0, ran.err
    nodes = typed(hosts, 2, "status --json").json["data"]["nodes"]
    assert all(node["online"] and not node["standby"] for node in nodes)


def test_forced_cluster_stop_restarts_the_guest_elsewhere(typed, hosts):
    assert typed(hosts, 2, "cluster stop n1 --force").status == 0
    hosts.run(3000)
    assert hosts.active("vm") in (["n2"], ["n3"]) and hosts.count("start")["vm"] == 1


def losing_the_target():
    """Return hosts without fencing, which lose n3 as soon as the guest migrates to it."""
    hosts = Hosts(1, 3, guest("vm"), properties=(("stonith-enabled", "false"),)).start("vm")
    hosts.faults = Faults(agent_ms=(500, 500))

    def cut_off_target(machine, invocation):
        if invocation.argv[-1] == "migrate_from":
            hosts.partition((1, 2), (3,))

    hosts.spawn_hooks.append(cut_off_target)
    return hosts


def test_rollback_waits_for_the_restart_of_a_guest_whose_target_is_lost(typed):
    hosts = losing_the_target()
    starts = hosts.count("start")["vm"]
    moved = typed(hosts, 2, "resource move vm n3")
    assert moved.status == 1 and "has not finished moving" in moved.err, moved.out
    assert "vm is running on n1" in moved.err
    assert hosts.count("start")["vm"] == starts + 1
    assert "Started n1" in typed(hosts, 2, "resource status vm").out


def test_move_fails_if_its_target_is_lost_and_cannot_be_fenced(typed):
    hosts = losing_the_target()
    moved = typed(hosts, 2, "resource move vm n3 --force")  # a rollback would await the recovery
    assert moved.status == 1 and "has not finished moving" in moved.err, moved.out
    assert "vm might be active on" in typed(hosts, 2, "status").out
    explanation = typed(hosts, 2, "why vm").out
    assert "vm might still be running on" in explanation
    assert "Node n3 is lost; its services will start elsewhere" in explanation
    hosts.until(lambda: ("vm", "stop", "n1") in hosts.operations, 20_000, 10)
    hosts.run(200)
    assert "vm is stopping on n1, and will then be started" in typed(hosts, 2, "why vm").out


def during(typed, task, storage=STORAGE):
    """Return hosts whose guest is moving from n1 to n3, and has just begun *task*."""
    constraints = ON_STORAGE.format("vm") if storage else ""
    hosts = Hosts(1, 3, guest("vm") + storage, constraints=constraints).start("vm")
    hosts.faults = Faults(agent_ms=(4000, 4000))
    assert typed(hosts, 2, "constraint location vm prefers n3").status == 0
    hosts.until(lambda: hosts.count(task)["vm"] == 1, 20_000, 10)
    hosts.run(300)
    return hosts


@pytest.mark.parametrize("task", ["migrate_to", "migrate_from", "stop"])
@pytest.mark.parametrize("changed", ["vm config=/new.xml", "fs state=/run/new"])
def test_change_during_a_migration_restarts_the_guest_after_it_with_a_warning(typed, task, changed):
    hosts = during(typed, task)
    updated = typed(hosts, 2, f"resource update {changed} --force")
    assert "vm will be restarted on n3" in updated.err, updated.err
    hosts.rest()
    steps = [step for step in hosts.operations if step[1] in ("stop", "start") and step[2] == "n3"]
    steps = [f"{task} {id}" for id, task, _ in steps if id]
    assert (steps[0], steps[-1]) == ("stop vm", "start vm"), steps


@pytest.mark.parametrize("task", ["migrate_to", "migrate_from"])
def test_dependency_is_not_restarted_under_a_guest_whose_migration_was_interrupted(typed, task):
    hosts = during(typed, task)
    hosts.faults = Faults()
    hosts.switch.lies.add(2)  # it stays off
    hosts.power_off(2)
    hosts.run(1500)
    assert typed(hosts, 1, "resource update fs state=/run/new --force").status == 0
    hosts.run(20_000)
    steps = [(task, id) for id, task, node in hosts.operations if node == "n3" and id]
    assert steps.index(("stop", "vm")) < steps.index(("stop", "fs")), steps
    assert hosts.active("vm") == ["n3"]


@pytest.mark.parametrize("task", ["migrate_to", "migrate_from"])
@pytest.mark.parametrize("line", ["node maintenance n1", "resource unmanage vm", "maintenance on"])
def test_maintenance_lets_a_migration_finish(typed, task, line):
    hosts = during(typed, task)
    assert typed(hosts, 2, line).status == 0
    hosts.run(15_000)
    status = typed(hosts, 2, "status").out
    assert "Started n3" in status and "is active on" not in status, status
    assert hosts.active("vm") == ["n3"] and not hosts.count("start")["vm"]


def test_target_stops_only_after_a_source_in_maintenance_has_let_the_guest_go(typed):
    hosts = during(typed, "migrate_to", storage="")
    assert typed(hosts, 2, "node maintenance n1").status == 0
    hosts.until(lambda: hosts.count("stop")["vm"] == 1, 20_000, 10)
    hosts.ask(3, NodeStop(""))
    hosts.run(40_000)
    assert hosts.active("vm") == ["n2"] and not hosts.count("start")["vm"], hosts.operations


def test_cluster_stop_fails_if_an_arriving_guest_cannot_migrate_on(typed):
    hosts = during(typed, "migrate_to")
    hosts.spawn_hooks.append(
        lambda machine, _: machine.id == 3 and setattr(hosts, "faults", failing("refused"))
    )
    stopped = typed(hosts, 2, "cluster stop n3")
    assert stopped.status == 1 and REFUSAL in stopped.err, stopped.err
    assert hosts.active("vm") == ["n3"] and not hosts.count("start")["vm"]


def test_unmanaging_a_service_that_is_stopping_for_a_move_warns_of_the_outage(typed):
    hosts = Hosts(1, 3, guest("vm", allow_migrate="false")).start("vm")
    hosts.faults = Faults(agent_ms=(4000, 4000))
    assert typed(hosts, 2, "resource ban vm n1").status == 0
    hosts.run(500)
    warnings = typed(hosts, 2, "resource unmanage vm").err
    assert "vm will stop" in warnings and "will move" not in warnings, warnings


def test_last_node_of_a_cluster_without_fencing_stops_without_waiting_for_a_dc(typed):
    hosts = Hosts(1, 3, guest("vm"), properties=(("stonith-enabled", "false"),)).start("vm")
    began_ms = hosts.now_ms
    for id in (3, 2, 1):
        hosts.ask(id, NodeStop(""))
        hosts.until(lambda id=id: hosts.machines[id].node.member is None, 60_000)
    assert hosts.now_ms - began_ms < 10_000 and not hosts.active("vm")
