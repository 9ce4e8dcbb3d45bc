"""An asyncio loop that calls some readers, and one alarm, straight from its wait.

A round of asyncio costs more than the work for a message of a group, and so does setting a timer.
So the loop goes on waiting after such a call, unless that has scheduled a callback or a timer.
"""

from __future__ import annotations

import asyncio
import math
import os
import select
import selectors
import time
from collections.abc import Callable
from typing import Any, Final

from pcsx.daemon.io.children import boottime_ms
from pcsx.lean import dataclass

Quick = Callable[[int], None]
"""Short work, which gets the boot time in ms. It leaves all longer work to a callback."""

_LONGEST_S: Final = 3600


@dataclass(slots=True)
class Alarm:
    """A timer that costs nothing to move. At the boot time *due_ms* it stops and calls *ring*."""

    ring: Quick = lambda _now_ms: None
    due_ms: int | None = None


class QuickLoop(asyncio.SelectorEventLoop):
    """A loop with `read_quickly` and `use_alarm`."""

    def __init__(self) -> None:
        self._waiter = _QuickSelector(self._quick_failed)
        super().__init__(self._waiter)

    def read_quickly(self, descriptor: int, read: Quick | None) -> None:
        """Call *read* in place of the reader of *descriptor*, whenever the loop has no other work.

        The descriptor must have an ordinary reader too, which also gets its errors and its end.
        Before it is closed, call this with None.
        """
        if read is None:
            self._waiter.readers.pop(descriptor, None)
        else:
            self._waiter.readers[descriptor] = read

    def use_alarm(self, alarm: Alarm) -> None:
        """Watch *alarm*, and no other."""
        self._waiter.alarm = alarm

    def call_soon(self, *arguments: Any, **options: Any) -> asyncio.Handle:  # type: ignore[override]
        """Schedule a callback, and end the wait for it."""
        self._waiter.has_work = True
        return super().call_soon(*arguments, **options)

    def call_at(self, *arguments: Any, **options: Any) -> asyncio.TimerHandle:  # type: ignore[override]
        """Schedule a timer, and end the wait, which may be too long now."""
        self._waiter.has_work = True
        return super().call_at(*arguments, **options)

    def _quick_failed(self, fault: Exception) -> None:
        self.call_exception_handler({"message": "a reader or alarm failed", "exception": fault})


def read_quickly(descriptor: int, read: Quick | None) -> None:
    """Set or, with None, remove the quick reader of *descriptor*, if the running loop has any."""
    loop = asyncio.get_running_loop()
    if isinstance(loop, QuickLoop):
        loop.read_quickly(descriptor, read)


class _QuickSelector(selectors.EpollSelector):
    def __init__(self, failed: Callable[[Exception], None]) -> None:
        super().__init__()
        self.readers: dict[int, Quick] = {}
        self.alarm = Alarm()
        self.has_work = False
        """Whether something was scheduled during the present wait."""
        self._failed = failed
        self._same = select.epoll.fromfd(os.dup(self.fileno()))

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if self.readers or self.alarm.due_ms is not None:
            try:
                self._serve(_LONGEST_S if timeout is None else timeout)
            except Exception as fault:
                self._failed(fault)
            timeout = 0
        return super().select(timeout)

    def _serve(self, wait_s: float) -> None:
        """Call alarm and quick readers until *wait_s* is over or the loop has other work."""
        poll, readers, alarm = self._same.poll, self.readers, self.alarm
        clock, boot = time.clock_gettime_ns, time.CLOCK_BOOTTIME
        now_ms = boottime_ms()
        until_ms = now_ms + math.ceil(wait_s * 1000)
        self.has_work = False
        while True:
            due_ms = alarm.due_ms
            if due_ms is not None and due_ms <= now_ms:
                alarm.due_ms = None
                alarm.ring(now_ms)
                due_ms = alarm.due_ms
            if self.has_work or now_ms >= until_ms:
                return
            wait_ms = (until_ms if due_ms is None or due_ms > until_ms else due_ms) - now_ms
            ready = poll((wait_ms - 0.5) / 1000 if wait_ms > 0 else 0, 16)  # it rounds up
            now_ms = clock(boot) // 1_000_000
            for descriptor, events in ready:
                read = readers.get(descriptor)
                if read is None or events != select.EPOLLIN:
                    return
                read(now_ms)

    def close(self) -> None:
        self._same.close()
        super().close()
