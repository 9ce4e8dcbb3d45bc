"""Which pairs of traits can occur in one run, and which of them have not occurred yet."""

from collections.abc import Iterable
from functools import cache
from itertools import combinations
from random import Random
from typing import Final

from tests.sim.swarm.generator import TRAITS, complete, events_among

type Pair = tuple[str, str]
WANTED_EVENTS_MAX: Final = 6
WANTED_MAX: Final = 14


@cache
def feasible_pairs() -> frozenset[Pair]:
    """Return the pairs that some scenario can have."""
    return frozenset(pair for pair in combinations(sorted(TRAITS), 2) if complete(pair))


def missing_pairs(runs: Iterable[Iterable[str]]) -> set[Pair]:
    """Return the feasible pairs that occurred in none of *runs*."""
    missing = set(feasible_pairs())
    for occurred in runs:
        missing.difference_update(combinations(sorted(occurred), 2))
    return missing


def aim_at(missing: set[Pair], chance: Random) -> set[str]:
    """Return traits for one scenario that has several of the *missing* pairs."""
    wanted = set(chance.choice(sorted(missing)))

    def gain(name: str) -> int:
        return sum((min(name, other), max(name, other)) in missing for other in wanted)

    candidates = chance.sample(sorted(TRAITS.keys() - wanted), len(TRAITS) - len(wanted))
    while candidates and len(wanted) < WANTED_MAX and gain(best := max(candidates, key=gain)):
        candidates.remove(best)
        if len(events_among({*wanted, best})) <= WANTED_EVENTS_MAX and complete({*wanted, best}):
            wanted.add(best)
    return wanted
