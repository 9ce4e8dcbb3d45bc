"""Derives the result of a health check from its series of attempts.

The result is `HOLDS` (healthy), `FAILS`, or `UNSURE` while it is between the two.
"""

from __future__ import annotations

from pcsx.cib.resources.health_checks import FAILS, HOLDS, UNSURE, Check


class CheckVerdict:
    """Counts the attempts of *check*, which started at *began_ms*.

    The check fails after `misses` consecutive failed attempts, and recovers only after as many
    consecutive passes. The failed attempts must also span *reboot_ms*: until a virtual machine is
    back, its reboot cannot be told from a failure, and recovery would power it off.
    """

    def __init__(self, check: Check, began_ms: int, reboot_ms: int = 0) -> None:
        self._reboot_ms = reboot_ms
        self._first_miss_ms = began_ms
        self._misses_max = check.misses
        self._starts_until_ms = began_ms + check.start_ms
        self._misses = 0
        self._passes_needed = 0
        self._has_passed = False
        self.has_been_healthy = False
        """Whether the result has ever been HOLDS. A single pass between failures is not enough."""
        self.result = ""
        """HOLDS, UNSURE or FAILS; empty before the first attempt."""
        self.reason = ""
        """Why the last failed attempt failed."""

    def take(self, reason: str, now_ms: int) -> None:
        """Record an attempt that failed for *reason*, or passed if *reason* is empty."""
        if not reason:
            self._has_passed = True
            self._misses = 0
            self._passes_needed = max(0, self._passes_needed - 1)
            self.result = UNSURE if self._passes_needed else HOLDS
            self.has_been_healthy = self.has_been_healthy or self.result == HOLDS
            return

        if not self._misses:
            self._first_miss_ms = now_ms
        self._misses += 1
        self.reason = (
            reason
            if self._has_passed
            else (f"{reason}; the check has not passed since it was started")
        )

        is_starting = not self._has_passed and now_ms < self._starts_until_ms
        is_excused = is_starting or now_ms < self._first_miss_ms + self._reboot_ms
        if self._passes_needed or (self._misses >= self._misses_max and not is_excused):
            self.result = FAILS
            self._passes_needed = self._misses_max
        else:
            self.result = UNSURE
