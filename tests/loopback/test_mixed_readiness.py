"""Failover readiness, drills and rolling updates in a cluster with nodes of the last release."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.loopback.upgrade_support import HERE, Releases, daemons, unpacked  # noqa: F401
from tests.waiting import until

pytestmark = pytest.mark.slow

NODES = ("n1", "n2", "n3")


def test_mixed_cluster_is_rated_and_can_be_updated(
    daemons: Releases,  # noqa: F811
    tmp_path: Path,
):
    old = unpacked(tmp_path)

    def old_reserve(at: str) -> dict:
        words = (sys.executable, "-m", "pcsx", "status", "--json")
        environment = os.environ | {"PCSX_SOCKET": daemons[at].socket, "PYTHONPATH": str(old)}
        output = subprocess.check_output(words, cwd=old, env=environment)
        return json.loads(output)["data"]["reserve"]

    def reserve(at: str = "n1") -> dict:
        return daemons.json(at, "status")["reserve"]

    def all_agree(state: str) -> bool:
        readers = (reserve, old_reserve)
        return all(read(at)["state"] == state for at in NODES for read in readers)

    daemons.start_from(old, "n1", "n2")
    daemons.start_from(HERE, "n3")
    daemons.must(f"cluster setup prod {' '.join(daemons.words(*NODES))} --profile=vm")
    daemons.must(f"stonith create power fence_pcsx_demo state_dir={daemons.nodes.switches}")
    daemons.must("resource create web ocf:pcsx:dummy meta resource-stickiness=100 --wait=120")
    daemons.must("resource check add web -- true")
    for at in ("n1", "n3"):
        daemons.must("cluster check", at)
    until(lambda: all_agree("whole"), 180, "both releases call the cluster ready")
    assert reserve("n3")["answer"] == "checked"
    for words in ("status", "status --full", "metrics"):  # a new command beside an old daemon
        assert "web" in daemons.must(words)

    daemons.must("resource move web n1 --wait=120")
    assert "to test it" in daemons.run("n3", "node", "rolling", "--wait=180", "--", "true").stderr
    status = daemons.json("n1", "status")
    assert not status["rolling"] and not status["failures"]

    for name in ("n1", "n2"):  # elections may move the DC to either version
        daemons.must(f"node maintenance {name} --wait=60")
        daemons[name].daemon.terminate()
        daemons[name].daemon.wait(60)
        daemons.start_from(old if name == "n2" else HERE, name)
        daemons.until_online(name, 3)
        daemons.must(f"node unmaintenance {name} --wait=120", "n3")
    until(lambda: all_agree("whole"), 180, "both releases call the cluster ready again")
    # After the restarts, fencing is unverified too until its device has been queried again.
    daemons.must("cluster check")
    until(lambda: reserve()["answer"] == "checked", 120, "the cluster is checked again")
    assert daemons.json("n3", "drill", "--yes")["passed"]
    daemons.must("resource ban web n1 --wait=120")
    daemons.must("resource ban web n2 --wait=120")
    until(lambda: all_agree("lost"), 180, "both releases see that n3 must not fail")
