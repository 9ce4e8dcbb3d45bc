"""Run the command of `pcsx lock` so that none of its processes outlives the lock.

A forked keeper process starts the command and, as a subreaper, adopts its orphans. The keeper and
its parent share the connection that holds the lock. If one of them is killed, the other terminates
the command before the lock is released. All processes stay in the caller's process group, so that
the terminal works as usual.
"""

import contextlib
import ctypes
import os
import signal
import subprocess
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final, NoReturn

from pcsx.errors import Failed
from pcsx.system.process_state import (
    list_processes,
)

GRACE_S: Final = 5.0
"""Time from SIGTERM to SIGKILL while the lock is held, in seconds."""
LOST_GRACE_S: Final = 0.1
"""Time from SIGTERM to SIGKILL once the lock is lost, when another node may get it at any time."""
_POLL_S: Final = 0.05
_TERMINATION_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_PR_SET_PDEATHSIG: Final = 1
_PR_SET_CHILD_SUBREAPER: Final = 36

type IsLost = Callable[[float], bool]
"""A callback that waits up to the given seconds, and returns whether the lock is lost."""


def run_locked(command: Sequence[str], env: Mapping[str, str], is_lost: IsLost) -> int | None:
    """Return the exit status of *command*, or None if it was killed because the lock was lost.

    This also waits for the command's background jobs, but not for daemons, which have their own
    session. SIGINT, SIGTERM and SIGHUP terminate all its processes and raise `KeyboardInterrupt`.
    """
    existing_children = set(_descendants())
    parent = os.getpid()
    reader, writer = os.pipe()

    with _as_subreaper(), _catch_signals() as signals, open(reader, "rb", buffering=0) as reports:
        if not (keeper := os.fork()):
            _run_keeper(command, env, is_lost, signals, parent=parent, report=writer)
        os.close(writer)

        while not os.waitpid(keeper, os.WNOHANG)[0]:
            if signals:
                os.kill(keeper, signal.SIGTERM)
            time.sleep(0.01)

        outcome, _, detail = reports.read(4096).decode(errors="replace").partition(" ")
        if not outcome:  # the keeper was killed
            _terminate_all(is_lost, spared=existing_children)

    match outcome:
        case "status":
            return int(detail)
        case "lost":
            return None
        case "error":
            raise Failed(f"cannot run {command[0]}: {detail}")
        case "interrupted":
            raise KeyboardInterrupt
    raise Failed(
        f"{command[0]} was terminated, because the process that was monitoring the lock was killed"
    )


def _run_keeper(
    command: Sequence[str],
    env: Mapping[str, str],
    is_lost: IsLost,
    signals: list[int],
    *,
    parent: int,
    report: int,
) -> NoReturn:
    """The keeper's main function: run *command*, write the outcome to *report*, and exit."""
    try:
        _prctl(_PR_SET_CHILD_SUBREAPER, 1)
        outcome = _supervise(command, env, is_lost, lambda: bool(signals) or os.getppid() != parent)
        os.write(report, outcome.encode())
    finally:
        os._exit(0)


def _supervise(
    command: Sequence[str],
    env: Mapping[str, str],
    is_lost: IsLost,
    is_interrupted: Callable[[], bool],
) -> str:
    try:
        child = subprocess.Popen(
            command, env=env, preexec_fn=lambda: _prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
        )
    except OSError as error:
        return f"error {error.strerror}"

    status = None
    while True:
        status = _reap_children().get(child.pid, status)
        if is_interrupted():
            _terminate_all(is_lost)
            return "interrupted"
        # The command has exited, and no background job is left in our session.
        if status is not None and os.getsid(0) not in _descendants().values():
            # A negative status is a signal, which shells report as 128 plus its number.
            return f"status {status if status >= 0 else 128 - status}"
        if is_lost(_POLL_S):
            _terminate_all(is_lost)
            return "lost"


def _terminate_all(is_lost: IsLost, spared: Collection[int] = ()) -> None:
    """Terminate all descendants except *spared*: SIGTERM, then SIGKILL until they are gone."""
    began = time.monotonic()
    is_signalled = False
    while survivors := _descendants().keys() - spared:
        is_grace_over = time.monotonic() - began > (LOST_GRACE_S if is_lost(0) else GRACE_S)
        if is_grace_over or not is_signalled:
            for pid in survivors:
                with contextlib.suppress(ProcessLookupError, PermissionError):
                    os.kill(pid, signal.SIGKILL if is_signalled else signal.SIGTERM)
        is_signalled = True
        time.sleep(0.01)


def _reap_children() -> dict[int, int]:
    """Reap the children that have exited, and return their exit codes by process id."""
    exit_codes = {}
    with contextlib.suppress(ChildProcessError):
        while (child := os.waitpid(-1, os.WNOHANG))[0]:
            exit_codes[child[0]] = os.waitstatus_to_exitcode(child[1])
    return exit_codes


def _descendants() -> dict[int, int]:
    """Return the session of each running descendant of this process, by process id."""
    children: dict[int, list[int]] = {}
    sessions = {}
    for process in list_processes(with_zombies=True):
        children.setdefault(process.parent, []).append(process.pid)
        if process.is_alive:
            sessions[process.pid] = process.session
    process_tree = [os.getpid()]
    for pid in process_tree:  # it grows by the children of each process
        process_tree += children.pop(pid, ())
    return {pid: sessions[pid] for pid in process_tree[1:] if pid in sessions}


@contextlib.contextmanager
def _as_subreaper() -> Iterator[None]:
    """Make this process a subreaper, so that it adopts orphaned descendants."""
    _prctl(_PR_SET_CHILD_SUBREAPER, 1)
    try:
        yield
    finally:
        _prctl(_PR_SET_CHILD_SUBREAPER, 0)


@contextlib.contextmanager
def _catch_signals() -> Iterator[list[int]]:
    """Yield a list that collects termination signals, except those that are being ignored."""
    received: list[int] = []
    before = {number: signal.getsignal(number) for number in _TERMINATION_SIGNALS}
    try:
        for number, handler in before.items():
            if handler != signal.SIG_IGN:
                signal.signal(number, lambda signum, _frame: received.append(signum))
        yield received
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def _prctl(option: int, value: int) -> None:
    ctypes.CDLL(None).prctl(option, value, 0, 0, 0)
