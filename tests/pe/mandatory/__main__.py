"""Checks the plans of many seeds: `python -m tests.pe.mandatory FIRST LAST`, or shows one seed."""

import sys

from tests.pe.mandatory.rounds import first_violations


def main(first: int, last: int | None = None) -> int:
    """Print the violations of the seeds from *first* to *last*; return 1 if there are any."""
    status = 0
    for seed in range(first, (first if last is None else last) + 1):
        if violations := first_violations(seed, print if last is None else None):
            print(seed, "; ".join(violations))
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
