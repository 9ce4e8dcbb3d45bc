"""A stop succeeds only if no container is running or can return."""

import time
from contextlib import nullcontext

import pytest

from pcsx.services.compose.agent.engine import Engine
from pcsx.services.compose.agent.stopping import kill_stack
from pcsx.services.ocf.call import FAILED, OK, ActionFailed


def test_services_stop_before_their_dependencies(docker):
    docker.act("start")
    assert docker.act("stop") == OK
    assert docker.stopped == ["web", "db"]


def test_container_that_survives_fails_the_stop(docker):
    docker.act("start")
    docker.unkillable.add("db")
    assert docker.act("stop") == FAILED


@pytest.mark.parametrize("can_update", [True, False])
def test_stack_started_by_hand_cannot_return_after_a_stop(docker, can_update):
    docker.up()
    docker.can_update = can_update
    assert docker.act("stop") == OK
    assert docker.running == []
    assert docker.policies <= {"no"}


def test_containers_that_outlive_the_daemon_are_killed(docker):
    docker.act("start")
    docker.is_answering = False
    docker.add_process(7, "redis", "shop")
    docker.add_process(8, "nginx", "blog")
    assert docker.act("stop") == OK
    assert docker.pids == [8]


def test_container_of_unknown_project_fails_a_stop_without_daemon(docker):
    docker.is_answering = False
    docker.add_process(7, "redis", "?")
    assert docker.act("stop") == FAILED
    assert docker.pids == [7]


def test_hung_daemon_fails_the_stop_only_where_the_stack_may_run(docker):
    docker.add_process(5, "dockerd")
    docker.is_answering = False
    assert docker.act("stop") == OK

    # No container has a process yet, but the daemon may still have the start in its queue.
    docker.is_answering = True
    docker.act("start")
    docker.is_answering = False
    assert docker.act("stop") == FAILED

    docker.is_answering = True
    docker.act("stop")
    docker.is_answering = False
    assert docker.act("stop") == OK

    docker.add_process(7, "redis", "shop")
    assert docker.act("stop") == FAILED


def test_invalid_parameters_do_not_fail_a_stop(docker):
    docker.act("start")
    docker.params |= {"file": "relative", "images": "?"}
    assert docker.act("stop") == OK
    assert docker.running == []


@pytest.mark.parametrize(("scope", "result"), [("libpod-", FAILED), ("libpod-conmon-", OK)])
def test_silent_podman_fails_the_stop_while_any_container_has_a_process(docker, scope, result):
    docker.params["engine"] = "podman"
    docker.is_answering = False
    docker.add_process(7, "redis")
    (docker.root / "proc/7/cgroup").write_text(f"0::/machine.slice/{scope}{'a' * 64}.scope\n")
    assert docker.act("stop") == result


def kill(engine="docker"):
    kill_stack(Engine(engine, time.monotonic() + 10), "shop")


@pytest.mark.parametrize("engine", ["docker", "podman"])
@pytest.mark.parametrize("can_update", [True, False])
def test_kill_leaves_no_container_that_runs_or_can_return(docker, engine, can_update):
    docker.up()
    docker.can_update = can_update
    began_s = docker.now_s
    kill(engine)
    assert docker.running == [] and docker.policies <= {"no"}
    assert docker.now_s - began_s < 0.1


def test_container_that_survives_fails_the_kill(docker):
    docker.act("start")
    docker.unkillable.add("db")
    with pytest.raises(ActionFailed):
        kill()


@pytest.mark.parametrize("is_daemon_hung", [False, True])
def test_kill_needs_no_daemon_but_fails_if_a_hung_one_may_start_the_stack(docker, is_daemon_hung):
    docker.act("start")
    docker.is_answering = False
    docker.add_process(7, "redis", "shop")
    docker.add_process(8, "nginx", "blog")
    if is_daemon_hung:
        docker.add_process(5, "dockerd")

    with pytest.raises(ActionFailed) if is_daemon_hung else nullcontext():
        kill()
    assert 7 not in docker.pids and 8 in docker.pids
