"""Waits with a limit. `TimedOut` is the one failure that gets a second try."""

import time
from collections.abc import Callable


class TimedOut(AssertionError):
    """Something did not happen in time, as on a busy machine. Nothing wrong was seen."""


def until(holds: Callable[[], object], within_s: float, what: str, step_s: float = 0.02) -> float:
    """Wait until *holds*() is true; return the seconds that it took."""
    began = time.monotonic()
    while not holds():
        in_time(began, within_s, what)
        time.sleep(step_s)
    return time.monotonic() - began


def in_time(began: float, within_s: float, what: str) -> None:
    """Fail if *within_s* have passed since *began*, a reading of the monotonic clock."""
    if time.monotonic() - began >= within_s:
        raise TimedOut(f"not within {within_s:g} s: {what}")


def failure_of(exit_status: int) -> type[AssertionError]:
    """Return the failure for a command's exit status. pcsx ends with 6 if its wait timed out."""
    return TimedOut if exit_status == 6 else AssertionError
