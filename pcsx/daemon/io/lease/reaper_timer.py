"""The timer that starts the reaper (`reaper.py`) once the brain has stopped running.

A shell waits for a timerfd that the brain keeps postponing, which wakes no other process. It has a
systemd scope of its own, so it outlives whatever stops, freezes or kills the daemon's unit.

A *claim* is a file with the token of the one brain whose reaper may act. A new brain overwrites it,
and a reaper empties it when it acts. Both lock it, so a brain knows for certain whether its
services have been ended.
"""

import asyncio
import os
import shlex
import signal
import subprocess
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final

from pcsx.daemon.io.threads import in_a_thread
from pcsx.system.files import try_lock
from pcsx.system.interpreter import python_command

ALERT_S: Final = 2.0
"""After this time without the brain, the reaper starts, in time for a standard lease's end."""
SILENCE_S: Final = 10.0
"""How long the brain may be absent before its services are killed. A restart takes less."""
POSTPONE_S: Final = 1.0
REAPING_S: Final = 60
"""How long a reaper may hold the lock."""

_RETRY_S: Final = 30.0
_LOCK_POLL_S: Final = 0.02


class ReaperTimer:
    """This brain's timer, for the claim in the file *claim*.

    *on_reaped* is called if the reaper has ended the services while this brain was not running.
    """

    def __init__(
        self,
        claim: Path,
        *,
        on_reaped: Callable[[], None],
        warn: Callable[[str], None],
    ) -> None:
        self._claim = claim
        self._on_reaped = on_reaped
        self._warn = warn

        self._token = os.urandom(6).hex()
        self._timer = os.timerfd_create(time.CLOCK_BOOTTIME, flags=os.TFD_CLOEXEC)
        self._busy = asyncio.Lock()
        self._is_wanted = False
        self._is_reaped = False
        self._is_postponing = False
        self._shell: subprocess.Popen[bytes] | None = None
        self._retry_at_s = 0.0

    async def start(self, begin: Callable[[Coroutine[None, None, None]], object]) -> None:
        """Replace the reaper of an earlier daemon, unless that is done. *begin* creates a task.

        If that reaper is at work, wait for it.
        """
        async with self._busy:
            if self._is_wanted or self._is_reaped or time.monotonic() < self._retry_at_s:
                return

            try:
                async with self._lock_claim():
                    self._claim.write_text(self._token)
                    os.timerfd_settime(self._timer, initial=ALERT_S)
            except OSError as error:
                self._report_failure(str(error.strerror))
                return

            self._is_wanted = True
            self._start_shell()

            if not self._is_postponing:
                self._is_postponing = True
                begin(self._keep_postponing())

    async def stop(self) -> None:
        """Leave no process behind, because the lease covers nothing here."""
        # After a postponement, the reaper is not at work.
        if not self._is_wanted or not await self.postpone():
            return

        self._is_wanted = False
        self._claim.unlink(missing_ok=True)
        if self._shell is not None and self._shell.poll() is None:
            os.killpg(self._shell.pid, signal.SIGKILL)
            await in_a_thread(self._shell.wait)

    async def postpone(self) -> bool:
        """Show that the brain is running. Return False if it is too late for its services."""
        async with self._busy:
            if not self._is_wanted:
                return not self._is_reaped

            # Arm it before taking the lock. A reaper that gets the lock later then sees the timer,
            # and one that got it earlier has finished its freeze, or has emptied the claim.
            left_s, _ = os.timerfd_settime(self._timer, initial=ALERT_S)
            if not left_s and not await self._has_claim():
                self._is_wanted = False
                self._is_reaped = True
                self._on_reaped()
                return False

            self._replace_exited_shell()
            return True

    async def _keep_postponing(self) -> None:
        while True:
            await asyncio.sleep(POSTPONE_S)
            await self.postpone()

    async def _has_claim(self) -> bool:
        try:
            async with self._lock_claim():
                return self._claim.read_text() == self._token
        except OSError:
            return False

    @asynccontextmanager
    async def _lock_claim(self) -> AsyncIterator[None]:
        with self._claim.open("a") as file:
            # A reaper that hangs must not keep the daemon from working for ever.
            with suppress(TimeoutError):
                async with asyncio.timeout(REAPING_S):
                    while not try_lock(file.fileno()):  # noqa: ASYNC110
                        await asyncio.sleep(_LOCK_POLL_S)
            yield

    def _replace_exited_shell(self) -> None:
        if self._shell is not None:
            status = self._shell.poll()
            if status is None:
                return
            self._shell = None
            if status > 0:
                self._report_failure(f"exit status {status}")

        if time.monotonic() >= self._retry_at_s:
            self._start_shell()

    def _start_shell(self) -> None:
        reaper = [*python_command(), "-m", "pcsx.daemon.io.lease.reaper"]
        arguments = shlex.join([*reaper, str(self._claim), self._token])
        argv = [
            "systemd-run",
            "--scope",
            "--quiet",
            "--collect",
            f"--unit=pcsx-lease-reaper-{os.urandom(4).hex()}",
            "--description=Ends the services of pcsx if its daemon hangs",
            # The daemon can also hang while the machine shuts down.
            "--property=DefaultDependencies=no",
            *("--", "sh", "-c", f"dd bs=8 count=1 of=/dev/null status=none && exec {arguments}"),
        ]

        # With this variable, systemd would take the program's messages for the daemon's.
        environment = {name: text for name, text in os.environ.items() if name != "NOTIFY_SOCKET"}
        try:
            self._shell = subprocess.Popen(
                argv, stdin=self._timer, env=environment, start_new_session=True
            )
        except OSError as error:
            self._report_failure(str(error.strerror))

    def _report_failure(self, reason: str) -> None:
        self._retry_at_s = time.monotonic() + _RETRY_S
        self._warn(
            f"cannot start the lease's reaper ({reason}). If the daemon hangs, the services will "
            "be silenced, but not ended"
        )
