"""Helpers that `test_cluster.py` shares with other tests."""

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster


def create_cluster(seed: int = 1, count: int = 3, **more: object) -> Cluster:
    cluster = Cluster(seed, count, resources=RESOURCES, **more)  # type: ignore[arg-type]
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    return cluster
