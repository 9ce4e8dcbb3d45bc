"""Run a job in a background process that outlives the agent, and so is not bound by its timeout."""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
from collections.abc import Callable

from pcsx.services.ocf.files import read

from .server import wait


class BackgroundJob:
    """At most one process, which holds a lock on the file *lock* and writes its PID there."""

    def __init__(self, lock: str) -> None:
        self._lock = lock

    def is_running(self) -> bool:
        """Return whether the process is running."""
        try:
            with open(self._lock) as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        except FileNotFoundError:
            pass
        return False

    def start(self, work: Callable[[], object]) -> None:
        """Run *work* in a new session, with root dropped for good. Check `is_running` first."""
        lock = os.open(self._lock, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)
        fcntl.flock(lock, fcntl.LOCK_EX)
        if os.fork():
            wait(lambda: read(self._lock), 5)
            os.close(lock)
            return
        try:
            os.setsid()
            os.setresuid(*[os.geteuid()] * 3)
            for stream in range(3):
                os.dup2(os.open(os.devnull, os.O_RDWR), stream)
            os.write(lock, b"%d" % os.getpid())
            work()
        finally:
            os._exit(0)

    def kill(self) -> bool:
        """Kill the job's process group; return whether it has exited."""

        def is_gone() -> bool:
            if not self.is_running():
                return True
            with contextlib.suppress(ValueError, ProcessLookupError):
                os.killpg(max(int(read(self._lock)), 2), signal.SIGKILL)
            return False

        return wait(is_gone, 10)
