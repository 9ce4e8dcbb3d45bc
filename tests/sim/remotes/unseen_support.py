"""Helpers that `test_unseen.py` shares with other tests."""

from __future__ import annotations

from tests.sim.remotes.world import RemoteCluster
from tests.sim.resources.left_running_support import set_meta


def restart_cluster_nodes(made: RemoteCluster) -> None:
    for id in (1, 2, 3):
        made.kill(id)
    made.run(300)
    made.boot(1, 2, 3)


def lose_power(made: RemoteCluster) -> None:
    """Switch off all machines, and the cluster nodes on again."""
    for machine in made.machines.values():
        made.switch_off(machine)
    for id in (1, 2, 3):
        made.switch_on(made.machines[id])


def set_role(made: RemoteCluster, role: str, id: str = "n4") -> None:
    made.edit(lambda tree: set_meta(tree, "primitive", id, "target-role", role))
