"""Helpers that `test_watchdog_commands.py` shares with other tests."""

from tests.sim.cluster import Cluster
from tests.sim.configurations import DB
from tests.sim.fencing.watchdog_support import WATCHDOG_MS

ENABLE = "stonith watchdog enable"


def unarmed(count: int = 3, kind: type[Cluster] = Cluster) -> Cluster:
    """Return a cluster without fencing, whose machines have watchdogs that no file names."""
    properties = (("stonith-enabled", "false"),)
    cluster = kind(1, count, resources=DB, properties=properties, watchdog_ms=WATCHDOG_MS)
    cluster.discovers_watchdogs = True
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster
