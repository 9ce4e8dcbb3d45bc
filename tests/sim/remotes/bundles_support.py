"""Helpers that `test_bundles.py` shares with other tests."""

from typing import Any

from tests.sim.chaos import RESOURCES
from tests.sim.remotes.world import RemoteCluster


def bundled(seed: int = 1, count: int = 3, replicas: int = 3, **more: Any) -> RemoteCluster:
    """Return a cluster whose replicas run, one of them promoted."""
    cluster = RemoteCluster(seed, count, resources=RESOURCES, **more)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.add_bundle(replicas)
    cluster.until(lambda: len(promoted(cluster)) == 1 and len(cluster.inside()) == replicas, 30_000)
    cluster.until(cluster.at_rest, 20_000)
    return cluster


def promoted(cluster: RemoteCluster) -> list[str]:
    return [inside for inside, state in cluster.inside().items() if state == "promoted"]


def host_of(cluster: RemoteCluster, inside: str) -> int:
    return next(id for id, machine in cluster.machines.items() if inside in machine.services)
