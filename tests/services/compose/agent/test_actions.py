"""Starts, monitors and probes of a stack."""

import pytest

from pcsx.services.ocf.call import FAILED, NOT_INSTALLED, NOT_RUNNING, OK
from pcsx.system.unhealthy_ports import explain_unhealthy_port

MIGRATE = {"image": "db:1"}
WORKER = {"image": "web:1", "restart": "always"}


def test_containers_are_created_without_restart_policy(docker):
    docker.can_update = False
    assert docker.act("start") == OK
    assert (docker.running, docker.policies) == (["db", "web"], {"no"})
    assert docker.act("monitor") == OK


def test_missing_image_is_a_fault_of_the_node(docker, capsys):
    docker.images.remove("db:1")
    assert docker.act("start") == NOT_INSTALLED
    assert "db:1 is missing" in capsys.readouterr().err


@pytest.mark.parametrize(
    "state",
    [
        {"status": "exited", "exit_status": 137, "lifetime_s": 1},
        {"status": "exited", "exit_status": 0, "lifetime_s": 1},
        {"status": "exited", "exit_status": 1},
        {"status": "paused"},
    ],
)
def test_dead_dependency_fails_the_monitor(docker, capsys, state):
    docker.act("start")
    docker.set_state("db", **state)
    assert docker.act("monitor") == FAILED

    errors = capsys.readouterr().err
    assert "shop-db-1" in errors
    assert "db: cannot log in with ********" in errors


@pytest.mark.parametrize("services", [["web"], ["web", "db"]])
@pytest.mark.parametrize(("exit_status", "passes"), [(0, True), (137, True), (1, False)])
def test_monitor_waits_for_a_restart_by_hand_but_not_after_a_crash(
    docker, monkeypatch, services, exit_status, passes
):
    docker.act("start")
    for name in services:
        docker.set_state(name, "exited", exit_status)

    monkeypatch.setattr("time.sleep", lambda _: docker.up())
    assert (docker.act("monitor") == OK) is passes


@pytest.mark.parametrize(
    ("name", "state"),
    [
        ("web", {"status": "running", "health": "unhealthy"}),
        ("db", {"status": "running", "health": "unhealthy"}),
        ("worker", {"status": "exited", "exit_status": 1}),
    ],
)
def test_unhealthy_container_or_dead_worker_is_restarted_alone(docker, name, state):
    docker.config["services"]["worker"] = WORKER
    docker.act("start")
    docker.set_state(name, **state)

    assert docker.act("monitor") == OK
    assert (docker.stopped, len(docker.running)) == ([name], 3)
    assert docker.health.severity == "warning"

    docker.now_s += 40
    assert (docker.act("monitor"), docker.health.text) == (OK, "")


@pytest.mark.parametrize("crashes", [0, 1000], ids=["unhealthy", "crashing"])
def test_worker_that_fails_everywhere_is_critical_and_leaves_the_stack_running(docker, crashes):
    docker.config["services"]["worker"] = WORKER
    docker.unhealthy.add("worker")
    docker.crashes["worker"] = crashes
    assert (docker.act("start"), docker.health.severity) == (OK, "critical")

    for _ in range(30):
        docker.now_s += 10
        assert (docker.act("monitor"), docker.health.severity) == (OK, "critical")
    assert docker.stopped == ["worker"] * 4


def test_unhealthy_new_version_fails_only_its_first_start(docker):
    assert [docker.act(action) for action in ("start", "stop")] == [OK, OK]
    docker.images.add("web:2")
    docker.params["images"] = "web=web:2"
    docker.unhealthy.add("web")

    assert [docker.act(action) for action in ("start", "stop", "start")] == [FAILED, OK, OK]


def test_removed_container_fails_the_monitor(docker):
    docker.act("start")
    del docker.containers["db"]
    assert docker.act("monitor") == FAILED


@pytest.mark.parametrize(
    ("is_awaited", "exit_status", "lifetime_s", "result"),
    [(True, 0, 900, OK), (False, 0, 5, OK), (False, 0, 900, OK), (True, 1, 5, FAILED)],
)
def test_one_shot_container_may_exit(docker, is_awaited, exit_status, lifetime_s, result):
    docker.config["services"]["migrate"] = MIGRATE
    if is_awaited:
        condition = {"condition": "service_completed_successfully"}
        docker.config["services"]["web"]["depends_on"]["migrate"] = condition
    docker.act("start")

    docker.set_state("migrate", "exited", exit_status, lifetime_s)
    assert docker.act("monitor") == result

    del docker.containers["migrate"]  # as `docker container prune` does
    assert docker.act("monitor") == result


