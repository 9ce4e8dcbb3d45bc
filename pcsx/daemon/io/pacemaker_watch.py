"""Watches for a Pacemaker that runs on this machine, beside which pcsx must not manage anything."""

import asyncio
from collections.abc import Callable
from typing import Final

from pcsx.daemon.events import PacemakerChecked
from pcsx.daemon.io.threads import in_a_thread
from pcsx.system.processes import PACEMAKER, running_services

START_CHECK_S: Final = 4.0
"""How often to check whether Pacemaker has started. It needs longer than that to elect its DC."""
STOP_CHECK_S: Final = 0.5
"""How often to check whether it has stopped. Nothing manages the services until that is noticed."""


class PacemakerWatch:
    """Passes an event to *feed* whenever Pacemaker has started or stopped."""

    def __init__(self, feed: Callable[[PacemakerChecked], None]) -> None:
        self._feed = feed
        self._is_running = False

    async def check(self) -> None:
        """Look for Pacemaker once."""
        try:
            is_running = bool(await in_a_thread(lambda: running_services(PACEMAKER)))
        except OSError, RuntimeError:  # out of descriptors or threads; the last result stands
            return
        if is_running != self._is_running:
            self._is_running = is_running
            self._feed(PacemakerChecked(is_running))

    async def run(self) -> None:
        """Keep checking until the task is cancelled."""
        while True:
            await asyncio.sleep(STOP_CHECK_S if self._is_running else START_CHECK_S)
            await self.check()
