"""Runs searches with a user's XPath or pattern in child processes, which have limits.

libxml2 cannot be interrupted, but a process can be killed. A child is a fork of the brain, so it
has all input already. It returns its result through a pipe. Each user has places of their own.
"""

from __future__ import annotations

import asyncio
import gc
import os
import pickle
import resource
import signal
import warnings
from collections import Counter, defaultdict
from collections.abc import Callable
from functools import partial
from typing import Any, Final, NoReturn

from pcsx.daemon.border import reading_input
from pcsx.daemon.effects import Search
from pcsx.daemon.events import Searched
from pcsx.daemon.io.threads import in_a_thread
from pcsx.errors import Failed, PcsxError, from_json

PROCESSOR_S: Final = 5.0
"""Most processor time of one search, in seconds."""
CLOCK_S: Final = 60.0
"""Most time of one search by the clock, in seconds."""
MEMORY_MAX: Final = 1 << 30
"""Most bytes that a search may use beyond twice the memory of the brain."""
RUNNING_MAX: Final = 2
"""Most searches of one user that run at the same time."""
WAITING_MAX: Final = 256
"""Most searches of one user that run or wait."""
_NICE: Final = 5
"""The priority of a search: below that of services, whatever the brain has."""


class Searches:
    """The searches of all users."""

    def __init__(self) -> None:
        self._places = defaultdict[str, asyncio.Semaphore](partial(asyncio.Semaphore, RUNNING_MAX))
        self._counts = Counter[str]()

    async def run(self, order: Search) -> Searched:
        """Return the result of the search *order*, or the reason why there is none."""
        if self._counts[order.user] >= WAITING_MAX:
            text = f"this node is busy: {WAITING_MAX} searches of {order.user} wait"
            return Searched(order.job, Failed(text, "Try again in a moment."))
        self._counts[order.user] += 1
        try:
            async with self._places[order.user]:
                return Searched(order.job, await _in_a_child(order.work))
        except OSError as error:
            return Searched(order.job, Failed(f"the search cannot be started: {error.strerror}"))
        finally:
            self._counts[order.user] -= 1


async def _in_a_child(work: Callable[[], Any]) -> Any:
    ours, theirs = os.pipe()
    try:
        # A lock that another thread holds stays locked in the child, which `CLOCK_S` then ends.
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            pid = os.fork()
        if not pid:
            _be_the_child(work, theirs)
    except OSError:
        os.close(ours)
        raise
    finally:
        os.close(theirs)
    data, status = await in_a_thread(partial(_wait, pid, ours))
    if status in (-signal.SIGPROF, -signal.SIGALRM):
        text = f"the search was ended after {PROCESSOR_S:g} s of work; nothing was changed"
        return Failed(text, "Use a simpler XPath or pattern.")
    if status:
        return Failed(f"the search ended with status {status}; nothing was changed")
    result, error = pickle.loads(data)
    return result if error is None else from_json(error)


def _wait(pid: int, pipe: int) -> tuple[bytes, int]:
    """Return the output and the exit status of the child *pid*."""
    with open(pipe, "rb") as file:
        data = file.read()
    return data, os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def _be_the_child(work: Callable[[], Any], pipe: int) -> NoReturn:
    status = 1
    try:
        gc.disable()
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGPROF, signal.SIGALRM):
            signal.signal(number, signal.SIG_DFL)
        signal.setitimer(signal.ITIMER_PROF, PROCESSOR_S)
        signal.setitimer(signal.ITIMER_REAL, CLOCK_S)
        # A copy of a socket would keep it open when the brain closes it or ends.
        os.closerange(0, pipe)
        os.closerange(pipe + 1, resource.getrlimit(resource.RLIMIT_NOFILE)[0])
        _limit_memory()
        os.nice(max(0, _NICE - os.nice(0)))
        try:
            with reading_input():
                answer = pickle.dumps((work(), None))
        except PcsxError as error:
            answer = pickle.dumps((None, error.to_json()))
        with open(pipe, "wb") as file:
            file.write(answer)
        status = 0
    finally:
        os._exit(status)


def _limit_memory() -> None:
    with open("/proc/self/statm", encoding="ascii") as file:
        most = 2 * int(file.read().split()[0]) * resource.getpagesize() + MEMORY_MAX
    soft, hard = resource.getrlimit(resource.RLIMIT_AS)
    if soft == resource.RLIM_INFINITY or most < soft:
        resource.setrlimit(resource.RLIMIT_AS, (most, hard))
