"""Checks on real daemons: when a miss counts as a failure of the service, and when it does not."""

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.shell.demo_cluster import DemoCluster, running
from tests.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DemoCluster]:
    with running(3, str(tmp_path_factory.mktemp("state"))) as made:
        yield made


class Service:
    """The resource `app`. Its check notes each attempt, and misses on a node that has a file."""

    def __init__(self, cluster: DemoCluster, place: Path) -> None:
        self.cluster = cluster
        self.place = place

    def create(self, words: str = "ocf:pcsx:dummy", *options: str) -> None:
        self.cluster.must(f"resource create app {words} --wait=60")
        script = f"cd {self.place}; echo >>$PCSX_NODE.tried; ! cat $PCSX_NODE.fault 2>/dev/null"
        add = ("resource", "check", "add", "app", "interval=200ms", "timeout=60s", *options)
        ran = self.cluster(*add, "--wait=60", "--", script)
        assert ran.returncode == 0, ran.stderr

    def fault(self, node: str) -> Path:
        return self.place / f"{node}.fault"

    def attempts(self, node: str) -> int:
        file = self.place / f"{node}.tried"
        return file.stat().st_size if file.exists() else 0

    def is_tried(self, node: str, times: int = 2) -> None:
        wanted = self.attempts(node) + times
        until(lambda: self.attempts(node) >= wanted, 120, f"the check runs on {node}")

    def failures(self) -> list[tuple[str, str]]:
        found = self.cluster.json("status")["failures"]
        return [(each["node"], each["reason"]) for each in found if each["resource"] == "app"]

    def fails(self, node: str) -> None:
        self.is_tried(node)
        self.fault(node).write_text("out of order")
        until(self.failures, 120, "the service has failed", 0.3)
        self.fault(node).unlink()
        self.cluster.must("status wait 120")
        ((where, reason),) = self.failures()
        assert where == node and reason.endswith("exit status 1: out of order")


@pytest.fixture
def app(cluster: DemoCluster, tmp_path: Path) -> Iterator[Service]:
    yield Service(cluster, tmp_path)
    cluster.must("resource delete app --wait=60")
    assert cluster.json("status")["checks"] == []


def test_a_failed_check_is_a_failure_of_the_service(cluster: DemoCluster, app: Service):
    app.create("ocf:pcsx:dummy meta migration-threshold=1")
    first = cluster.where("app")
    assert f"app on {first}" in cluster.must("resource check run app")
    app.fails(first)
    second = cluster.where("app")
    assert second not in ("", first)
    assert "out of order" in cluster.must("why --failed app")
    status = cluster.must("status")
    assert f"app: its check failed on {first}" in status and "pcsx-check" not in status
    app.is_tried(second)


def test_a_slow_start_is_not_a_failure(cluster: DemoCluster, app: Service):
    for node in ("n1", "n2", "n3"):
        app.fault(node).write_text("starting")
    app.create("ocf:pcsx:dummy", "start=1h")
    app.is_tried(cluster.where("app"), 10)
    assert cluster("resource", "check", "run", "app").returncode == 1
    assert app.failures() == []


@pytest.mark.parametrize(
    ("pause", "resume"),
    [
        ("resource disable app", "resource enable app"),
        ("resource unmanage app", "resource manage app"),
        ("resource meta app maintenance=true", "resource meta app maintenance="),
        ("node maintenance NODE", "node unmaintenance NODE"),
        ("maintenance on", "maintenance off"),
    ],
)
def test_a_service_is_not_checked_in_a_pause(
    cluster: DemoCluster, app: Service, pause: str, resume: str
):
    app.create()
    node = cluster.where("app")
    app.is_tried(node)
    cluster.must(f"{pause.replace('NODE', node)} --wait=60")
    app.fault(node).write_text("under repair")
    seen = []

    def rests() -> bool:
        seen.append(app.attempts(node))
        return seen[-5:] == seen[-1:] * 5

    until(rests, 120, "the check rests", 0.3)
    app.fault(node).unlink()
    cluster.must(f"{resume.replace('NODE', node)} --wait=60")
    assert app.failures() == []
    app.is_tried(cluster.where("app"))


def test_only_the_failed_instance_of_a_clone_fails(app: Service):
    app.create("ocf:pcsx:dummy clone")
    app.fails("n2")


def test_a_check_of_the_promoted_role_runs_only_there(cluster: DemoCluster, app: Service):
    app.create("ocf:pcsx:stateful promotable", "role=Promoted")
    (node,) = cluster.json("status")["checks"][0]["nodes"]
    app.fails(node)
    assert sum(app.attempts(each) > 0 for each in ("n1", "n2", "n3")) <= 2


def test_a_dead_checker_is_started_again(cluster: DemoCluster, app: Service):
    app.create()
    node = cluster.where("app")
    parents = app.place / "parent"
    script = f"echo $PPID >{parents}.new && mv {parents}.new {parents}"
    cluster("resource", "check", "add", "app", "timeout=60s", "--", script)
    parents.unlink()
    until(parents.exists, 120, "the checker has run the command")
    os.kill(int(parents.read_text()), signal.SIGKILL)
    until(lambda: "pcsx-checker" in cluster.must("status"), 120, "status names it", 0.5)
    app.fails(node)


def test_undo_takes_a_check_back(cluster: DemoCluster, app: Service):
    app.create()
    cluster.must("undo --wait=60")
    assert "pcsx-check" not in cluster.must("configure show")
