"""Backoff between attempts to fence a node, with a long pause after too many failures.

Only the actions that depend on that fencing wait; the cluster carries on with everything else.
"""

from typing import Final

from pcsx.common.lean import dataclass
from pcsx.values import Now

FIRST_MS: Final = 2_000
LONGEST_MS: Final = 60_000
GIVEN_UP_MS: Final = 15 * 60_000
"""Delay after too many failures, in ms. It is not endless, as the device may be repaired."""


@dataclass(slots=True)
class _Pause:
    failures: int
    until_ms: int
    reason: str
    given_up: bool
    was_member: bool


class FencingBackoff:
    """The nodes whose fencing failed last, by id, each with the delay before the next attempt."""

    def __init__(self) -> None:
        self._pauses: dict[int, _Pause] = {}

    def record_failure(
        self, target: int, reason: str, now: Now, *, attempts_max: int, is_member: bool = False
    ) -> None:
        """Count a failed fencing of *target*, and set the delay before the next attempt."""
        previous = self._pauses.get(target)
        failures = previous.failures + 1 if previous is not None else 1
        given_up = failures >= attempts_max
        wait_ms = GIVEN_UP_MS if given_up else min(FIRST_MS * failures, LONGEST_MS)
        self._pauses[target] = _Pause(failures, now.ms + wait_ms, reason, given_up, is_member)

    def note_absence(self, target: int) -> None:
        """End the backoff of *target* if it was still a member when its fencing last failed.

        Its watchdog can fence it only now, and the failover would wait for up to `GIVEN_UP_MS`.
        """
        if (pause := self._pauses.get(target)) and pause.was_member:
            del self._pauses[target]

    def reset(self, target: int) -> None:
        """Reset the backoff of *target*, which has been fenced."""
        self._pauses.pop(target, None)

    def clear(self) -> None:
        """Delete all failures, because their cause may be gone."""
        self._pauses.clear()

    def is_delayed(self, target: int, now: Now) -> bool:
        """Return whether it is too early to fence *target* again."""
        pause = self._pauses.get(target)
        return pause is not None and now.ms < pause.until_ms

    def until_ms(self, target: int) -> int:
        """Return when *target* may be fenced again."""
        pause = self._pauses.get(target)
        return pause.until_ms if pause is not None else 0

    def wait_text(self, target: int, name: str) -> str:
        """Return a status text about the wait to fence *target*, called *name*; empty if none."""
        pause = self._pauses.get(target)
        if pause is None:
            return ""
        times = "once" if pause.failures == 1 else f"{pause.failures} times"
        advice = ""
        if pause.given_up:
            advice = "; retries are paused until you fix the cause or confirm that the node is off"
        reason = pause.reason or "no reason was given"
        return f"waiting to retry fencing {name} (failed {times}): {reason}{advice}"
