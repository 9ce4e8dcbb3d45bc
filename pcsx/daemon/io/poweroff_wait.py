"""Delays the report of a failed stop while systemd is shutting the machine down.

An agent that controls its service through a unit fails if systemd is stopping that unit too. The
node would be fenced at once, while the service is still saving its data. To the cluster, the delay
looks like a slow stop, and it ends within the stop's timeout.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Final

from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.io.units import Spawn

POLL_S: Final = 0.25
ANSWER_S: Final = 1.0
"""How long systemd may take to answer. A manager that hangs must not delay the fencing."""


class PoweroffWait:
    """Passes the exits of children on to *exited*.

    *is_stopping_units* returns whether the shutdown is still waiting for another unit to stop.
    """

    def __init__(
        self,
        begin: Spawn,
        exited: Callable[[int, Exit], None],
        is_stopping_units: Callable[[], Awaitable[bool]],
    ) -> None:
        self._begin_task = begin
        self._exited = exited
        self._is_stopping_units = is_stopping_units
        self._timeouts_ms: dict[int, int] = {}
        """The timeout of each stop that is running, or whose failure has not been reported yet."""

    def watch(self, number: int, invocation: Invocation) -> None:
        """Note that *invocation* runs as the child *number*."""
        # A kill has a deadline, after which another node starts the service.
        is_stop = invocation.recorded is not None and invocation.recorded.task == "stop"
        if is_stop and not invocation.is_urgent:
            self._timeouts_ms[number] = invocation.timeout_ms

    def release(self, number: int) -> None:
        """Stop delaying the exit of the child *number*, which is being killed."""
        self._timeouts_ms.pop(number, None)

    def on_exit(self, number: int, exit: Exit) -> None:
        """Report the *exit* of the child *number*, now or after the wait."""
        left_ms = self._timeouts_ms.get(number, 0) - exit.took_ms
        if exit.code != 0 and left_ms > 0:
            self._begin_task(self._report_later(number, exit, left_ms))
        else:
            self._report(number, exit)

    async def _report_later(self, number: int, exit: Exit, left_ms: int) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(left_ms / 1000):
                while number in self._timeouts_ms:
                    async with asyncio.timeout(ANSWER_S):
                        if not await self._is_stopping_units():
                            break
                    await asyncio.sleep(POLL_S)
        self._report(number, exit)

    def _report(self, number: int, exit: Exit) -> None:
        self.release(number)
        self._exited(number, exit)
