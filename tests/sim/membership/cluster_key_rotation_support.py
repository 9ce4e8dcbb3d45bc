"""Helpers that `test_cluster_key_rotation.py` shares with other tests."""

from pcsx.daemon.member.member import Member
from tests.sim.cluster import Cluster

POWER = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'


def members_of(cluster: Cluster) -> list[Member]:
    """Return the nodes that live."""
    nodes = [machine.node for machine in cluster.members()]
    return [node.member for node in nodes if node and node.member]
