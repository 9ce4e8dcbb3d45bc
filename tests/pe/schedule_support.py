"""Random clusters for the scheduler, from fixed seeds."""

from pcsx.cib.document import Cib
from tests.fuzz.clusters import rich_cluster
from tests.fuzz.scheduler import random_cluster

RICH = 1000
"""From this seed on, clusters use every feature of the configuration."""


def random_cib(seed: int) -> Cib:
    """Return the cluster of a seed."""
    return random_cluster(seed) if seed < RICH else rich_cluster(random_cluster(seed), seed)
