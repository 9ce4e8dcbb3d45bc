"""Fork a process that outlives its caller.

The bundled agents import this module at every action, so its own imports must stay cheap.
"""

import os
from collections.abc import Callable, Iterable


def run_detached(work: Callable[[], object], *, only_files: Iterable[int] | None = None) -> int:
    """Run *work* in a fork with a session of its own and no output, and return its PID.

    With *only_files*, the fork closes all other descriptors and leaves the working directory, so
    that it holds none of the caller's locks and mounts.
    """
    if pid := os.fork():
        return pid

    # Whatever happens, the fork must not return into the caller's code.
    try:
        os.setsid()

        # Whoever runs the caller waits until its output has been closed.
        null = os.open(os.devnull, os.O_RDWR)
        for stream in range(3):
            os.dup2(null, stream)

        if only_files is not None:
            os.chdir("/")
            _close_all_except(only_files)
        work()
    finally:
        os._exit(0)


def _close_all_except(kept: Iterable[int]) -> None:
    first = 3
    for descriptor in (*sorted(kept), os.sysconf("SC_OPEN_MAX")):
        if first < descriptor:
            os.closerange(first, descriptor)
        first = max(first, descriptor + 1)
