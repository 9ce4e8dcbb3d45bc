"""Draws a scenario from a seed. Each seed enables only a few traits (*swarm testing*).

If every run had every fault, the faults would mask each other: a cluster that is always being
partitioned never gets far into a migration.
"""

from collections.abc import Iterable
from functools import cache
from random import Random
from typing import Final

from tests.sim.swarm.events import EVENTS
from tests.sim.swarm.features import FEATURES, LASTING_FAULTS
from tests.sim.swarm.scenario import Scenario, Step
from tests.sim.swarm.traits import REQUIRED, Event, Feature, LastingFault, Trait

TRAITS: Final[dict[str, Trait]] = {t.name: t for t in (*FEATURES, *LASTING_FAULTS, *EVENTS)}
EVENT_COUNTS: Final = (2, 3, 3, 4, 4, 5)
WAITS_MS: Final = (0, 100, 100, 700, 1500, 1500, 5000, 12_000)
LAST_WAITS_MS: Final = (100, 2000, 6000, 14_000, 22_000)
"""A second copy often starts only once a lost node has been given up."""
_TARGETS: Final = ("any", "any", "holder", "holder", "holder", "host", "dc")


@cache
def _conflicts(name: str) -> frozenset[str]:
    trait = TRAITS[name]
    others = (other for other in TRAITS.values() if other is not trait)
    return frozenset(other.name for other in others if trait.rejects(other) or other.rejects(trait))


def complete(names: Iterable[str], seed: int | None = None) -> set[str] | None:
    """Return *names* with all that they need, or None if no scenario can have them all."""
    chosen = set(names)
    excluded = set().union(*map(_conflicts, chosen))
    if chosen & excluded:
        return None
    needs = [*REQUIRED, *(need for name in sorted(chosen) for need in TRAITS[name].needs)]
    unmet = [[n for n in need if n not in excluded] for need in needs if chosen.isdisjoint(need)]
    if not unmet:
        return chosen
    candidates = min(unmet, key=len)
    for name in candidates if seed is None else _shuffled(candidates, seed):
        if (completed := complete({*chosen, name}, seed)) is not None:
            return completed
    return None


def _is_enabled(trait: Trait, seed: int) -> bool:
    # Each trait has its own random numbers, so a new trait changes only the seeds that draw it.
    return Random(f"{seed} has {trait.name}").random() < trait.share


def _shuffled(names: Iterable[str], seed: int) -> list[str]:
    """Return *names* in a random order in which those with a larger share tend to come first."""
    return sorted(names, key=lambda name: Random(f"{seed} {name}").expovariate(TRAITS[name].share))


def events_among(names: set[str]) -> list[Event]:
    return [event for event in EVENTS if event.name in names]


def draw(seed: int, wanted: Iterable[str] = ()) -> Scenario:
    """Return the scenario of *seed*, which has at least the traits *wanted*."""
    chance = Random(f"scenario {seed}")
    names = set(wanted)
    if complete(names) is None:
        raise ValueError(f"no scenario can have all of {', '.join(sorted(names))}")

    def enable(name: str) -> None:
        if complete({*names, name}) is not None:
            names.add(name)

    # A trait that allows few others would never fit if it were drawn after them.
    for feature in FEATURES:
        if feature.allows_only and _is_enabled(feature, seed):
            enable(feature.name)
    # Events come before features, so that those with rare needs are as frequent as the others.
    count = chance.choice(EVENT_COUNTS)
    for name in _shuffled((event.name for event in EVENTS), seed):
        if len(events_among(names)) < count:
            enable(name)
    names = complete(names, seed)
    for trait in _options():
        if _is_enabled(trait, seed) and _has_parents(trait, names):
            names = complete({*names, trait.name}, seed) or names
    features = [feature for feature in FEATURES if feature.name in names]
    is_early = chance.random() < 0.3 and not any(feature.set_up for feature in features)
    return Scenario(
        seed,
        tuple(feature.name for feature in features),
        _draw_steps(events_among(names), chance),
        {f.name: chance.choice(f.values) for f in LASTING_FAULTS if f.name in names},
        chance.randint(200, 3000) if is_early else 0,
    )


def _parents(trait: Trait) -> list[str]:
    """Return the traits of which *trait* is a variation. They are not enabled automatically."""
    return [need[0] for need in trait.needs if len(need) == 1]


def _has_parents(trait: Trait, names: set[str]) -> bool:
    return names.issuperset(_parents(trait))


def _options() -> list[Feature | LastingFault]:
    """Return the features and lasting faults, each after its parents."""

    def depth(trait: Trait) -> int:
        return max((1 + depth(TRAITS[name]) for name in _parents(trait)), default=0)

    return sorted((*FEATURES, *LASTING_FAULTS), key=depth)


def _draw_steps(events: list[Event], chance: Random) -> tuple[Step, ...]:
    order: list[tuple[Event, bool]] = []
    if chance.random() < 0.25:
        events = [*events, chance.choice(events)]
    for event in chance.sample(events, len(events)):
        place = chance.randint(0, len(order))
        order.insert(place, (event, False))
        if event.undo is not None and chance.random() < 0.6:
            order.insert(chance.randint(place + 1, len(order)), (event, True))
    waits = [*(chance.choice(WAITS_MS) for _ in order[1:]), chance.choice(LAST_WAITS_MS)]
    return tuple(
        Step(event.name, number, chance.choice(_TARGETS), waits[number], is_undo)
        for number, (event, is_undo) in enumerate(order)
    )
