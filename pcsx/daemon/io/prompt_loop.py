"""An asyncio loop that calls some readers straight from its wait.

A round of asyncio costs about as much as the work for a message of a group. So the loop goes on
waiting after such a reader, unless the reader has scheduled a callback or a timer.
"""

from __future__ import annotations

import asyncio
import os
import select
import selectors
import time
from collections.abc import Callable
from typing import Any


class PromptLoop(asyncio.SelectorEventLoop):
    """A loop with `read_promptly`."""

    def __init__(self) -> None:
        self._waiter = _PromptSelector(self._reader_failed)
        super().__init__(self._waiter)

    def read_promptly(self, descriptor: int, read: Callable[[], None] | None) -> None:
        """Call *read* in place of the reader of *descriptor*, whenever the loop has no other work.

        The descriptor must have an ordinary reader too, which also gets its errors and its end.
        Before it is closed, call this with None.
        """
        if read is None:
            self._waiter.readers.pop(descriptor, None)
        else:
            self._waiter.readers[descriptor] = read

    def call_soon(self, *arguments: Any, **options: Any) -> asyncio.Handle:  # type: ignore[override]
        """Schedule a callback, and end the wait for it."""
        self._waiter.has_work = True
        return super().call_soon(*arguments, **options)

    def call_at(self, *arguments: Any, **options: Any) -> asyncio.TimerHandle:  # type: ignore[override]
        """Schedule a timer, and end the wait, which may be too long now."""
        self._waiter.has_work = True
        return super().call_at(*arguments, **options)

    def _reader_failed(self, fault: Exception) -> None:
        self.call_exception_handler({"message": "a reader failed", "exception": fault})


def read_promptly(descriptor: int, read: Callable[[], None] | None) -> None:
    """Set or, with None, remove the prompt reader of *descriptor*, if the running loop has any."""
    loop = asyncio.get_running_loop()
    if isinstance(loop, PromptLoop):
        loop.read_promptly(descriptor, read)


class _PromptSelector(selectors.EpollSelector):
    def __init__(self, failed: Callable[[Exception], None]) -> None:
        super().__init__()
        self.readers: dict[int, Callable[[], None]] = {}
        self.has_work = False
        """Whether something was scheduled during the present wait."""
        self._failed = failed
        self._same = select.epoll.fromfd(os.dup(self.fileno()))

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if self.readers and timeout:
            try:
                self._serve(timeout)
            except Exception as fault:
                self._failed(fault)
            timeout = 0
        return super().select(timeout)

    def _serve(self, wait_s: float) -> None:
        """Call the prompt readers until *wait_s* is over or the loop has other work."""
        poll, readers, clock = self._same.poll, self.readers, time.monotonic
        until_s = clock() + wait_s
        self.has_work = False
        while wait_s > 0:
            for descriptor, events in poll(wait_s, 16):
                read = readers.get(descriptor)
                if read is None or events != select.EPOLLIN:
                    return
                read()
                if self.has_work:
                    return
            wait_s = until_s - clock()

    def close(self) -> None:
        self._same.close()
        super().close()
