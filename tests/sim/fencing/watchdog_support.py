"""Helpers that `test_watchdog.py` shares with other tests."""

from __future__ import annotations

from pcsx.daemon.state.node_states import WATCHDOG
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster

BITE_MS = 5000
UNFENCED = RESOURCES.replace('<primitive id="power" class="stonith" type="fence_pcsx_demo"/>', "")


def watched(count: int = 3, *, seed: int = 1, **properties: str) -> Cluster:
    """Return a cluster at rest, where watchdogs are all that fences."""
    words = {name.replace("_", "-"): value for name, value in properties.items()}
    made = Cluster(
        seed, count, resources=UNFENCED, properties=tuple(words.items()), watchdog_ms=BITE_MS
    )
    made.judge.exclusive = set(EXCLUSIVE)
    made.boot()
    made.until(made.at_rest, 40_000)
    made.run(2000)
    return made


def place_of(made: Cluster, resource: str) -> int:
    (where,) = made.active(resource)
    return int(where[1:])


def cut_off(made: Cluster, id: int) -> None:
    made.partition((id,), tuple(other for other in made.machines if other != id))


def notes_of(made: Cluster, id: int) -> str:
    """Return what the others know of the watchdog of *id*."""
    other = next(m for m in made.members() if m.id != id)
    return other.node.member.cluster_state.node_table.nodes[id].attributes.get(WATCHDOG, "")


def bites(made: Cluster) -> list[str]:
    return [line for line in made.story if "the watchdog bites" in line]
