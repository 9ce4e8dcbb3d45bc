"""Real daemons recover after most voters are lost for good, and after an offline node's removal."""

import re
import time

import pytest

from tests.loopback.conftest import Daemons

pytestmark = pytest.mark.gate


def wait_for_text(daemons: Daemons, at: str, pattern: str, tries: int = 300) -> None:
    """Wait until the daemon *at* has said what *pattern* finds."""
    for _ in range(tries):
        if re.search(pattern, daemons[at].log.read_text()):
            return
        time.sleep(0.1)
    raise AssertionError(f"{at} never logged {pattern}\n{daemons.logs()}")


def test_lone_survivor_forces_a_new_cluster_and_the_others_rejoin(cluster: Daemons):
    for name in ("n2", "n3"):
        cluster[name].kill()
    asked = cluster.run("n1", "cluster", "force-new")
    assert asked.returncode == 1 and "--accept-loss" in asked.stderr
    for _ in range(100):
        ran = cluster.run("n1", "cluster", "force-new", "--accept-loss", "n2", "--yes")
        if "has quorum" not in ran.stderr and "is sending heartbeats" not in ran.stderr:
            break
        time.sleep(0.3)
    assert ran.returncode == 1 and "n3 has not been confirmed as powered off" in ran.stderr
    ran = cluster.run("n1", "cluster", "force-new", "--accept-loss", "n2", "n3", "--yes")
    assert ran.returncode == 0, ran.stderr + cluster.logs()
    cluster.until_online("n1", 1)
    assert cluster.run("n1", "property", "set", "stonith-enabled=false").returncode == 0
    by_hand = cluster.json("n1", "stonith", "history")
    assert {case["target"] for case in by_hand} == {"n2", "n3"}

    # Two of three, of the older lineage: they have its quorum, and must yield all the same.
    cluster.start("n2", "n3")
    for name in ("n2", "n3"):
        wait_for_text(
            cluster, name, "restarted with force-new, without this node; this node is stopped"
        )
        ran = cluster.run(name, "status")
        assert "pcsx cluster rejoin" in ran.stderr, ran.stderr
        ran = cluster.run(name, "cluster", "rejoin", "--yes", "--wait=60")
        assert ran.returncode == 0, ran.stderr + cluster.logs()
    cluster.until_online("n1", 3)
    for _ in range(50):
        votes = {n["name"]: n["votes"] for n in cluster.json("n2", "quorum", "status")["nodes"]}
        if votes == {"n1": 1, "n2": 1, "n3": 1}:
            break
        time.sleep(0.3)
    assert votes == {"n1": 1, "n2": 1, "n3": 1}
    assert "stonith-enabled" in cluster.run("n3", "property").stdout


@pytest.mark.slow
def test_a_node_that_was_taken_out_waits_to_join_a_cluster(cluster: Daemons):
    cluster["n3"].kill()
    cluster.until_online("n1", 2)
    ran = cluster.run("n1", "cluster", "node", "remove", "n3", "--force")
    assert ran.returncode == 0, ran.stderr
    for _ in range(300):
        if cluster.json("n1", "cluster", "authkey", "status")["stage"] == "settled":
            break
        time.sleep(0.1)
    cluster.start("n3")
    wait_for_text(cluster, "n3", "removed from cluster web; this node's state was erased")
    token = cluster.json("n1", "cluster", "token")["token"]
    ran = cluster.run("n3", "cluster", "join", token)
    assert ran.returncode == 0, ran.stderr + cluster.logs()
    cluster.until_online("n1", 3)
