"""Steps of a program, for tests of how its work grows: they are the same on every machine."""

import sys
from collections.abc import Callable


def calls_of(work: Callable[[], object]) -> int:
    """Return how many calls of functions, and turns of generators, *work* makes."""
    count = 0

    def counted(_frame, event: str, _value) -> None:
        nonlocal count
        count += event == "call"

    sys.setprofile(counted)
    try:
        work()
    finally:
        sys.setprofile(None)
    return count
