"""The simulator's command line. tests/sim/README.md has examples."""

import argparse
import sys
import time
from collections import Counter
from fnmatch import fnmatch
from itertools import combinations
from pathlib import Path
from random import Random
from typing import Final

from tests.sim.batches import MODELS, Job, Results, run_job, run_jobs
from tests.sim.soak import soaked
from tests.sim.swarm.coverage import aim_at, feasible_pairs, missing_pairs
from tests.sim.swarm.enumeration import enumerated
from tests.sim.swarm.generator import TRAITS, complete, draw
from tests.sim.swarm.scenario import Scenario
from tests.sim.swarm.shrink import shrink

PROGRESS_EVERY: Final = 100
PAIRS_SHOWN: Final = 20
FILL_BATCH: Final = 50


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.sim", description=__doc__)
    add = parser.add_argument
    add("first", type=int, nargs="?", help="one seed, whose events are shown, or the first of many")
    add("last", type=int, nargs="?", help="the last seed")
    add(
        "--with",
        dest="wanted",
        nargs="+",
        default=[],
        choices=TRAITS,
        metavar="TRAIT",
        help="give every seed these features, faults or commands",
    )
    add("--model", choices=MODELS, help="check the seeds against this model instead")
    add("--enumerate", nargs="?", const="*", metavar="PATTERN", help="run the enumerated cases")
    add("--replay", nargs="+", default=[], metavar="RUN", help="scenario files, or recorded runs")
    add("--results", type=Path, metavar="FILE", help="record results, and skip recorded runs")
    add("--failed", action="store_true", help="repeat the recorded runs that failed")
    add("--fill", type=int, default=0, metavar="N", help="aim up to N runs at the missing pairs")
    add("--pairs", action="store_true", help="list all missing pairs, and fail if there is one")
    add("--shrink", action="store_true", help="print the smallest form of one failing run")
    add("--jobs", type=int, default=1, help="the number of processes")
    add("--soak", nargs="+", metavar=("HOURS", "NODES"), help="idle under packet loss and stalls")
    add("--profile", default="standard", help="the timers of a soak")
    return parser


def main(words: list[str] | None = None) -> int:
    """Do what the arguments say; return 1 if any run fails, including a recorded one."""
    parser = build_parser()
    given = parser.parse_args(words)

    if given.soak is not None:
        hours, count = [*given.soak, 3][:2]
        return soak(float(hours), int(count), given.profile)

    if complete(given.wanted) is None:
        parser.error(f"no scenario can have all of {', '.join(given.wanted)}")

    results = Results(given.results)
    new = _new_jobs(given)
    try:
        repeated = [_replayed(name, results) for name in given.replay]
    except OSError as error:
        parser.error(f"{error.filename} is neither a recorded run nor a readable file")

    jobs = new + repeated
    if not jobs and not results.by_name:
        parser.error("nothing to run; give a seed, a range of seeds, --enumerate or --replay")

    if given.shrink:
        if len(jobs) != 1 or jobs[0].model:
            parser.error("--shrink needs exactly one scenario")
        return _shrink(jobs[0])

    if len(jobs) == 1 and given.last is None:
        results.add(result := run_job(jobs[0], is_verbose=True))
        print(f"{jobs[0].name}: {result.failure or 'passed'} ({result.cpu_s} s)")
        return int(bool(result.failure))

    if given.failed:
        repeated += [result.job for result in results.failed]
    _run([*repeated, *(job for job in new if job.name not in results.by_name)], results, given.jobs)
    _fill(given.fill, results, given.jobs)
    return _summarize(results, needs_all_pairs=given.pairs)


def _new_jobs(given: argparse.Namespace) -> list[Job]:
    jobs = []
    if given.first is not None:
        for seed in range(given.first, (given.first if given.last is None else given.last) + 1):
            if given.model:
                jobs.append(Job(f"{given.model}/{seed}", model=given.model, seed=seed))
            else:
                name = "+".join((str(seed), *sorted(given.wanted)))
                jobs.append(Job(name, draw(seed, given.wanted).to_json()))
    if given.enumerate is not None:
        cases = enumerated().items()
        jobs += [Job(name, s.to_json()) for name, s in cases if fnmatch(name, given.enumerate)]
    return jobs


def _replayed(name: str, results: Results) -> Job:
    if name in results.by_name:
        return results.by_name[name].job
    return Job(Path(name).stem, Path(name).read_text().strip())


def _run(jobs: list[Job], results: Results, processes: int) -> None:
    for done, result in enumerate(run_jobs(jobs, processes), 1):
        results.add(result)
        if result.failure:
            print(f"{result.job.name} fails: {result.failure}", flush=True)
        if done % PROGRESS_EVERY == 0:
            print(f"{done} of {len(jobs)} done", file=sys.stderr, flush=True)


def _fill(most: int, results: Results, processes: int) -> None:
    """Run up to *most* scenarios that are drawn to have pairs which have not occurred."""
    while most and (missing := missing_pairs(results.covered)):
        jobs: list[Job] = []
        while missing and len(jobs) < min(most, FILL_BATCH):
            seed = len(results.by_name) + len(jobs)
            wanted = aim_at(missing, Random(seed))
            missing.difference_update(combinations(sorted(wanted), 2))
            jobs.append(Job(f"fill/{seed}", draw(seed, wanted).to_json()))
        _run(jobs, results, processes)
        most -= len(jobs)


def _summarize(results: Results, *, needs_all_pairs: bool) -> int:
    runs = results.by_name.values()
    failed = [result.job.name for result in results.failed]
    cpu_s = sum(result.cpu_s for result in runs) / len(runs)
    print(f"{len(runs)} runs, {cpu_s:.1f} s of processor time each, {len(failed)} failed", *failed)
    if counts := sum((Counter(result.counts) for result in runs), Counter()):
        print(", ".join(f"{number} {name}" for name, number in counts.most_common()))
    if not results.covered and not needs_all_pairs:
        return int(bool(failed))
    missing = sorted(missing_pairs(results.covered))
    feasible = len(feasible_pairs())
    print(f"{feasible - len(missing)} of {feasible} feasible pairs occurred")
    if needs_all_pairs or len(missing) <= PAIRS_SHOWN:
        for pair in missing:
            print("missing:", *pair)
    else:
        print("--pairs lists the others, and --fill aims at them")
    return int(bool(failed or (needs_all_pairs and missing)))


def _shrink(job: Job) -> int:
    def broken_invariant(scenario: Scenario) -> str:
        return run_job(Job(job.name, scenario.to_json())).failure.partition(":")[0]

    scenario = Scenario.from_json(job.scenario)
    if not (invariant := broken_invariant(scenario)):
        print(f"{job.name} does not fail", file=sys.stderr)
        return 1
    print(shrink(scenario, lambda smaller: broken_invariant(smaller) == invariant).to_json())
    return 0


def soak(hours: float, count: int, profile: str) -> int:
    """Tell how a long soak went; return 1 if it cost anybody anything."""
    began = time.process_time()
    try:
        soaked(1, hours=hours, count=count, profile=profile)
    except AssertionError as error:
        print(f"the soak fails: {error}")
        return 1
    spent = time.process_time() - began
    what = f"{count} nodes, {profile}, {hours:g} h of 5 % loss and 200 ms stalls"
    cost = f"{spent:.0f} s of CPU, {hours * 3600 / spent:.0f} times real time"
    print(f"{what}: no fencing, no new view ({cost})")
    return 0


if __name__ == "__main__":
    sys.exit(main())
