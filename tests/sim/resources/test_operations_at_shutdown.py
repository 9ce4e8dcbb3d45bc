"""No operation outlives a node's membership: the next probe would miss what it does later."""

import pytest

from pcsx.daemon.effects import LeftRing
from pcsx.protocol import NodeStop
from tests.sim.resources.left_running_support import (
    maintain,
    prefer,
    shown,
    start_cluster,
    where_db_runs,
)


def starting_db():
    """Return a cluster, and its machine on which `db` will take 10 s to start."""
    cluster = start_cluster()
    machine = cluster.machines[where_db_runs(cluster) % 3 + 1]
    cluster.faults.agent_ms = (10_000, 10_000)
    cluster.commit(1, lambda tree: prefer(tree, "db", machine.name))
    cluster.until(lambda: is_starting(machine), 30_000)
    cluster.faults.agent_ms = (5, 5)
    return cluster, machine


def is_starting(machine) -> bool:
    return any(child.argv[-1] == "start" for child in machine.children.values())


@pytest.mark.parametrize("scope", ["cluster", "node", "resource"])
@pytest.mark.parametrize("first", ["maintenance", "stop"])
def test_a_node_that_leaves_its_services_running_finishes_their_operations(scope, first):
    cluster, machine = starting_db()
    if first == "maintenance":
        maintain(cluster, scope, machine.id, on=True)
    stop = cluster.ask(machine.id, NodeStop())
    if first == "stop":
        cluster.run(200)
        maintain(cluster, scope, machine.id, on=True)
    cluster.until(lambda: stop.done, 60_000)
    assert stop.ok and cluster.active("db") == [machine.name]
    assert any(f"{machine.name} executor db start ok" in line for line in cluster.trace)
    maintain(cluster, scope, machine.id, on=False)
    cluster.run(5000)
    assert shown(cluster, "db") == cluster.active("db") and len(cluster.active("db")) == 1


def test_an_operation_that_still_runs_when_the_node_has_left_is_killed():
    cluster, machine = starting_db()
    node = machine.node
    for effect in node.life_cycle.left_ring(LeftRing(), node.life_cycle.now):
        cluster._perform_one(machine, effect)
    cluster.run(100)
    assert not is_starting(machine)
