"""Helpers that `test_new_network.py` shares with other tests."""

from tests.sim.cluster import Cluster


def move(cluster: Cluster, *, boot: tuple[int, ...] = ()) -> None:
    for machine in cluster.machines.values():
        cluster.power_off(machine.id)
        cluster.readdress(machine)
        machine.out = ""
    cluster.boot(*boot)
    cluster.run(7000)
