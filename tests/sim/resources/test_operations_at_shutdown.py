"""No operation outlives a node's membership: the next probe would miss what it does later."""

from __future__ import annotations

import pytest

from pcsx.daemon.effects import LeftRing
from pcsx.protocol import NodeStop
from tests.sim.resources.left_running_support import made_of, maintain, prefer, shown, where_db_runs


def starting_db():
    """Return a cluster, and its machine on which `db` will take 10 s to start."""
    made = made_of()
    machine = made.machines[where_db_runs(made) % 3 + 1]
    made.faults.agent_ms = (10_000, 10_000)
    made.commit(1, lambda tree: prefer(tree, "db", machine.name))
    made.until(lambda: is_starting(machine), 30_000)
    made.faults.agent_ms = (5, 5)
    return made, machine


def is_starting(machine) -> bool:
    return any(child.argv[-1] == "start" for child in machine.children.values())


@pytest.mark.parametrize("scope", ["cluster", "node", "resource"])
@pytest.mark.parametrize("first", ["maintenance", "stop"])
def test_a_node_that_leaves_its_services_running_finishes_their_operations(scope, first):
    made, machine = starting_db()
    if first == "maintenance":
        maintain(made, scope, machine.id, on=True)
    stop = made.ask(machine.id, NodeStop())
    if first == "stop":
        made.run(200)
        maintain(made, scope, machine.id, on=True)
    made.until(lambda: stop.done, 60_000)
    assert stop.ok and made.active("db") == [machine.name]
    assert any(f"{machine.name} executor db start ok" in line for line in made.story)
    maintain(made, scope, machine.id, on=False)
    made.run(5000)
    assert shown(made, "db") == made.active("db") and len(made.active("db")) == 1


def test_an_operation_that_still_runs_when_the_node_has_left_is_killed():
    made, machine = starting_db()
    node = machine.node
    for effect in node.life_cycle.left_ring(LeftRing(), node.life_cycle.now):
        made._perform_one(machine, effect)
    made.run(100)
    assert not is_starting(machine)
