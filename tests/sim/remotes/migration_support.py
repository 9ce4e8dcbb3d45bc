"""Helpers that `test_migration.py` shares with other tests."""

from __future__ import annotations

from tests.sim.faults import Faults
from tests.sim.remotes.world import RemoteCluster
from tests.sim.resources.live_migration_support import DB


def with_remote() -> RemoteCluster:
    """Return a cluster with the remote node n4, whose service runs on n2."""
    wish = '<rsc_location id="wish" rsc="db" node="n2" score="200"/>'
    made = RemoteCluster(1, 3, profile="fast", resources=DB.format(""), constraints=wish)
    made.judge.exclusive = {"db"}
    made.boot()
    made.until(made.at_rest, 20_000)
    made.add_remote()
    made.until(lambda: made.online("n4") and made.active("db") == ["n2"] and made.at_rest(), 60_000)
    return made


def migrating_to_remote(takes_ms: int) -> RemoteCluster:
    """Return a cluster whose service has begun to migrate from n2 to n4."""
    made = with_remote()
    made.faults = Faults(agent_ms=(takes_ms, takes_ms))
    made.prefer("db", "n4", "500")
    made.until(lambda: "db" in made.migrating, 5000, 10)
    made.run(1000)
    return made
