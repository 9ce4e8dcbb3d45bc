"""The result of letting a node's watchdog fire, and how it is stored as a node attribute."""

from datetime import UTC, datetime
from enum import StrEnum
from typing import Final, NamedTuple

from pcsx.common.fencing_hardware import LATEST_RESET

LAST_TEST: Final = "pcsx-watchdog-test"
"""The permanent node attribute with the last `WatchdogTest`."""
EARLIEST_RESET: Final = 0.75
"""A watchdog that fires before this multiple of its timeout would reset healthy nodes."""
TEST_DURATION: Final = 2
"""After this multiple of the timeout, the watchdog has not fired, and feeding resumes."""


class WatchdogVerdict(StrEnum):
    """What a test has shown."""

    PASSED = "passed"
    EARLY = "early"
    LATE = "late"
    NO_RESET = "no-reset"


class WatchdogTest(NamedTuple):
    """A test of the device with this *driver*. The node ran for *took_ms* after the last feed."""

    verdict: WatchdogVerdict
    at_s: int
    took_ms: int
    timeout_ms: int
    driver: str

    def encode(self) -> str:
        """Return the value of `LAST_TEST`."""
        at = datetime.fromtimestamp(self.at_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        return f"{self.verdict} {at} {self.took_ms} {self.timeout_ms} {self.driver}".rstrip()

    @classmethod
    def decode(cls, value: str) -> WatchdogTest | None:
        """Return the test in a value of `LAST_TEST`, or None if it has none."""
        try:
            verdict, at, took_ms, timeout_ms, *driver = value.split(" ", 4)
            at_s = int(datetime.fromisoformat(at).timestamp())
            datetime.fromtimestamp(at_s, UTC)  # it must be possible to show the date
            return cls(
                WatchdogVerdict(verdict), at_s, int(took_ms), int(timeout_ms), "".join(driver)
            )
        except ValueError, OverflowError:
            return None

    def describe(self) -> str:
        """Return what the watchdog did, as the rest of a sentence about it."""
        took = f"{self.took_ms / 1000:.1f} s"
        timeout = f"{self.timeout_ms / 1000:g} s"
        if self.verdict is WatchdogVerdict.PASSED:
            return f"fired after {took} (timeout {timeout})"
        if self.verdict is WatchdogVerdict.NO_RESET:
            return f"did not fire within {took} (timeout {timeout})"
        return f"fired too {self.verdict}, after {took} (timeout {timeout})"


def judge_reset(alive_ms: int, silent_ms: int, timeout_ms: int) -> WatchdogVerdict | None:
    """Judge a reset that came between *alive_ms* and *silent_ms* after the last feed.

    Return None if that is too imprecise to tell.
    """
    earliest_ms = EARLIEST_RESET * timeout_ms
    latest_ms = LATEST_RESET * timeout_ms
    if alive_ms > latest_ms:
        return WatchdogVerdict.LATE
    if silent_ms < earliest_ms:
        return WatchdogVerdict.EARLY
    if alive_ms >= earliest_ms and silent_ms <= latest_ms:
        return WatchdogVerdict.PASSED
    return None
