"""A client that writes numbers, and knows which of them were acknowledged."""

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
