"""Run a job in a background process that outlives the agent, and so is not bound by its timeout."""

import contextlib
import fcntl
import os
import signal
from collections.abc import Callable
from typing import Final

from pcsx.services.ocf.files import read
from pcsx.system.detach import run_detached
from pcsx.system.polling import wait_until

_START_WAIT_S: Final = 5
_TERMINATE_WAIT_S: Final = 1


class BackgroundJob:
    """At most one process, which holds a lock on the file *path* and writes its PID there."""

    def __init__(self, path: str) -> None:
        self._path = path

    def is_running(self) -> bool:
        """Return whether the process is running."""
        try:
            with open(self._path) as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        except FileNotFoundError:
            pass
        return False

    def start(self, work: Callable[[], object]) -> bool:
        """Run *work*, unless its PID cannot be written; return whether it has begun.

        Check `is_running` first. An agent that has switched its user gives up root for good.
        """
        lock = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)

        def run() -> None:
            user = os.geteuid()
            os.setresuid(user, user, user)
            # This comes first, because no stop could find a job without a PID.
            os.write(lock, b"%d" % os.getpid())
            work()

        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            run_detached(run)
        finally:
            os.close(lock)

        wait_until(lambda: bool(read(self._path)) or not self.is_running(), _START_WAIT_S)
        return bool(read(self._path))

    def wait(self, limit_s: float) -> bool:
        """Return whether the process exits within *limit_s*."""
        return wait_until(lambda: not self.is_running(), limit_s)

    def terminate(self) -> None:
        """Ask the process to exit, and kill it if it does not."""
        self._send(os.kill, signal.SIGTERM)
        if not self.wait(_TERMINATE_WAIT_S):
            self.kill(_TERMINATE_WAIT_S)

    def kill(self, limit_s: float) -> bool:
        """Kill the job's process group; return whether it exits within *limit_s*."""

        def kill_and_check() -> bool:
            self._send(os.killpg, signal.SIGKILL)
            return not self.is_running()

        return wait_until(kill_and_check, limit_s)

    def _send(self, send: Callable[[int, int], None], number: signal.Signals) -> None:
        # Without the lock, the PID may belong to another process by now.
        if self.is_running():
            with contextlib.suppress(ValueError, ProcessLookupError):
                pid = int(read(self._path))
                if pid > 1:  # lower numbers address many processes
                    send(pid, number)
