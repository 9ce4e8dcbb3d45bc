"""The generator draws only valid scenarios, and the runner counts what really occurred."""

from random import Random

import pytest

from tests.sim import __main__ as runner
from tests.sim.batches import Result, Results
from tests.sim.chaos import Chaos
from tests.sim.seeds_support import CORPUS
from tests.sim.swarm.coverage import aim_at
from tests.sim.swarm.events import EVENTS
from tests.sim.swarm.features import FEATURES, LASTING_FAULTS
from tests.sim.swarm.generator import TRAITS, complete, draw
from tests.sim.swarm.scenario import Scenario, Step
from tests.sim.swarm.shrink import shrink


def test_traits_are_unique_and_refer_to_traits_that_exist():
    assert len(TRAITS) == len((*FEATURES, *LASTING_FAULTS, *EVENTS))
    for trait in TRAITS.values():
        assert set(trait.excludes).union(trait.allows_only, *trait.needs) <= TRAITS.keys()
        assert complete([trait.name]), trait.name


def test_corpus_refers_to_traits_that_exist():
    for path in CORPUS:
        assert Scenario.from_json(path.read_text()).traits <= TRAITS.keys(), path.name


def test_drawn_scenario_is_valid_and_survives_json():
    for seed in range(20):
        scenario = draw(seed, ["guest"])
        assert "guest" in scenario.features and complete(scenario.traits) == scenario.traits
        assert Scenario.from_json(scenario.to_json()) == scenario


def test_fault_outside_the_promise_is_not_drawn():
    with pytest.raises(ValueError, match="no scenario"):
        draw(1, ["no-fencing", "pause"])


def test_missing_pairs_share_a_scenario_only_if_they_can():
    missing = {("guest", "no-fencing"), ("guest", "pause"), ("guest", "refresh")}
    wanted = aim_at(missing, Random(1))
    assert wanted - {"no-fencing", "pause"} == {"guest", "refresh"} and len(wanted) == 3


def test_trait_without_effect_does_not_count_as_occurred():
    steps = tuple(Step(name, 0) for name in ("oneway", "move-service", "wall", "unmanage"))
    chaos = Chaos(Scenario(1, ("1-node", "fence-device", "migration"), steps))
    chaos.run()
    assert chaos.occurred == {"1-node", "fence-device", "wall", "unmanage"}


def test_shrinking_keeps_what_the_failure_needs():
    needed = {"fail-demote", "loss"}
    small = shrink(draw(1, [*needed, "3-nodes", "sbd"]), lambda scenario: needed <= scenario.traits)
    assert small.traits == needed | {"3-nodes", "sbd", "watchdog", "promotable", "clone"}


def test_batches_are_resumed_and_added_up(monkeypatch, tmp_path, capsys):
    ran = []
    broken = {"2"}
    file = tmp_path / "results"
    occurred = {"1": ["guest", "refresh"], "2": ["guest", "split"], "3": ["refresh", "wall"]}

    def run_jobs(jobs, _processes):
        for job in jobs:
            ran.append(job.name)
            yield Result(job, "S1") if job.name in broken else Result(job, "", occurred[job.name])

    monkeypatch.setattr(runner, "run_jobs", run_jobs)
    assert runner.main(["1", "2", "--results", str(file)]) == 1
    file.write_text(file.read_text() + '\n{"job": {"na')
    assert runner.main(["1", "3", "--results", str(file)]) == 1
    broken.clear()
    assert runner.main(["--failed", "--results", str(file)]) == 0
    assert ran == ["1", "2", "3", "2"] and len(Results(file).covered) == 3
    assert runner.main(["--pairs", "--results", str(file)]) == 1
    lines = capsys.readouterr().out.splitlines()
    assert "missing: guest wall" in lines and "missing: guest split" not in lines
