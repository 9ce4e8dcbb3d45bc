"""Real daemons send messages of groups from brain to brain, whatever becomes of their links."""

from __future__ import annotations

import time

from pcsx.client import Client, Group
from pcsx.protocol import RingStats
from tests.loopback.conftest import Town


def do(cluster: Town, at: str, *words: str) -> None:
    ran = cluster.run(at, *words)
    assert ran.returncode == 0, ran.stderr


def received(cluster: Town) -> int:
    with Client(cluster["n2"].socket) as client:
        return client.call(RingStats())["stats"].get("direct", {}).get("received", 0)


def wait_until_direct(cluster: Town) -> None:
    """Send messages at n2 until some come back without its heart."""
    before, limit = received(cluster), time.monotonic() + 60
    with Group("g", cluster["n2"].socket) as group:
        while received(cluster) < before + 20:
            assert time.monotonic() < limit, cluster.logs()
            group.send(b"hello" * 1000)
            assert next(line for line in group if "message" in line)["message"] == b"hello" * 1000


def test_the_direct_path_follows_links_and_a_stop_of_the_node(cluster: Town):
    wait_until_direct(cluster)
    second = [f"{name}={cluster[name].address}:6481" for name in ("n1", "n2", "n3")]
    do(cluster, "n1", "cluster", "link", "add", *second)
    limit = time.monotonic() + 60
    while cluster.run("n1", "cluster", "link", "status").stdout.count("both ways") < 4:
        assert time.monotonic() < limit
    do(cluster, "n1", "cluster", "link", "remove", "0")
    wait_until_direct(cluster)
    do(cluster, "n2", "cluster", "stop")
    do(cluster, "n2", "cluster", "start")
    cluster.until_online("n2", 3)
    wait_until_direct(cluster)
    assert "cannot be on" not in cluster.logs() and "Traceback" not in cluster.logs()
