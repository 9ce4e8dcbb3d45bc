"""The settings of `Cluster` for scripted tests of remote nodes, guest nodes and bundles."""

from tests.sim.cluster import Cluster
from tests.sim.provisioning import CONNECTION, KEY, append_to

__all__ = ["CONNECTION", "RemoteCluster", "append_to"]


class RemoteCluster(Cluster):
    """A cluster whose machines share a bootstrap key, and remember what they have started."""

    bootstrap_key = KEY
    keeps_start_records = True
