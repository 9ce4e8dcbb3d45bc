"""With real daemons: drills and rolling updates, and what happens when they are disturbed."""

import json
import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.client import Lock
from tests.loopback.conftest import Daemons
from tests.loopback.procedures_support import NODES, done, refused
from tests.waiting import until

pytestmark = pytest.mark.slow


def begun(daemons: Daemons, line: str, at: str = "n1") -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "pcsx", *shlex.split(line)],
        env={**os.environ, "PCSX_SOCKET": daemons[at].socket},
        text=True,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )


def serving(daemons: Daemons) -> Daemons:
    done(daemons, f"stonith create power fence_pcsx_demo state_dir={daemons.nodes.switches}")
    done(daemons, "resource create web ocf:pcsx:dummy meta resource-stickiness=100 --wait=60")
    return daemons


def home(daemons: Daemons, at: str = "n1") -> list[str]:
    return next(r["nodes"] for r in daemons.json(at, "status")["resources"] if r["id"] == "web")


def has_scores(daemons: Daemons) -> bool:
    return "pcsx-drill-" in done(daemons, "constraint config --full")


def test_a_drill_moves_services_and_promotions_there_and_back(cluster: Daemons):
    serving(cluster)
    done(cluster, "resource create db ocf:pcsx:stateful promotable --wait=60")
    before = home(cluster)
    assert len(cluster.json("n1", "drill", "--dry-run")["plan"]) == 4
    assert "--yes" in refused(cluster, "drill")
    assert cluster.json("n1", "status")["last_drill"] is None
    result = cluster.json("n2", "drill", "--yes")
    assert result["passed"] and [row["action"] for row in result["steps"]] == ["move", "return"] * 4
    status = cluster.json("n3", "status")
    assert status["last_drill"] == {"at": result["at"], "scope": "moves of web and db-clone"}
    assert home(cluster) == before and not has_scores(cluster) and not status["problems"]
    assert "no change is waiting" in refused(cluster, "confirm")
    assert "cannot fence itself in a drill" in refused(cluster, "drill --fence --node=n1 --yes")


def test_a_failed_start_ends_the_drill_with_the_service_at_home(cluster: Daemons):
    serving(cluster)
    (before,) = home(cluster)
    rule = f"rule #uname ne {before} fail=start"
    done(cluster, f"configure primitive app ocf:pcsx:dummy params {shlex.join(rule.split())}")
    done(cluster, f"constraint location app prefers {before} --wait=60")
    done(cluster, "resource cleanup --wait=60")
    ran = cluster.run("n1", "drill", "app", "--yes", "--json")
    answer = json.loads(ran.stdout)
    assert ran.returncode == 1 and not answer["data"]["passed"]
    assert "the start of app failed" in answer["error"]["message"]
    assert f"app is running on {before}." in answer["error"]["message"]
    status = cluster.json("n1", "status")
    assert len(status["failures"]) == 1 and not status["last_drill"] and not has_scores(cluster)


def test_an_ended_drill_leaves_no_constraint_and_a_second_one_is_refused(cluster: Daemons):
    serving(cluster)
    done(cluster, "resource update web delay=3 --wait=60")
    for number in (signal.SIGINT, signal.SIGHUP, signal.SIGKILL):
        drill = begun(cluster, "drill --yes --wait=20")
        until(lambda: has_scores(cluster), 60, "the drill moves")
        if number == signal.SIGINT:
            assert "drill or update is running on n1" in refused(cluster, "drill --yes", "n2")
        drill.send_signal(number)
        out = drill.communicate()[0]
        if number != signal.SIGKILL:
            assert "interrupted" in out and not has_scores(cluster)
            done(cluster, "status wait 60")
    until(lambda: not has_scores(cluster), 150, "the cluster removes the constraints", 3)


def test_lock_of_the_last_release_excludes_every_disruption(cluster: Daemons):
    serving(cluster)
    with Lock("pcsx-upkeep", cluster["n2"].socket, 60):
        for line in ("node drain n3", "cluster stop n3", "cluster node remove n3", "drill --yes"):
            assert "update is running on n2" in refused(cluster, f"{line} --wait=2"), line
        assert "update is running on n2" in refused(cluster, "node rolling --wait=1 -- true")
    done(cluster, "node drain n3 --wait=60")


def test_nodes_take_turns_and_one_in_standby_stays_so(cluster: Daemons, tmp_path: Path):
    serving(cluster)
    done(cluster, "node standby n3 --wait=60")
    alone = f"mkdir {tmp_path}/busy && sleep 1 && rmdir {tmp_path}/busy && echo >>{tmp_path}/ran"
    updates = [begun(cluster, f"node rolling -- sh -c '{alone}'", node) for node in NODES]
    outs = [each.communicate(timeout=180)[0] for each in updates]
    assert [each.returncode for each in updates] == [0, 0, 0], outs
    status = cluster.json("n1", "status")
    assert (tmp_path / "ran").read_text() == "\n" * 3 and not status["rolling"]
    assert [node["standby"] for node in status["nodes"]] == [False, False, True]


