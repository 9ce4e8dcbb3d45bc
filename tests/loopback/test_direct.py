"""Real daemons send messages of groups from brain to brain, whatever becomes of their links."""

import time

import pytest

from pcsx.client import Client, Group
from pcsx.protocol import RingStats
from tests.loopback.conftest import Daemons
from tests.waiting import in_time, until

pytestmark = pytest.mark.gate


def do(cluster: Daemons, at: str, *words: str) -> None:
    ran = cluster.run(at, *words)
    assert ran.returncode == 0, ran.stderr


def received(cluster: Daemons) -> int:
    with Client(cluster["n2"].socket) as client:
        return client.call(RingStats())["stats"].get("direct", {}).get("received", 0)


def wait_until_direct(cluster: Daemons) -> None:
    """Send messages at n2 until some come back without its heart."""
    before = received(cluster)
    began = time.monotonic()
    with Group("g", cluster["n2"].socket) as group:
        while received(cluster) < before + 20:
            in_time(began, 60, "messages take the direct path")
            group.send(b"hello" * 1000)
            assert next(line for line in group if "message" in line)["message"] == b"hello" * 1000


def test_the_direct_path_follows_links_and_a_stop_of_the_node(cluster: Daemons):
    wait_until_direct(cluster)
    second = [f"{name}={cluster[name].address}:6481" for name in ("n1", "n2", "n3")]
    do(cluster, "n1", "cluster", "link", "add", *second)
    status = ("n1", "cluster", "link", "status")
    until(lambda: cluster.run(*status).stdout.count("both ways") >= 4, 60, "both links work")
    do(cluster, "n1", "cluster", "link", "remove", "0")
    wait_until_direct(cluster)
    do(cluster, "n2", "cluster", "stop")
    do(cluster, "n2", "cluster", "start")
    cluster.until_online("n2", 3)
    wait_until_direct(cluster)
    assert "cannot listen on" not in cluster.logs() and "Traceback" not in cluster.logs()
