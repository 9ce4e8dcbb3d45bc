"""A client that writes numbers, and knows which of them were acknowledged."""

import threading
import time
from collections.abc import Callable
from itertools import count

from tests.machines.pages import Visitor


class NumberWriter(Visitor):
    """Calls *write* with a new number each time; a true result is an acknowledgement."""

    def __init__(self, write: Callable[[int], bool], pause_s: float = 0.1) -> None:
        super().__init__(self._write_next, pause_s)
        self.acknowledged: set[int] = set()
        self._write = write
        self._numbers = count(time.time_ns() // 1000)

    def _write_next(self) -> bool:
        number = next(self._numbers)
        if self._write(number):
            self.acknowledged.add(number)
        return number in self.acknowledged


class CountingClient(threading.Thread):
    """Repeats *request* until it is closed, and keeps every error."""

    def __init__(self, request: Callable[[], None]) -> None:
        super().__init__()
        self.errors: list[str] = []
        self.count = 0
        self._request = request
        self._is_closed = threading.Event()
        self.start()

    def run(self) -> None:
        while not self._is_closed.wait(0.2):
            self.count += 1
            try:
                self._request()
            except (OSError, AssertionError) as error:
                self.errors.append(repr(error))

    def close(self) -> None:
        self._is_closed.set()
        self.join()
