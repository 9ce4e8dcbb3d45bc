"""Helpers that `test_bundles.py` shares with other tests."""

from __future__ import annotations

from typing import Any

from tests.sim.chaos import RESOURCES
from tests.sim.remotes.world import RemoteCluster


def bundled(seed: int = 1, count: int = 3, replicas: int = 3, **more: Any) -> RemoteCluster:
    """Return a cluster whose replicas run, one of them promoted."""
    made = RemoteCluster(seed, count, resources=RESOURCES, **more)
    made.boot()
    made.until(made.at_rest, 20_000)
    made.add_bundle(replicas)
    made.until(lambda: len(promoted(made)) == 1 and len(made.inside()) == replicas, 30_000)
    made.until(made.at_rest, 20_000)
    return made


def promoted(made: RemoteCluster) -> list[str]:
    return [inside for inside, state in made.inside().items() if state == "promoted"]


def host_of(made: RemoteCluster, inside: str) -> int:
    return next(id for id, machine in made.machines.items() if inside in machine.services)
