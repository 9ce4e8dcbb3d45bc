"""Helpers that `test_guests.py` shares with other tests."""

from typing import Any

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.remotes.world import RemoteCluster


def hosted(seed: int = 1, count: int = 3, **more: Any) -> RemoteCluster:
    """Return a cluster that runs the machine `vm`, the guest node n4, which runs `db`."""
    cluster = RemoteCluster(seed, count, resources=RESOURCES, **more)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    guest = cluster.add_guest("vm")
    cluster.prefer("db", guest.name)
    cluster.until(lambda: cluster.active("db") == [guest.name], 20_000)
    cluster.until(cluster.at_rest, 10_000)
    return cluster


def host_of(cluster: RemoteCluster) -> int:
    (name,) = cluster.active("vm")
    return next(machine.id for machine in cluster.machines.values() if machine.name == name)
