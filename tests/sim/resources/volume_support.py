"""A simulated cluster with a mirrored volume."""

from tests.sim import volumes as model
from tests.sim.cluster import Cluster
from tests.sim.configurations import POWER

MINUTE_MS = 60_000


def mirrored(seed=1):
    """Return a cluster of three, and its volume with the primary n1 and the standby n2."""
    cluster = Cluster(seed, 3, resources=POWER + model.RESOURCES, constraints=model.CONSTRAINTS)
    volumes = model.Volumes(cluster)
    cluster.boot()
    await_healing(volumes)
    assert (volumes.record().primary, volumes.record().current) == ("n1", {"n1", "n2"})
    volumes.longest_pause_ms = 0
    return cluster, volumes


def await_healing(volumes):
    cluster = volumes.cluster
    cluster.until(lambda: cluster.at_rest() and not volumes.shortfall(), 2 * MINUTE_MS, 500)
