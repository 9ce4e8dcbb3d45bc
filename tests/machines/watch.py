"""Judges a scenario: how long a service was away, and whether it ever ran on two machines."""

import contextlib
import threading
import time
from itertools import combinations
from pathlib import Path
from types import TracebackType
from typing import Final

from tests.machines.rig import Machines

STEP_S: Final = 0.1


class Client:
    """Asks a web server by its address all the while, from outside of the machines.

    Used as a context manager; `longest_s` is the longest time without an answer.
    """

    def __init__(self, machines: Machines, address: str) -> None:
        self._machines = machines
        self._address = address
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._ask)
        self.longest_s = 0.0
        self.last = 0.0
        """Moment of the last answer, 0 before the first."""

    def __enter__(self) -> Client:
        self._thread.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._ended.set()
        self._thread.join()

    def answers_after(self, moment: float) -> bool:
        """Return whether an answer came after that moment."""
        return self.last > moment

    def _ask(self) -> None:
        while not self._ended.wait(STEP_S):
            with (
                contextlib.suppress(OSError),
                self._machines.connect(self._address, 80, timeout_s=2) as client,
            ):
                client.sendall(b"HEAD / HTTP/1.0\r\n\r\n")
                if b" 200 " in client.recv(64):
                    now = time.monotonic()
                    if self.last:
                        self.longest_s = max(self.longest_s, now - self.last)
                    self.last = now


def spans(samples: Path, service: str) -> list[tuple[float, float]]:
    """Return from when until when the service ran on a machine, by the samples that it wrote.

    A machine may write over the end of its file: then a line is cut, and older ones follow.
    """
    found: list[tuple[float, float]] = []
    runs = False
    lines = [line.split() for line in samples.read_text(errors="replace").splitlines()]
    whole = [words for words in lines if words and len(words[0]) == len(lines[0][0])]
    for moment, *running in sorted(whole):
        if service in running:
            found[len(found) - runs :] = [(found[-1][0] if runs else float(moment), float(moment))]
        runs = service in running
    return found


def ran_twice(machines: Machines, service: str) -> list[str]:
    """Return when the service ran on two machines at the same time."""
    by_node = {node: spans(machines.folder(node) / "samples", service) for node in machines.nodes}
    return [
        f"{service} on {one} and {other} for {min(end, its_end) - max(begin, its_begin):.1f} s"
        f" at {max(begin, its_begin):.1f}"
        for one, other in combinations(machines.nodes, 2)
        for begin, end in by_node[one]
        for its_begin, its_end in by_node[other]
        if max(begin, its_begin) <= min(end, its_end)
    ]
