"""Helpers that `test_diverged_state.py` shares with other tests."""

from tests.sim.cluster import Cluster
from tests.sim.membership.cluster_key_rotation_support import members_of


def leader_of(cluster: Cluster) -> int:
    return members_of(cluster)[0].cluster_state.leader
