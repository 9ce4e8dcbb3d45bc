"""An HTTP client that polls the demo's service, to measure its downtime."""

import contextlib
import socket
import threading
import time
from itertools import pairwise
from typing import Final

INTERVAL_S: Final = 0.01
TIMEOUT_S: Final = 0.25


class Probe(threading.Thread):
    """Sends an HTTP request to (*host*, *port*) every 10 ms; times are from `time.monotonic`."""

    def __init__(self, service: tuple[str, int]) -> None:
        super().__init__(daemon=True)
        self._service = service
        self._stop_requested = threading.Event()
        self.answers: list[float] = []
        """The time of each successful response."""

    def run(self) -> None:
        """Send requests until `end` is called."""
        while not self._stop_requested.is_set():
            began = time.monotonic()
            if self._send_request():
                self.answers.append(time.monotonic())
            self._stop_requested.wait(max(0.0, INTERVAL_S - (time.monotonic() - began)))

    def _send_request(self) -> bool:
        with (
            contextlib.suppress(OSError),
            socket.create_connection(self._service, timeout=TIMEOUT_S) as connection,
        ):
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return connection.recv(64).startswith(b"HTTP/1.")
        return False

    def end(self) -> None:
        """Stop the requests."""
        self._stop_requested.set()

    def first_after(self, moment: float) -> float | None:
        """Return the time of the first successful response after *moment*, or None."""
        return next((answer for answer in list(self.answers) if answer > moment), None)

    def longest_gap(self) -> float:
        """Return the longest time between two successful responses, in seconds."""
        answers = list(self.answers)
        return max(
            (later - earlier for earlier, later in pairwise(answers)),
            default=0.0,
        )
