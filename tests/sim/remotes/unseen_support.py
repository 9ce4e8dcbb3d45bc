"""Helpers that `test_unseen.py` shares with other tests."""

from tests.sim.remotes.world import RemoteCluster
from tests.sim.resources.left_running_support import set_meta


def restart_cluster_nodes(cluster: RemoteCluster) -> None:
    for id in (1, 2, 3):
        cluster.kill(id)
    cluster.run(300)
    cluster.boot(1, 2, 3)


def lose_power(cluster: RemoteCluster) -> None:
    """Switch off all machines, and the cluster nodes on again."""
    for machine in cluster.machines.values():
        cluster.switch_off(machine)
    for id in (1, 2, 3):
        cluster.switch_on(cluster.machines[id])


def set_role(cluster: RemoteCluster, role: str, id: str = "n4") -> None:
    cluster.edit(lambda tree: set_meta(tree, "primitive", id, "target-role", role))
