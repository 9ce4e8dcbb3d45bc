"""Makes a failing scenario small, by leaving out whatever it also fails without."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from tests.sim.swarm.generator import TRAITS
from tests.sim.swarm.scenario import Scenario
from tests.sim.swarm.traits import REQUIRED, Event


def shrink(scenario: Scenario, still_fails: Callable[[Scenario], bool]) -> Scenario:
    """Return *scenario* without each step, lasting fault and feature that it does not need."""
    for unwanted in _parts(scenario):
        smaller = replace(
            scenario,
            steps=tuple(step for step in scenario.steps if step not in unwanted),
            faults={name: v for name, v in scenario.faults.items() if name not in unwanted},
            features=tuple(name for name in scenario.features if name not in unwanted),
        )
        if smaller != scenario and _has_its_features(smaller) and still_fails(smaller):
            scenario = smaller
    return scenario


def _parts(scenario: Scenario) -> Iterator[tuple[object, ...]]:
    yield tuple(scenario.faults)  # usually none of them matters
    for part in (*reversed(scenario.steps), *scenario.faults, *reversed(scenario.features)):
        yield (part,)


def _has_its_features(scenario: Scenario) -> bool:
    """Return whether all needs are met, except for events, which only make a trait occur."""
    names = scenario.traits
    needs = [*REQUIRED, *(need for name in names for need in TRAITS[name].needs)]
    return all(names & set(need) or isinstance(TRAITS[need[0]], Event) for need in needs)
