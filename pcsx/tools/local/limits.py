"""Runs a *search*, such as a user's XPath or regex, in a child with time and memory limits.

libxml2 cannot be interrupted, but a process can be killed. The child is forked, so it already has
all its input. It returns its result through a pipe.
"""

import gc
import os
import pickle
import resource
import signal
import warnings
from collections.abc import Callable
from typing import Any, Final, NoReturn

from pcsx.errors import Failed, PcsxError, from_json

PROCESSOR_S: Final = 5.0
"""CPU time limit of one search, in seconds."""
CLOCK_S: Final = 60.0
"""Wall clock time limit of one search, in seconds."""
MEMORY_MAX: Final = 1 << 30
"""Bytes that a search may use in addition to twice the memory of its parent."""
_NICE: Final = 5
"""The nice value of a search: a lower priority than services, whatever the daemon's is."""


def limited(work: Callable[[], Any]) -> Any:
    """Return the result of *work*; raise its `PcsxError`, or `Failed` if it exceeds a limit."""
    return result_of(*wait_for_child(*start_child(work)))


def start_child(
    work: Callable[[], Any], limit: Callable[[], None] | None = None
) -> tuple[int, int]:
    """Fork a child that runs *work*, and return its pid and the pipe for its result.

    *limit* replaces the default limits in the child. It must set a timer.
    """
    read_end, write_end = os.pipe()
    try:
        # A lock that another thread holds stays locked in the child. `CLOCK_S` ends any deadlock.
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            pid = os.fork()
        if not pid:
            _run_child(work, limit or _limit_search, write_end)
    except OSError:
        os.close(read_end)
        raise
    finally:
        os.close(write_end)
    return pid, read_end


def result_of(data: bytes, status: int) -> Any:
    """Return the result from the output and the exit status of a child, or raise its error."""
    if status in (-signal.SIGPROF, -signal.SIGALRM):
        text = f"the search was aborted after {PROCESSOR_S:g} s of CPU time; nothing was changed"
        raise Failed(text, "Use a simpler XPath or pattern.")
    if status:
        raise Failed(f"the search failed with exit status {status}; nothing was changed")
    result, error = pickle.loads(data)
    if error is not None:
        raise from_json(error)
    return result


def wait_for_child(pid: int, pipe: int) -> tuple[bytes, int]:
    """Return the output and the exit status of the child *pid*."""
    with open(pipe, "rb") as file:
        data = file.read()
    return data, os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def _run_child(work: Callable[[], Any], limit: Callable[[], None], pipe: int) -> NoReturn:
    status = 1
    try:
        gc.disable()
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGPROF, signal.SIGALRM):
            signal.signal(number, signal.SIG_DFL)
        # An inherited socket would stay open after the daemon has closed it or exited.
        os.closerange(0, pipe)
        os.closerange(pipe + 1, resource.getrlimit(resource.RLIMIT_NOFILE)[0])
        limit()
        try:
            answer = pickle.dumps((work(), None))
        except PcsxError as error:
            answer = pickle.dumps((None, error.to_json()))
        with open(pipe, "wb") as file:
            file.write(answer)
        status = 0
    finally:
        os._exit(status)


def _limit_search() -> None:
    signal.setitimer(signal.ITIMER_PROF, PROCESSOR_S)
    signal.setitimer(signal.ITIMER_REAL, CLOCK_S)
    os.nice(max(0, _NICE - os.nice(0)))
    with open("/proc/self/statm", encoding="ascii") as file:
        memory_limit = 2 * int(file.read().split()[0]) * resource.getpagesize() + MEMORY_MAX
    soft, hard = resource.getrlimit(resource.RLIMIT_AS)
    if soft == resource.RLIM_INFINITY or memory_limit < soft:
        resource.setrlimit(resource.RLIMIT_AS, (memory_limit, hard))
