"""Helpers that `test_quorum.py` shares with other tests."""

from __future__ import annotations

from typing import Any

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster


def cluster(count: int = 3, **more: Any) -> Cluster:
    made = Cluster(3, count, resources=RESOURCES, **more)
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 40_000)
    return made


def asked(made: Cluster, id: int, request: Any) -> dict[str, Any]:
    call = made.ask(id, request)
    made.until(lambda: call.done, 10_000, 10)
    return call.replies[-1]
