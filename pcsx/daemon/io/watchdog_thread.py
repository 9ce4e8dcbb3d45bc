"""The heart's thread for the watchdog, so that a driver that blocks delays no heartbeat."""

import os
import threading
from collections import deque
from collections.abc import Iterator
from queue import SimpleQueue
from typing import Final

from pcsx.ring.port import Note, Priority
from pcsx.ring.transport.heart_port import (
    ArmWatchdog,
    DisarmWatchdog,
    PetWatchdog,
    WatchdogArmed,
    WatchdogPetted,
)
from pcsx.system.fencing_hardware import WatchdogFinder
from pcsx.system.watchdog import Watchdog

WatchdogCall = ArmWatchdog | PetWatchdog | DisarmWatchdog
type WatchdogResult = WatchdogArmed | WatchdogPetted | Note

DEFAULT_TIMEOUT_S: Final = 10
"""The timeout if neither this node nor the cluster sets one. Clusters from before 0.7 keep it."""

_STACK_BYTES: Final = 1 << 20
"""The heart locks its memory, and the default of 8 MiB could exceed the limit for that."""


class WatchdogThread:
    """Carries out calls in order. `fileno` becomes readable when there are results.

    *timeout_s* overrides that of the calls, unless it is 0. *untimed* is as for `Watchdog`.
    """

    def __init__(self, finder: WatchdogFinder, timeout_s: int, *, untimed: bool = False) -> None:
        self._finder = finder
        self._timeout_s = timeout_s
        self._untimed = untimed

        self._watchdog = Watchdog("", timeout_s)
        self._refusals: list[str] = []
        """Why the last attempt to arm a device failed. Retries do not log that again."""

        self._calls: SimpleQueue[WatchdogCall | None] = SimpleQueue()
        self._results: deque[WatchdogResult | Exception] = deque()
        self._wakeup = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)

        # It inherits the heart's real-time priority.
        threading.stack_size(_STACK_BYTES)
        self._thread = threading.Thread(target=self._run, name="watchdog", daemon=True)
        self._thread.start()

    def fileno(self) -> int:
        """Return the descriptor to wait on."""
        return self._wakeup

    def submit(self, call: WatchdogCall) -> None:
        """Queue *call*, without waiting."""
        self._calls.put(call)

    def take_results(self) -> Iterator[WatchdogResult]:
        """Yield the results so far, once `fileno` is readable. Raise the exception of a bug."""
        os.eventfd_read(self._wakeup)
        while self._results:
            result = self._results.popleft()
            if isinstance(result, Exception):
                raise result
            yield result

    def finish(self, limit_s: float) -> list[Note]:
        """Wait for the queued calls, and return their notes. A skipped disarming means a reset."""
        self._calls.put(None)
        self._thread.join(limit_s)

        notes = [result for result in tuple(self._results) if isinstance(result, Note)]
        if self._thread.is_alive():
            text = "the watchdog's driver is not responding, so the machine might be reset"
            notes.append(Note("heart", text, Priority.ERROR))
        return notes

    def _run(self) -> None:
        while (call := self._calls.get()) is not None:
            try:
                self._results.extend(self._carry_out(call))
            except Exception as bug:
                self._results.append(bug)
            os.eventfd_write(self._wakeup, 1)

    def _carry_out(self, call: WatchdogCall) -> list[WatchdogResult]:
        if isinstance(call, PetWatchdog):
            return [WatchdogPetted(self._watchdog.pet())]
        if isinstance(call, ArmWatchdog):
            return self._arm(call)

        if error := self._watchdog.disarm():
            text = f"cannot disarm the watchdog ({error}), so the machine might be reset"
            return [Note("heart", text, Priority.ERROR)]
        self._finder.record_disarmed()
        return []

    def _arm(self, call: ArmWatchdog) -> list[WatchdogResult]:
        """Arm the best device that works."""
        timeout_s = self._timeout_s or call.timeout_s or DEFAULT_TIMEOUT_S
        timeout_ms = 0
        refusals = []

        for path in self._finder.find(call.search):
            self._watchdog = Watchdog(path, timeout_s, untimed=self._untimed)
            if timeout_ms := self._watchdog.arm():
                self._finder.record_armed(path)
                break
            refusals.append(self._watchdog.refused)

        notes = [
            Note("heart", text, Priority.WARNING) for text in refusals if text not in self._refusals
        ]
        self._refusals = refusals

        is_discovered = not self._finder.configured
        if not timeout_ms:
            return [*notes, WatchdogArmed(0, is_discovered, has_failed=bool(refusals))]
        return [*notes, WatchdogArmed(timeout_ms, is_discovered, self._watchdog.identity)]
