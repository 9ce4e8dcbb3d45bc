"""Run the quick tests against a seeded sample of mutants: `python -m tests.mutants --help`."""

import argparse
import difflib
import os
import sys
from itertools import groupby
from typing import Final

from tests.mutants.sampling import Mutant, draw_sample
from tests.mutants.targets import ROOT, TARGETS
from tests.mutants.trials import BaselineError, find_kills

KILLED_MIN_PERCENT: Final = 90


def main() -> int:
    """Print the survivors and the share of killed mutants, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.mutants")
    parser.add_argument("modules", nargs="*", help="mutate only the paths that contain these words")
    parser.add_argument("--seed", type=int, default=1, help="selects the sample (default: 1)")
    parser.add_argument("--size", type=int, default=300, help="0 for all mutants (default: 300)")
    arguments = parser.parse_args()
    paths = [path for path in TARGETS if any(word in path for word in arguments.modules or [""])]
    if not paths or arguments.size < 0:
        parser.error("this selects no mutant")
    sample = draw_sample(paths, arguments.seed, arguments.size or None)
    try:
        killed = sum(
            try_mutants(path, [*mutants])
            for path, mutants in groupby(sample, key=lambda mutant: mutant.path)
        )
    except BaselineError as error:
        print(error, file=sys.stderr)
        return 2
    print(
        f"Killed {killed} of {len(sample)} mutants ({killed / len(sample):.1%}) with seed "
        f"{arguments.seed}, in {sum(os.times()[:4]):.0f} s of CPU time. "
        f"At least {KILLED_MIN_PERCENT}% are required."
    )
    return 0 if 100 * killed >= KILLED_MIN_PERCENT * len(sample) else 1


def try_mutants(path: str, mutants: list[Mutant]) -> int:
    """Print those *mutants* of one module that survive, and return how many were killed."""
    kills = find_kills(path, TARGETS[path], [mutant.source for mutant in mutants])
    print(f"{path}: killed {sum(kills)} of {len(kills)}")
    for mutant, is_killed in zip(mutants, kills, strict=True):
        if not is_killed:
            print(f"    line {mutant.line} survives as: {describe_change(mutant)}")
    sys.stdout.flush()
    return sum(kills)


def describe_change(mutant: Mutant) -> str:
    """Return the changed line of *mutant*."""
    original = (ROOT / mutant.path).read_text().splitlines()
    changes = [*difflib.unified_diff(original, mutant.source.splitlines(), n=0)][2:]
    return next((line[1:].strip() for line in changes if line.startswith("+")), "(removed)")


if __name__ == "__main__":
    sys.exit(main())
