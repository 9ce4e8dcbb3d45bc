"""A confirmed fencing does not end the transition that waits for it."""

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster


def test_a_transition_goes_on_after_its_fencing():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    (where,) = cluster.active("db")
    began = len(cluster.trace)
    cluster.power_off(int(where[1:]))
    cluster.until(lambda: cluster.active("db") != [], 30_000)
    cluster.run(2_000)
    trace = "\n".join(cluster.trace[began:])
    assert (
        "fencing of" in trace and "stopped: the cluster's node configuration changed" not in trace
    ), trace