def test_node_that_leaves_standby_during_its_update_is_drained_again(cluster: Daemons):
    serving(cluster)
    (node,) = home(cluster)
    unstandby = f"{sys.executable} -m pcsx node unstandby {node} --wait=60"
    ran = cluster.run(node, "node", "rolling", "--wait=100", "--", *unstandby.split())
    assert ran.returncode == 0 and "draining it again" in ran.stderr, ran.stdout + ran.stderr


def test_standby_warns_of_a_service_that_cannot_start_elsewhere(cluster: Daemons):
    serving(cluster)
    (node,) = home(cluster)
    rule = f"rule '#uname' ne {node} fail=validate-all"
    done(cluster, f"configure primitive app ocf:pcsx:dummy params {rule}")
    done(cluster, f"constraint location app prefers {node} --wait=60")
    cluster.run("n1", "cluster", "check")
    warning = cluster.run("n1", "node", "standby", node, "--dry-run").stderr
    assert "app would stop, because app cannot start on" in warning


def test_update_that_breaks_a_service_stops_at_the_first_idle_node(
    cluster: Daemons, tmp_path: Path
):
    serving(cluster)
    (before,) = home(cluster)
    first, second = (node for node in NODES if node != before)
    is_sound = f'test ! -e {tmp_path}/"$(basename "$(dirname "$(dirname "$PCSX_SOCKET")")")"'
    done(cluster, f"resource check add web start=2s -- {shlex.quote(is_sound)}")
    update = f"node rolling --wait=100 -- touch {tmp_path}"
    assert "health check" in refused(cluster, f"{update}/{first}", first)
    assert home(cluster) != [first] and not has_scores(cluster)
    assert f"failed on {first}" in refused(cluster, f"{update}/{second}", second)
    assert not (tmp_path / second).exists()
    done(cluster, "resource cleanup --wait=60")
    repair = f"node rolling --wait=100 -- rm -f {tmp_path}/{first}"
    assert "to test it" in cluster.run(first, *repair.split()).stderr
    assert home(cluster) == [first] and not cluster.json("n1", "status")["rolling"]
    ran = cluster.run(second, *repair.split())
    assert ran.returncode == 0 and "to test it" not in ran.stderr


def test_a_failure_keeps_the_turn_until_a_repair_or_a_release(cluster: Daemons):
    serving(cluster)
    assert "does not exist" in refused(cluster, "node rolling -- /no/such")
    assert "false exited with status 1" in refused(cluster, "node rolling -- false")
    (problem,) = cluster.json("n2", "status")["problems"]
    assert "failed on n1" in problem["text"] and problem["next"] == "pcsx node rolling-release n1"
    assert "failed on n1" in refused(cluster, "node rolling -- true", "n2")
    assert "failed on n1" in refused(cluster, "drill --yes", "n2")
    assert "false exited" in refused(cluster, "node rolling-resume")
    done(cluster, "node rolling -- true")
    assert not cluster.json("n2", "status")["problems"]
    refused(cluster, "node rolling -- false")
    done(cluster, "node rolling-release n1", "n2")
    done(cluster, "node rolling -- true", "n2")
    assert [each["text"] for each in cluster.json("n2", "status")["problems"]] == [
        "Node n1 is in standby."
    ]


def test_the_turn_of_a_dead_node_stays_until_it_is_removed(cluster: Daemons):
    serving(cluster)

    def problems() -> str:
        return str(cluster.json("n1", "status")["problems"])

    update = begun(cluster, "node rolling -- cat /dev/null", "n3")
    assert not update.wait(120)
    update = begun(cluster, "node rolling -- sh -c 'while kill -0 $PPID; do sleep 1; done'", "n3")
    until(lambda: "running the update command" in problems(), 60, "n3 has the turn")
    message = refused(cluster, "node rolling -- true", "n3")
    assert "already running or queued on this node" in message
    update.kill()
    cluster.nodes.strike(cluster["n3"])
    until(lambda: "n3 went offline during" in problems(), 60, "n3 is missed")
    assert "n3 went offline" in refused(cluster, "node rolling --wait=2 -- true")
    cluster.until("n1", "cluster", "node", "remove", "n3", "--force")
    assert not cluster.json("n1", "status")["rolling"]

    pair = [begun(cluster, "node rolling --wait=100 -- true", node) for node in ("n1", "n2")]
    outs = [each.communicate(timeout=180)[0] for each in pair]
    assert [each.returncode for each in pair] == [0, 0], outs


def test_without_quorum_no_command_runs(cluster: Daemons, tmp_path: Path):
    serving(cluster)
    for name in ("n2", "n3"):
        cluster.nodes.strike(cluster[name])
    until(lambda: not cluster.json("n1", "status")["cluster"]["quorate"], 60, "quorum is lost")

    # Either the daemon refuses a request, or the command gives up on the status's problem.
    for line in (f"node rolling --wait=2 -- touch {tmp_path}/ran", "drill --yes"):
        ran = cluster.run("n1", "--json", *shlex.split(line))
        assert ran.returncode, ran.stdout + ran.stderr

        error = json.loads(ran.stdout)["error"]
        assert error["code"] == "no-quorum" or "No quorum" in error["message"] + error["hint"]
    assert not (tmp_path / "ran").exists()
