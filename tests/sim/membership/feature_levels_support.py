"""Helpers that `test_feature_levels.py` shares with other tests."""

from dataclasses import replace

from pcsx.daemon.member.member import Member
from tests.sim.cluster import Cluster

POWER = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'


def member_of(cluster: Cluster, id: int) -> Member:
    node = cluster.machines[id].node
    assert node is not None and node.member is not None
    return node.member


def stored_at(level: int) -> Cluster:
    cluster = Cluster(1, 3, profile="fast", resources=POWER)
    for machine in cluster.machines.values():
        snapshot = machine.disk.snapshot
        machine.disk.snapshot = replace(snapshot, config=replace(snapshot.config, level=level))
    return cluster
