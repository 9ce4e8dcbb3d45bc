"""Helpers that `test_migration.py` shares with other tests."""

from tests.sim.faults import Faults
from tests.sim.remotes.world import RemoteCluster
from tests.sim.resources.live_migration_support import DB


def with_remote() -> RemoteCluster:
    """Return a cluster with the remote node n4, whose service runs on n2."""
    location = '<rsc_location id="wish" rsc="db" node="n2" score="200"/>'
    cluster = RemoteCluster(1, 3, profile="fast", resources=DB.format(""), constraints=location)
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.add_remote()
    cluster.until(
        lambda: cluster.online("n4") and cluster.active("db") == ["n2"] and cluster.at_rest(),
        60_000,
    )
    return cluster


def migrating_to_remote(takes_ms: int) -> RemoteCluster:
    """Return a cluster whose service has begun to migrate from n2 to n4."""
    cluster = with_remote()
    cluster.faults = Faults(agent_ms=(takes_ms, takes_ms))
    cluster.prefer("db", "n4", "500")
    cluster.until(lambda: "db" in cluster.migrating, 5000, 10)
    cluster.run(1000)
    return cluster
