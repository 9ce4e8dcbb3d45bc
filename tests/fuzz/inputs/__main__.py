"""Run fuzz tests for some minutes, each in a process of its own.

    python -m tests.fuzz.inputs --minutes 10 --seed 1 [--jobs 2] [NAME...]

Each kind of fault is printed once, with the command that repeats its round. The exit status is 0
only if no input raised an internal error.
"""

import argparse
import sys
import time
import traceback
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from itertools import count
from random import Random

from tests.fuzz.inputs import FUZZ_TESTS

SLOW_S = 20
"""Processor time of one input that counts as a fault."""


def fuzz(name: str, given: argparse.Namespace) -> tuple[int, int]:
    """Run the fuzz test *name*; return the numbers of inputs and of faults."""
    until_s = time.monotonic() + 60 * given.minutes
    inputs = 0
    faults = 0
    seen = set()
    for number in count() if given.round is None else (given.round,):
        last = None
        began_s = time.process_time()
        try:
            for each in FUZZ_TESTS[name](Random(f"{given.seed}.{number}")):
                assert time.process_time() - began_s < SLOW_S, "an input took too long"
                inputs, last, began_s = inputs + 1, each, time.process_time()
        except Exception as fault:
            faults += 1
            frame = traceback.extract_tb(fault.__traceback__)[-1]
            if (kind := (type(fault), frame.filename, frame.lineno)) not in seen:
                seen.add(kind)
                again = f"python -m tests.fuzz.inputs --seed {given.seed} --round {number} {name}"
                trace = traceback.format_exception(fault, limit=None if given.round else -4)
                lines = "".join(line[:600].rstrip() + "\n" for line in trace)
                print(f"FAULT {again}\nlast input: {last!r:.500}\n{lines}", flush=True)
        if time.monotonic() >= until_s:
            break
    print(f"{name}: {inputs} inputs, {faults} faults", flush=True)
    return inputs, faults


def main() -> int:
    parser = argparse.ArgumentParser(
        "python -m tests.fuzz.inputs",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{' '.join(FUZZ_TESTS)}; or all")
    parser.add_argument("--minutes", type=float, default=1, help="for each fuzz test")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--round", type=int, help="run only this round")
    parser.add_argument("--jobs", type=int, default=1, help="how many run at the same time")
    given = parser.parse_args()
    if unknown := set(given.names) - {*FUZZ_TESTS, "all"}:
        parser.error(f"unknown fuzz test: {' '.join(sorted(unknown))}")
    names = list(FUZZ_TESTS) if not given.names or "all" in given.names else given.names
    # A process can only be given a function that it can import.
    from tests.fuzz.inputs.__main__ import fuzz

    with ProcessPoolExecutor(given.jobs, max_tasks_per_child=1) as pool:
        results = list(pool.map(partial(fuzz, given=given), names))
    inputs, faults = map(sum, zip(*results, strict=True))
    print(f"{len(names)} fuzz tests, {inputs} inputs, {faults} faults")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
