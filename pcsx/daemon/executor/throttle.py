"""Limits the operations that this node runs at once, depending on its load.

Slow operations must not hold up other services, so they count only against their own *batch*: the
operations of one transition, or the recurring monitors. Hundreds of slow starts still run a few at
a time, while a failure is noticed and recovered beside them.
"""

from typing import Final

MIN_DEFAULT_LIMIT: Final = 8
"""The smallest default limit. Even a small machine can run that many, as agents mostly wait."""
SLOW_AFTER_MS: Final = 1000
"""After this time an operation is probably waiting for its service, and not using a processor."""
BATCHES_MAX: Final = 3
"""The total never exceeds this many full batches."""
THRESHOLD: Final = 80
"""Default of the option `load-threshold`, in percent."""


def jobs_at_once(*, cores: int, limit: int, load: int, threshold: int = THRESHOLD) -> int:
    """Return how many operations may run at once.

    *limit* is `node-action-limit` (0: two per core). *load* is the one-minute load average per
    core, in percent. Above twice the *threshold* half of the limit is allowed, above four times a
    quarter, and above eight times one operation: more work would slow the node further, but it must
    never stop working.
    """
    base_limit = limit if limit > 0 else max(MIN_DEFAULT_LIMIT, 2 * cores)
    if threshold <= 0:
        return base_limit
    for factor, divisor in ((8, base_limit), (4, 4), (2, 2)):
        if load > threshold * factor:
            return max(1, base_limit // divisor)
    return base_limit
