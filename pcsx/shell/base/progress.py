"""The progress line on a terminal: what the command is waiting for, and for how long."""

import sys
import threading
import time
from typing import Final

SILENT_S: Final = 2.0
"""Seconds that a step may take before the elapsed time is shown."""


class WaitingLine:
    """The last line on the terminal; after `end`, other output continues below it."""

    def __init__(self) -> None:
        self._text = ""
        self._began = 0.0
        self._lock = threading.Lock()
        self._ticker: threading.Thread | None = None

    def show(self, text: str) -> None:
        """Show *text* on a new line, followed by the elapsed seconds."""
        self.end()
        with self._lock:
            self._began = time.monotonic()
            self._text = text
            self._write(text)
        if self._ticker is None:
            self._ticker = threading.Thread(target=self._tick, daemon=True)
            self._ticker.start()

    def end(self) -> None:
        """End the line, if one is shown."""
        with self._lock:
            if self._text:
                self._write("\n")
                self._text = ""

    def _tick(self) -> None:
        while True:
            time.sleep(1)
            with self._lock:
                elapsed_s = time.monotonic() - self._began
                if self._text and elapsed_s >= SILENT_S:
                    self._write(f"\r{self._text}   {elapsed_s:.0f} s")

    def _write(self, text: str) -> None:
        sys.stderr.write(text)
        sys.stderr.flush()
