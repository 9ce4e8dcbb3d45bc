"""The demo's output: a timeline of events, as text or as JSON objects.

On a terminal, a status line at the bottom shows the nodes and the client's last response.
"""

import json
import sys
import time
from collections.abc import Callable
from typing import Any, TextIO


class Timeline:
    """Prints events to *out*, with the seconds since *began*."""

    def __init__(self, *, as_json: bool, out: TextIO | None = None) -> None:
        self.began = time.monotonic()
        self._json = as_json
        self._out = out or sys.stdout
        self._has_status_line = not as_json and self._out.isatty()
        self._status_line = ""

    def print(self, event: str, text: str, *, at: float | None = None, **facts: Any) -> None:
        """Print *event*, which happened now or *at* a time of `time.monotonic`."""
        seconds = (at if at is not None else time.monotonic()) - self.began
        if self._json:
            line = {"t": round(seconds, 3), "event": event, "text": text, **facts}
            self._write(json.dumps(line) + "\n")
        else:
            self._clear_status_line()
            self._write(f"{seconds:7.2f} s  {text}\n")

    def summary(self, facts: dict[str, object], lines: list[str]) -> None:
        """Print the summary: *facts* as the last JSON object, or *lines* as text."""
        self._clear_status_line()
        if self._json:
            self._write(json.dumps({"event": "summary", **facts}) + "\n")
        else:
            self._write("\n" + "\n".join(lines) + "\n")

    def show(self, line: Callable[[], str]) -> None:
        """Update the last line on a terminal."""
        if not self._has_status_line:
            return
        text = line()
        if text != self._status_line:
            self._write(f"\r\x1b[2K{text}")
            self._status_line = text

    def _clear_status_line(self) -> None:
        if self._has_status_line and self._status_line:
            self._write("\r\x1b[2K")
            self._status_line = ""

    def _write(self, text: str) -> None:
        self._out.write(text)
        self._out.flush()
