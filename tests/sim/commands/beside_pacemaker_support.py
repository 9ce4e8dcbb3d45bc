"""Helpers that `test_beside_pacemaker.py` shares with other tests."""

from pcsx.daemon.events import PacemakerChecked
from tests.sim.cluster import Cluster


def run_pacemaker(cluster: Cluster, *ids: int, is_running: bool = True) -> None:
    for id in ids:
        cluster.deliver(cluster.machines[id], PacemakerChecked(is_running))
    cluster.run(2000)
