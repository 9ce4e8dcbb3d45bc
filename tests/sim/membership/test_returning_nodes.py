"""A node that was away comes back, whatever became of the cluster's nodes meanwhile."""

from typing import Any

import pytest

from pcsx.protocol import ClusterJoin, ClusterToken, NodeRemove, NodeStop
from tests.sim.cluster import Call, Cluster, set_property


def cluster_of(count: int, **more: Any) -> Cluster:
    cluster = Cluster(1, count, properties=(("stonith-enabled", "false"),), **more)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    return cluster


def answer(cluster: Cluster, call: Call) -> None:
    cluster.until(lambda: call.done, 40_000)
    assert call.ok is not None, call.replies


def join(cluster: Cluster, by: int = 2) -> None:
    """Have a new machine join by a token of machine *by*."""
    machine = cluster.add()
    cluster.boot(machine.id)
    token = cluster.ask(by, ClusterToken())
    answer(cluster, token)
    entry = ClusterJoin(token.ok["token"], (f"10.0.0.{machine.id}",), 30_000)
    answer(cluster, cluster.ask(machine.id, entry))


@pytest.mark.parametrize(
    ("joins", "options"),
    [(1, ()), (2, ()), (4, ()), (1, (("last_man_standing", "1"),))],
)
@pytest.mark.sample(3)
def test_a_node_that_was_away_while_others_joined_returns(joins: int, options: Any):
    cluster = cluster_of(3, options=options)
    cluster.power_off(1)
    cluster.run(30_000)
    for number in range(joins):
        join(cluster)
        for value in range(40):  # more than one message of the log
            cluster.commit(2, lambda tree, v=f"{number}-{value}": set_property(tree, "x", v))
            cluster.run(20)
    cluster.boot(1)
    cluster.until(lambda: len(cluster.members()) == 3 + joins and cluster.at_rest(), 60_000)


def test_the_stopped_node_of_a_pair_returns_after_a_third_joined():
    cluster = cluster_of(2)
    answer(cluster, cluster.ask(1, NodeStop()))
    cluster.run(3000)
    join(cluster)
    cluster.kill(1)
    cluster.machines[1].out = ""
    cluster.boot(1)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 60_000)


def test_a_node_returns_after_another_was_replaced():
    cluster = cluster_of(5)
    cluster.power_off(1)
    cluster.run(20_000)
    cluster.power_off(5)
    cluster.run(20_000)
    answer(cluster, cluster.ask(2, NodeRemove("n5", force=True)))
    del cluster.machines[5]
    join(cluster)
    join(cluster)
    cluster.boot(1)
    cluster.until(lambda: len(cluster.members()) == 6 and cluster.at_rest(), 60_000)
