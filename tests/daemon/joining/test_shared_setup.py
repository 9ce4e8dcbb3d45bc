"""Setups on several nodes at once make one cluster, in whatever order their messages arrive."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import pytest

from tests.daemon.joining.setup_network import House, Town

NAMES = ("n2", "n1", "n3")
SEEDS = [*range(1, 41), *(pytest.param(s, marks=pytest.mark.slow) for s in range(41, 600))]


def run(town: Town, acts: list[Callable[[], None]]) -> None:
    """Do *acts* at random moments, until all setups have ended."""
    chance = town.chance
    houses = town.houses.values()
    eagerness = chance.choice((1, 0.2, 0.03, 0.005))
    while acts or any(house.setup for house in houses):
        assert town.now_ms < 600_000
        if acts and chance.random() < eagerness:
            acts.pop(0)()
        if not town.deliver() or chance.random() < 0.02:
            town.pass_time(chance.choice((1, 50, 300)))
        house = chance.choice(list(houses))
        if house.setup is not None and house.in_ring:
            ring = [each.name for each in houses if each.in_ring and each.stored == house.stored]
            town.stand(*ring, house=house)
    town.settle()


def shuffled(town: Town) -> list[House]:
    return town.chance.sample(list(town.houses.values()), len(town.houses))


@pytest.mark.parametrize("seed", SEEDS)
def test_the_same_setup_on_all_nodes_makes_one_cluster_and_succeeds_everywhere(seed: int):
    town = Town(*NAMES, seed=seed)
    town.announce(*NAMES)
    words = NAMES if seed % 2 else ()
    run(town, [partial(town.begin, house, *words) for house in shuffled(town)])
    houses = town.houses.values()
    assert [house.error for house in houses] == [None] * 3
    (cluster,) = {house.founded.config.cluster for house in houses}
    assert all(house.stored == {cluster} and house.in_ring for house in houses)
    assert sorted(house.founded.by_another for house in houses) == [False, True, True]


@pytest.mark.parametrize("seed", SEEDS)
def test_different_or_interrupted_setups_leave_whole_clusters_or_nothing(seed: int):
    town = Town(*NAMES, seed=seed)
    acts = []
    for house in shuffled(town):
        others = [each for each in town.houses.values() if each is not house]
        nodes = [house, *town.chance.sample(others, town.chance.choice((1, 2, 2)))]
        words = [f"{each.name}={each.address}" for each in nodes]
        acts.append(partial(town.begin, house, *words, name=town.chance.choice(("web", "db"))))
    victim = shuffled(town)[0]
    run(town, [*acts, lambda: victim.setup and town.interrupt(victim)])
    configs = [house.founded.config for house in town.houses.values() if house.founded]
    for house in town.houses.values():
        mine = {config.cluster for config in configs if config.named(house.name)}
        assert house.stored == mine and house.in_ring == bool(mine)
        assert not house.acceptor.adopted


def test_an_interrupt_at_any_moment_leaves_every_node_as_it_was():
    steps = 0
    is_moving = True
    while is_moving:
        town = Town(*NAMES)
        town.begin(town.home)
        is_moving = all(town.deliver() for _ in range(steps))
        town.interrupt(town.home)
        town.settle()
        assert str(town.error) == "the setup was interrupted" and town.as_it_was()
        steps += 1
    assert steps > 30


def test_a_setup_that_is_undone_fails_on_the_nodes_that_waited_for_it():
    town = Town(*NAMES)
    town.found()
    late = town.houses["n3"]
    town.begin(late)
    town.stand(house=late)
    assert late.founded is None, "the founder has not confirmed the cluster"
    assert "for it to finish (nodes: n2 at 192.0.2.1, n1 at 192.0.2.2" in late.lines[-1]
    town.interrupt(town.home)
    town.settle()
    town.pass_time(1000)
    assert "on another node failed or was interrupted" in str(late.error) and town.as_it_was()


@pytest.mark.parametrize(
    ("more", "after_ms"), [({"name": "db"}, 0), ({"profile": "wan"}, 0), ({}, 700_000)]
)
def test_another_or_a_much_later_setup_is_refused(more: dict, after_ms: int):
    town = Town(*NAMES)
    town.found()
    town.stand()
    town.pass_time(after_ms)
    town.begin(town.houses["n3"], **more)
    assert str(town.houses["n3"].error) == "n3 already belongs to cluster web"


def test_with_patience_a_machine_that_boots_late_is_waited_for():
    town = Town(*NAMES)
    town.closed["192.0.2.3"] = "EHOSTUNREACH"
    town.found(patient=True)
    while town.now_ms < 30_000:
        town.wait()
    assert town.lines.count("n3: no route to 192.0.2.3; trying again") == 1
    town.closed.clear()
    town.wait()
    town.stand()
    assert town.founded is not None
