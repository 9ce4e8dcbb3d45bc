"""The stop that kills, which the daemon calls with `PCSX_KILL=1` when its node has lost its lease.

The watchdog resets the machine unless that call succeeds in about a second. So it does only what
proves that the service can neither run nor write, and never waits for the network or the daemon.
The *cleanup*, which is the agent's ordinary stop, follows in the background.
"""

import contextlib
import fcntl
import os
import signal
import time
from collections.abc import Callable, Iterable
from typing import Final

from pcsx.services.ocf.call import FAILED, OK, ActionFailed, print_exit_reason
from pcsx.system.detach import run_detached
from pcsx.system.process_state import (
    list_processes,
)

KILL_S: Final = 10
"""After this time a kill fails. It is longer than a watchdog waits, so it never gives up early."""
CLEANUP_S: Final = 15
"""The agent's next call waits for the cleanup, and must not time out because of that."""
POLL_S: Final = 0.02


def run_killable(action: str, perform: Callable[[str], int], kill: Callable[[], None]) -> int:
    """Return the exit status of *action*, for an agent that otherwise runs it with *perform*.

    *kill* raises `ActionFailed` or `OSError` unless it has proven that the service is gone.
    """
    if action != "stop" or os.environ.get("PCSX_KILL") != "1":
        _await_cleanup()
        return perform(action)

    lock = _lock_cleanup()  # first, because the agent may give up its privileges
    try:
        kill()
    except (ActionFailed, OSError) as failure:
        print_exit_reason(failure)
        return FAILED
    else:
        with contextlib.suppress(OSError):  # the service is gone, even if no process can be forked
            if lock is not None:
                run_detached(lambda: _clean_up(perform))
        return OK
    finally:
        if lock is not None:
            os.close(lock)


def _lock_path() -> str:
    directory = os.environ.get("PCSX_RUN_DIR") or os.environ.get("HA_RSCTMP", "/run")
    resource = os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]
    return f"{directory}/agents/{resource}.cleanup"


def _lock_cleanup() -> int | None:
    """Return the locked file of the cleanup; None if one is still running, or /run is full."""
    path = _lock_path()
    try:
        os.makedirs(os.path.dirname(path), exist_ok=True)
        lock = os.open(path, os.O_RDONLY | os.O_CREAT, 0o600)
    except OSError:
        return None

    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(lock)
        return None
    return lock


def _await_cleanup() -> None:
    # Without this, a late cleanup would stop the service that the next call has started.
    with contextlib.suppress(OSError), open(_lock_path()) as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)


def _clean_up(perform: Callable[[str], int]) -> None:
    """Run the ordinary stop in this fork, which holds the lock until it exits."""
    # The other kills are more urgent.
    os.setpriority(os.PRIO_PROCESS, 0, max(0, os.getpriority(os.PRIO_PROCESS, 0)))

    # The whole group ends, or a program that hangs now could act after the next start.
    signal.signal(signal.SIGALRM, lambda *_: os.killpg(0, signal.SIGKILL))
    signal.alarm(CLEANUP_S)
    perform("stop")


def kill_processes(find: Callable[[], Iterable[int]]) -> None:
    """Kill the processes that *find* returns, and the groups that they lead, until all have exited.

    Raise `ActionFailed` if one remains, as it does while it waits for a hung disk.
    """
    deadline = time.monotonic() + KILL_S
    killed: set[int] = set()
    while True:
        # A process may have forked between the last search and its signal.
        new = set(find()) - killed
        for pid in new:
            for send in (os.kill, os.killpg):
                with contextlib.suppress(ProcessLookupError):
                    send(pid, signal.SIGKILL)
        killed |= new
        if new:
            continue

        # The search may not recognize a process that is exiting, so the known ones are followed.
        left = [process for process in list_processes() if killed & {process.pid, process.group}]
        if not left:
            return
        if time.monotonic() > deadline:
            raise ActionFailed(f"{left[0].name} (PID {left[0].pid}) has not exited after SIGKILL")
        time.sleep(POLL_S)
