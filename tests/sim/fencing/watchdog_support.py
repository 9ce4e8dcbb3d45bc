"""Helpers that `test_watchdog.py` shares with other tests."""

from pcsx.daemon.state.watchdog_attribute import WATCHDOG
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster

WATCHDOG_MS = 5000
UNFENCED = RESOURCES.replace('<primitive id="power" class="stonith" type="fence_pcsx_demo"/>', "")


def watched(count: int = 3, *, seed: int = 1, **properties: str) -> Cluster:
    """Return a cluster at rest, where watchdogs are all that fences."""
    words = {name.replace("_", "-"): value for name, value in properties.items()}
    cluster = Cluster(
        seed, count, resources=UNFENCED, properties=tuple(words.items()), watchdog_ms=WATCHDOG_MS
    )
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.run(2000)
    return cluster


def place_of(cluster: Cluster, resource: str) -> int:
    (where,) = cluster.active(resource)
    return int(where[1:])


def cut_off(cluster: Cluster, id: int) -> None:
    cluster.partition((id,), tuple(other for other in cluster.machines if other != id))


def notes_of(cluster: Cluster, id: int) -> str:
    """Return what the others know of the watchdog of *id*."""
    other = next(m for m in cluster.members() if m.id != id)
    return other.node.member.cluster_state.node_table.nodes[id].attributes.get(WATCHDOG, "")


def watchdog_resets(cluster: Cluster) -> list[str]:
    return [line for line in cluster.trace if "the watchdog bites" in line]
