"""Runs users' searches and status rendering in child processes with resource limits.

Concurrency is limited per user, so that one user cannot block the others.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import Search
from pcsx.daemon.events import Searched
from pcsx.daemon.io.threads import in_a_thread
from pcsx.errors import Failed, PcsxError
from pcsx.tools.local.limits import result_of, start_child, wait_for_child

RUNNING_MAX: Final = 2
"""The maximum number of one user's searches that run at the same time."""
WAITING_MAX: Final = 256
"""The maximum number of one user's searches that are running or waiting."""


class Searches:
    """The searches of all users."""

    def __init__(self) -> None:
        self._slots = defaultdict[str, asyncio.Semaphore](partial(asyncio.Semaphore, RUNNING_MAX))
        self._counts = Counter[str]()

    async def run(self, order: Search) -> Searched:
        """Return the result of the search *order*, or the reason why there is none."""
        if self._counts[order.user] >= WAITING_MAX:
            text = f"this node is busy: {WAITING_MAX} searches from {order.user} are already queued"
            return Searched(order.job, Failed(text, "Try again in a moment."))
        self._counts[order.user] += 1
        try:
            async with self._slots[order.user]:
                return Searched(order.job, await _run_in_child(order.work))
        except OSError as error:
            return Searched(order.job, Failed(f"the search cannot be started: {error.strerror}"))
        finally:
            self._counts[order.user] -= 1


async def _run_in_child(work: Callable[[], Any]) -> Any:
    child = start_child(reading_input()(work))
    try:
        return result_of(*await in_a_thread(partial(wait_for_child, *child)))
    except PcsxError as error:
        return error
