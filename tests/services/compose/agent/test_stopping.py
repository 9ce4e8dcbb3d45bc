"""A stop succeeds only if no container is running or can return."""

from __future__ import annotations

import pytest

from pcsx.services.ocf.call import FAILED, OK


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
