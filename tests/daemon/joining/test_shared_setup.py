"""Setups on several nodes at once make one cluster, in whatever order their messages arrive."""

from collections.abc import Callable
from functools import partial

import pytest

from tests.daemon.joining.setup_network import SetupHost, SetupNetwork

NAMES = ("n2", "n1", "n3")
SEEDS = [*range(1, 41), *(pytest.param(s, marks=pytest.mark.slow) for s in range(41, 600))]


def run(network: SetupNetwork, acts: list[Callable[[], None]]) -> None:
    """Do *acts* at random moments, until all setups have ended."""
    chance = network.chance
    machines = network.machines.values()
    eagerness = chance.choice((1, 0.2, 0.03, 0.005))
    while acts or any(machine.setup for machine in machines):
        assert network.now_ms < 600_000
        if acts and chance.random() < eagerness:
            acts.pop(0)()
        if not network.deliver() or chance.random() < 0.02:
            network.pass_time(chance.choice((1, 50, 300)))
        machine = chance.choice(list(machines))
        if machine.setup is not None and machine.in_ring:
            ring = [
                each.name for each in machines if each.in_ring and each.stored == machine.stored
            ]
            network.stand(*ring, machine=machine)
    network.settle()


def shuffled(network: SetupNetwork) -> list[SetupHost]:
    return network.chance.sample(list(network.machines.values()), len(network.machines))


@pytest.mark.parametrize("seed", SEEDS)
def test_the_same_setup_on_all_nodes_makes_one_cluster_and_succeeds_everywhere(seed: int):
    network = SetupNetwork(*NAMES, seed=seed)
    network.announce(*NAMES)
    words = NAMES if seed % 2 else ()
    run(network, [partial(network.begin, machine, *words) for machine in shuffled(network)])
    machines = network.machines.values()
    assert [machine.error for machine in machines] == [None] * 3
    (cluster,) = {machine.founded.config.cluster for machine in machines}
    assert all(machine.stored == {cluster} and machine.in_ring for machine in machines)
    assert sorted(machine.founded.by_another for machine in machines) == [False, True, True]


@pytest.mark.parametrize("seed", SEEDS)
def test_different_or_interrupted_setups_leave_whole_clusters_or_nothing(seed: int):
    network = SetupNetwork(*NAMES, seed=seed)
    acts = []
    for machine in shuffled(network):
        others = [each for each in network.machines.values() if each is not machine]
        nodes = [machine, *network.chance.sample(others, network.chance.choice((1, 2, 2)))]
        words = [f"{each.name}={each.address}" for each in nodes]
        acts.append(
            partial(network.begin, machine, *words, name=network.chance.choice(("web", "db")))
        )
    victim = shuffled(network)[0]
    run(network, [*acts, lambda: victim.setup and network.interrupt(victim)])
    configs = [machine.founded.config for machine in network.machines.values() if machine.founded]
    for machine in network.machines.values():
        mine = {config.cluster for config in configs if config.named(machine.name)}
        assert machine.stored == mine and machine.in_ring == bool(mine)
        assert not machine.acceptor.adopted


def test_an_interrupt_at_any_moment_leaves_every_node_as_it_was():
    steps = 0
    is_moving = True
    while is_moving:
        network = SetupNetwork(*NAMES)
        network.begin(network.home)
        is_moving = all(network.deliver() for _ in range(steps))
        network.interrupt(network.home)
        network.settle()
        assert str(network.error) == "the setup was interrupted" and network.as_it_was()
        steps += 1
    assert steps > 30


def test_a_setup_that_is_undone_fails_on_the_nodes_that_waited_for_it():
    network = SetupNetwork(*NAMES)
    network.found()
    late = network.machines["n3"]
    network.begin(late)
    network.stand(machine=late)
    assert late.founded is None, "the founder has not confirmed the cluster"
    assert "for it to finish (nodes: n2 at 192.0.2.1, n1 at 192.0.2.2" in late.lines[-1]
    network.interrupt(network.home)
    network.settle()
    network.pass_time(1000)
    assert "on another node failed or was interrupted" in str(late.error) and network.as_it_was()


@pytest.mark.parametrize(
    ("more", "after_ms"), [({"name": "db"}, 0), ({"profile": "wan"}, 0), ({}, 700_000)]
)
def test_another_or_a_much_later_setup_is_refused(more: dict, after_ms: int):
    network = SetupNetwork(*NAMES)
    network.found()
    network.stand()
    network.pass_time(after_ms)
    network.begin(network.machines["n3"], **more)
    assert str(network.machines["n3"].error) == "n3 already belongs to cluster web"


def test_with_patience_a_machine_that_boots_late_is_waited_for():
    network = SetupNetwork(*NAMES)
    network.closed["192.0.2.3"] = "EHOSTUNREACH"
    network.found(patient=True)
    while network.now_ms < 30_000:
        network.wait()
    assert network.lines.count("n3: no route to 192.0.2.3; trying again") == 1
    network.closed.clear()
    network.wait()
    network.stand()
    assert network.founded is not None
