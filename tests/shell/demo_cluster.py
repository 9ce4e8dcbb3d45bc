"""A cluster of real daemons as `pcsx demo --keep` leaves it, which all tests of a process share."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from pcsx.shell.demo import kept
from pcsx.shell.demo.play import DemoOptions, DemoRun


class DemoCluster:
    """What an administrator types at the node n1."""

    def __init__(self, play: DemoRun, state: str) -> None:
        self.env = {**os.environ, "PCSX_SOCKET": play.nodes.nodes[0].socket, "PCSX_STATE": state}

    def __call__(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run `pcsx WORDS`; what waits a minute for the cluster waits longer on a busy machine."""
        patient = ["--wait=600" if word == "--wait=60" else word for word in words]
        return subprocess.run(
            [sys.executable, "-m", "pcsx", *patient],
            env=self.env,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=600,
        )

    def must(self, line: str) -> str:
        """Run `pcsx LINE`, which succeeds; return all that it prints."""
        ran = self(*line.split())
        assert ran.returncode == 0, (line, ran.stdout + ran.stderr)
        return ran.stdout + ran.stderr

    def json(self, line: str) -> Any:
        """Return the data of `pcsx LINE --json`."""
        ran = self(*line.split(), "--json")
        assert ran.returncode == 0, (line, ran.stdout + ran.stderr)
        return json.loads(ran.stdout)["data"]

    def where(self, id: str) -> str:
        """Return the node that runs the primitive *id*."""
        waiting = list(self.json("status")["resources"])
        while waiting:
            each = waiting.pop()
            waiting += each.get("children", ())
            if each["id"] == id:
                return " ".join(each["nodes"])
        raise AssertionError(f"no {id}")


@pytest.fixture(scope="module")
def demo(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DemoCluster]:
    """Return the cluster: a group `service`, a clone `sentry`, and `power` to fence with."""
    with running(3, str(tmp_path_factory.mktemp("state"))) as cluster:
        yield cluster


@contextmanager
def running(nodes: int, state: str) -> Iterator[DemoCluster]:
    """Run a cluster of so many *nodes*; what it leaves on disk is in *state*."""
    play = DemoRun(DemoOptions(nodes=nodes, profile="fast", as_json=True))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PCSX_STATE", state)
        try:
            play._form_cluster()
            play._create_resources()
            play.probe.end()
            kept.save_nodes(play.nodes)
            yield DemoCluster(play, state)
        finally:
            play.close()
