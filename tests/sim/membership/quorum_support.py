"""Helpers that `test_quorum.py` shares with other tests."""

from typing import Any

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster


def start_cluster(count: int = 3, **more: Any) -> Cluster:
    cluster = Cluster(3, count, resources=RESOURCES, **more)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def asked(cluster: Cluster, id: int, request: Any) -> dict[str, Any]:
    call = cluster.ask(id, request)
    cluster.until(lambda: call.done, 10_000, 10)
    return call.replies[-1]
