"""Random scenarios, the enumerated ones, and those that have failed before. See README.md."""

import zlib
from pathlib import Path

import pytest

from tests.sim.chaos import Chaos
from tests.sim.seeds_support import CORPUS
from tests.sim.swarm.enumeration import enumerated
from tests.sim.swarm.generator import draw
from tests.sim.swarm.scenario import Scenario

pytestmark = pytest.mark.gate

SEEDS = [pytest.param(seed, marks=pytest.mark.slow if seed > 10 else ()) for seed in range(1, 301)]
NEW_FROM = 100_000_000
BATCH = 10
PACKAGE = Path(__file__).parents[2] / "pcsx"
ENUMERATED = enumerated()


@pytest.mark.parametrize("seed", SEEDS)
def test_seed_breaks_no_invariant(seed: int):
    Chaos(draw(seed)).run()


@pytest.mark.slow
@pytest.mark.parametrize("batch", range(10))
def test_new_seeds_break_no_invariant(batch: int):
    """Each version of the program gets a hundred seeds that no other one had."""
    sources = b"".join(file.read_bytes() for file in sorted(PACKAGE.rglob("*.py")))
    first = NEW_FROM + zlib.crc32(sources) // 100 * 100 + batch * BATCH
    for seed in range(first, first + BATCH):
        print(f"seed {seed}")
        Chaos(draw(seed)).run()


@pytest.mark.parametrize("name", ENUMERATED)
@pytest.mark.sample(29)
def test_erased_history_starts_nothing_twice(name: str):
    Chaos(ENUMERATED[name]).run()


@pytest.mark.parametrize("path", CORPUS, ids=lambda path: path.stem)
@pytest.mark.sample(16)
def test_scenario_that_once_failed_passes(path: Path):
    Chaos(Scenario.from_json(path.read_text("utf-8"))).run()
