"""Helpers that `test_remotes.py` shares with other tests."""

from typing import Any

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.remotes.world import RemoteCluster

UNFENCED = (("stonith-enabled", "false"),)


def served(seed: int = 1, count: int = 3, **more: Any) -> RemoteCluster:
    """Return a cluster with one remote node that runs `db`."""
    cluster = RemoteCluster(seed, count, resources=RESOURCES, **more)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    remote = cluster.add_remote()
    cluster.prefer("db", remote.name)
    cluster.until(lambda: cluster.active("db") == [remote.name], 20_000)
    cluster.until(cluster.at_rest, 10_000)
    return cluster


def boot_of(cluster: RemoteCluster, name: str) -> int:
    remote = next(machine for machine in cluster.machines.values() if machine.name == name)
    assert remote.node is not None
    return remote.node.boot.counter  # type: ignore[attr-defined,no-any-return]


def calls_of(cluster: RemoteCluster, name: str, since: int) -> list[str]:
    """Return the starts, stops and probes that agents did on *name*, by its journal."""
    lines = [line.split(maxsplit=3) for line in cluster.trace[since:]]
    return [text for _, who, part, text in lines if (who, part) == (name, "executor")]
