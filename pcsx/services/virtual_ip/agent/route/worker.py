"""The background process that talks to the API, so that no operation has to wait for it."""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
import sys
import time
from collections.abc import Callable
from typing import Final

from pcsx.services.ocf.files import read

_POLL_S: Final = 0.01
_EXIT_WAIT_S: Final = 1


class RouteWorker:
    """At most one process, which holds a lock on the file *path*. The file has its PID."""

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

    def start(self, work: Callable[[], None]) -> None:
        """Run *work* in a new session. Check `is_running` first."""
        lock = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)
        fcntl.flock(lock, fcntl.LOCK_EX)
        if pid := os.fork():
            try:
                os.write(lock, b"%d" % pid)
            except OSError:
                os.kill(pid, signal.SIGKILL)  # no stop could find it
                raise
            finally:
                os.close(lock)
            return

        try:
            os.setsid()
            null = os.open(os.devnull, os.O_RDWR)
            for descriptor in range(3):  # the caller waits until its pipes are closed
                os.dup2(null, descriptor)
            # An orderly exit also kills the command that it is waiting for.
            signal.signal(signal.SIGTERM, lambda _number, _frame: sys.exit())
            work()
        finally:
            os._exit(0)

    def wait(self, limit_s: float) -> None:
        """Wait until the process has exited, for at most *limit_s*."""
        deadline_s = time.monotonic() + limit_s
        while self.is_running() and time.monotonic() < deadline_s:
            time.sleep(_POLL_S)

    def stop(self) -> None:
        """End the process, so that it sends no further request."""
        for number in (signal.SIGTERM, signal.SIGKILL):
            if self.is_running():
                with contextlib.suppress(ValueError, ProcessLookupError):
                    os.kill(int(read(self._path)), number)
                self.wait(_EXIT_WAIT_S)
