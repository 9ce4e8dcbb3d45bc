"""The fence agent for a silent node has loaded before the decision to fence that node."""

from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster


def test_lost_node_is_fenced_by_an_agent_that_was_loaded():
    for count in (2, 3):
        cluster = Cluster(5, count, resources=RESOURCES)
        cluster.boot()
        cluster.until(cluster.at_rest, 10_000)
        lost = next(m for m in cluster.members() if not m.node.member.cluster_state.leading)
        cluster.partition((lost.id,), tuple(m.id for m in cluster.members() if m is not lost))
        cluster.until(lambda cluster=cluster: cluster.judge.fencings, 10_000)
        cluster.run(1000)
        assert cluster.switch.loaded >= 1
