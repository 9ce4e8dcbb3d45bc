"""Run seeds by hand: `python -m tests.sim FIRST [LAST] [--jobs N]` names each that fails.

A range goes on after a failure; it ends with a count, and with status 1 if anything failed. One
seed alone tells its whole story. `python -m tests.sim --shrink SEED` leaves out rounds and faults
as long as it still fails, and prints what is left as a file for `tests/sim/corpus/`.
`python -m tests.sim --soak HOURS [NODES] [--profile NAME]` lets a cluster at rest live with 5 % of
loss and stalls of 200 ms for so long.
"""

from __future__ import annotations

import argparse
import multiprocessing
import sys
import time
from concurrent.futures import ProcessPoolExecutor

from tests.sim.chaos import Chaos
from tests.sim.shrink import shrunk
from tests.sim.soak import soaked

REASON_MAX = 300
PROGRESS_EVERY = 100


def main() -> int:
    """Do what the arguments say; return 1 if anything breaks an invariant."""
    parser = argparse.ArgumentParser(prog="python -m tests.sim")
    parser.add_argument("first", type=int, nargs="?", help="the seed to run, or the first of many")
    parser.add_argument("last", type=int, nargs="?", help="the last seed")
    parser.add_argument("--jobs", type=int, default=1, help="how many processes run seeds")
    parser.add_argument("--nodes", type=int, help="of a range, only the seeds with so many nodes")
    parser.add_argument("--shrink", type=int, metavar="SEED", help="make a failing seed small")
    parser.add_argument("--soak", nargs="+", metavar=("HOURS", "NODES"), help="long quiet trouble")
    parser.add_argument("--profile", default="standard", help="the timers of a soak")
    given = parser.parse_args()
    if given.shrink is not None:
        found = shrunk(given.shrink)
        print("it does not fail" if found is None else found.to_json())
        return 0
    if given.soak is not None:
        return soak(
            float(given.soak[0]), int(given.soak[1]) if len(given.soak) > 1 else 3, given.profile
        )
    if given.first is None:
        parser.error("name a seed, or the first and the last of a range")
    if given.last is None:
        return run_one(given.first)
    seeds = range(given.first, given.last + 1)
    chosen = [s for s in seeds if not given.nodes or len(Chaos(s).cluster.machines) == given.nodes]
    if not chosen:
        parser.error("the range has no such seed")
    return run_all(chosen, given.jobs)


def run_one(seed: int) -> int:
    """Run *seed* and tell its story."""
    began, chaos = time.process_time(), Chaos(seed)
    try:
        cluster = chaos.run()
    except AssertionError as error:
        print(f"seed {seed} fails: {error}")
        return 1
    spent = time.process_time() - began
    print("\n".join(cluster.story))
    print(f"seed {seed}: {len(cluster.machines)} nodes, {cluster.now_ms / 1000:.0f} s of "
          f"cluster time in {spent:.2f} s")  # fmt: skip
    return 0


def reason_of(seed: int) -> str:
    """Run *seed*; return in one line which invariant it breaks, or nothing."""
    try:
        Chaos(seed).run()
    except AssertionError as error:
        return (str(error).partition("\n")[0] or type(error).__name__)[:REASON_MAX]
    return ""


def run_all(seeds: list[int], jobs: int) -> int:
    """Run all *seeds* in *jobs* processes; name those that fail, each in one line."""
    failed = 0
    with ProcessPoolExecutor(max(1, jobs), multiprocessing.get_context("fork")) as pool:
        reasons = pool.map(reason_of, seeds) if jobs > 1 else map(reason_of, seeds)
        for seed, reason in zip(seeds, reasons, strict=True):
            if reason:
                failed += 1
                print(f"seed {seed} fails: {reason}", flush=True)
            if (seed + 1) % PROGRESS_EVERY == 0:
                print(f"up to {seed}: {failed} fail", file=sys.stderr, flush=True)
    print(f"{len(seeds)} seeds from {seeds[0]} to {seeds[-1]}: {failed} fail")
    return 1 if failed else 0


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