def test_server_without_a_restart_policy_that_is_stopped_by_hand_has_not_finished(docker):
    docker.config["services"]["migrate"] = MIGRATE
    docker.act("start")
    docker.stop_by_hand("migrate")
    assert docker.act("monitor") == FAILED


@pytest.mark.parametrize(("name", "fails_port"), [("web", True), ("db", True), ("worker", False)])
def test_port_is_unhealthy_once_a_restart_has_not_helped_a_container_behind_it(
    docker, monkeypatch, name, fails_port
):
    def is_port_unhealthy():
        return bool(explain_unhealthy_port(docker.root / "run", "shop", 80))

    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "shop")
    docker.config["services"]["worker"] = WORKER
    docker.act("start")
    docker.unhealthy.add(name)
    docker.set_state(name, "running", health="unhealthy")

    assert (docker.act("monitor"), is_port_unhealthy()) == (OK, False)
    docker.now_s += 10
    assert (docker.act("monitor"), is_port_unhealthy()) == (OK, fails_port)
    assert (docker.act("stop"), is_port_unhealthy()) == (OK, False)
    assert (docker.act("start"), is_port_unhealthy()) == (OK, fails_port)

    docker.set_state(name, "running", health="healthy")
    docker.now_s += 40
    assert (docker.act("monitor"), is_port_unhealthy()) == (OK, False)


@pytest.mark.parametrize(
    ("other", "is_repaired"), [("none", True), ("running", False), ("always", False)]
)
def test_start_restores_the_firewall_rules_only_if_no_container_is_affected(
    docker, other, is_repaired
):
    docker.add_process(5, "dockerd")
    docker.has_firewall_rules = False
    if other != "none":
        docker.up({"web": {"restart": "no"}} if other == "running" else None)
    if other == "always":
        docker.set_state("web", "exited")
        docker.set_state("db", "exited")

    docker.act("start")
    assert docker.has_firewall_rules is is_repaired


def test_container_that_crashes_until_its_database_is_ready_is_started_again(docker):
    docker.crashes["web"] = 3
    assert docker.act("start") == OK

    docker.set_state("web", "exited", 1, lifetime_s=2)
    assert docker.act("monitor") == OK
    assert docker.running == ["db", "web"]

    docker.now_s += 100
    docker.set_state("web", "exited", 1, lifetime_s=2)
    assert docker.act("monitor") == FAILED


def test_container_that_always_crashes_fails_the_start(docker):
    docker.crashes["web"] = 1000
    assert docker.act("start") == FAILED


def test_only_a_new_version_is_watched_before_the_start_ends(docker):
    began_s = docker.now_s
    assert [docker.act(action) for action in ("start", "stop", "start", "stop")] == [OK] * 4
    assert docker.now_s == began_s

    docker.images.add("web:2")
    docker.params["images"] = "web=web:2"
    assert docker.act("start") == OK
    assert docker.now_s >= began_s + 5


def test_broken_file_fails_only_a_start_and_is_not_quoted(docker, capsys):
    docker.act("start")
    docker.config = None
    assert [docker.act(action) for action in ("monitor", "stop", "probe")] == [OK, OK, NOT_RUNNING]
    assert docker.act("start") == NOT_INSTALLED

    errors = capsys.readouterr().err
    assert "compose.yaml config" in errors
    assert "hunter22" not in errors


def test_probe_reports_any_part_of_a_stray_copy_and_removes_its_policies(docker):
    assert docker.act("probe") == NOT_RUNNING
    docker.up()
    docker.set_state("web", "exited", 1)
    assert docker.act("probe") == OK
    assert docker.policies == {"no"}


@pytest.mark.parametrize(("can_update", "result"), [(True, OK), (False, FAILED)])
def test_containers_recreated_by_hand_lose_their_policies(docker, can_update, result):
    docker.act("start")
    docker.up()
    docker.can_update = can_update
    assert docker.act("monitor") == result
    assert (docker.policies == {"no"}) == can_update


@pytest.mark.parametrize(
    ("project", "result"), [("shop", OK), ("blog", NOT_RUNNING), ("?", FAILED)]
)
def test_probe_asks_the_kernel_if_the_engine_is_silent(docker, project, result):
    docker.is_answering = False
    docker.add_process(7, "redis", project)
    assert docker.act("probe") == result
