"""Raise the recursion limit for long chains of constraints.

A chain can be as long as the cluster has resources, which can exceed Python's default limit.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

_RECURSION_LIMIT: Final = 1_000_000


@contextmanager
def deep_recursion() -> Iterator[None]:
    """Raise the recursion limit, so that the longest possible chain of actions fits."""
    limit = sys.getrecursionlimit()
    sys.setrecursionlimit(max(limit, _RECURSION_LIMIT))
    try:
        yield
    finally:
        sys.setrecursionlimit(limit)
