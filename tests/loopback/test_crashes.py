"""A crashed daemon restarts automatically and reports the cause. A crash loop keeps it down."""

import json
import os
import sys
from pathlib import Path
from typing import Any

import pytest

from pcsx.daemon.io import faults
from pcsx.daemon.state.crash_records import CRASHES_MAX
from tests.loopback.conftest import Daemons
from tests.loopback.crashes_support import until

pytestmark = pytest.mark.gate

FAULTY = """
import sys

if "daemon" in sys.orig_argv:
    from pcsx.daemon.state import crash_records
    from pcsx.daemon.requests.dispatch import RequestDispatch

    requested, crash_records.PAUSES_S = RequestDispatch.requested, (0.0,)

    def fails(dispatch, event, now):
        if "crash-me" in str(event.request):
            raise StopIteration("a fault of this test")
        return requested(dispatch, event, now)

    RequestDispatch.requested = fails
"""


@pytest.fixture
def daemons(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, daemons: Daemons) -> Daemons:
    """Return three nodes whose daemons raise an exception where a request says "crash-me"."""
    (tmp_path / "sitecustomize.py").write_text(FAULTY)
    monkeypatch.setattr(sys, "path", [str(tmp_path), os.getcwd(), *sys.path])
    return daemons


def crash(cluster: Daemons, at: str) -> None:
    ran = cluster.run(at, "property", "set", "crash-me=1", "--force")
    assert ran.returncode != 0
    assert "daemon" in ran.stderr


def node_problems(cluster: Daemons, at: str, name: str) -> list[str]:
    """Return what *at* says of the node *name*."""
    found: Any = cluster.json(at, "status")["problems"]
    return [each["text"] for each in found if each["text"].startswith(f"Node {name} ")]


def held_out(cluster: Daemons, at: str, name: str) -> str:
    """Return what *at* says of the node *name* while it is away."""
    nodes = cluster.json(at, "status")["nodes"]
    return next(str(node["held_out"]) for node in nodes if node["name"] == name)


@pytest.mark.slow
def test_a_daemon_starts_again_after_an_exception_and_stays_down_after_a_loop(cluster: Daemons):
    assert cluster.run("n2", "property", "set", "stonith-enabled=false").returncode == 0
    ran = cluster.run("n2", "resource", "create", "d", "ocf:pcsx:dummy", "--wait=30")
    assert ran.returncode == 0, ran.stderr

    crash(cluster, "n1")
    cluster.until_online("n1", 3)
    cause = "StopIteration: a fault of this test"
    until(lambda: any(cause in text for text in node_problems(cluster, "n2", "n1")))
    state = cluster["n1"].place / "state"
    (kept,) = faults.load_crashes(str(state / faults.FILE))
    assert kept.cause == cause
    assert "in fails" in kept.trace
    until(lambda: cluster.json("n2", "status")["resources"][0]["nodes"] != [])

    daemon = cluster["n1"].daemon
    assert daemon is not None
    for _ in range(CRASHES_MAX - 1):
        cluster.until_online("n1", 3)
        crash(cluster, "n1")
    assert daemon.wait(60) == faults.EXIT_BUG
    assert json.loads((state / faults.FILE).read_text())[-1]["final"]
    reason = "its daemon crashed (previous crash: StopIteration"
    until(lambda: reason in held_out(cluster, "n2", "n1"))
