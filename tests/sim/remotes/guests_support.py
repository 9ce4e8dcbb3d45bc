"""Helpers that `test_guests.py` shares with other tests."""

from __future__ import annotations

from typing import Any

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.remotes.world import RemoteCluster


def hosted(seed: int = 1, count: int = 3, **more: Any) -> RemoteCluster:
    """Return a cluster that runs the machine `vm`, the guest node n4, which runs `db`."""
    made = RemoteCluster(seed, count, resources=RESOURCES, **more)
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 20_000)
    guest = made.add_guest("vm")
    made.prefer("db", guest.name)
    made.until(lambda: made.active("db") == [guest.name], 20_000)
    made.until(made.at_rest, 10_000)
    return made


def host_of(made: RemoteCluster) -> int:
    (name,) = made.active("vm")
    return next(machine.id for machine in made.machines.values() if machine.name == name)
