"""A node's record of a resource's failed attempts to run, which decides when the next one is due.

The fail count cannot serve: one failed start sets it to INFINITY, and each retry clears it. The
node keeps the record in a transient attribute, and `pe/recovery/start_retries.py` reads it.
"""

import re
from typing import Final, NamedTuple

START_FAILURES: Final = "#start-failures:"
"""Prefix of that attribute. The resource's name in the history follows."""
MANUAL_ACTION: Final = "#manual-action:"
"""Prefix of the attribute with the latest end of a running `debug-start` or a similar command."""
RETRIES_PAUSED: Final = "#retries-paused:"
"""Prefix of the attribute with the time until which retries wait after such a command."""
CAUSED_FENCING: Final = "#caused-fencing"
"""A transient attribute with the ids of the resources whose failure has had a node fenced."""

PAUSES_S: Final = (2, 3, 4, 6, 10, 15, 20, 20, 30, 60, 120, 300)
"""The pause after each consecutive failure. The last one repeats."""
_CONSECUTIVE_S: Final = 2 * PAUSES_S[-1]
_VALUE: Final = re.compile(r"([1-9][0-9]{0,8}) ([0-9]{1,11})( ready)?")


class StartFailures(NamedTuple):
    """The number of consecutive failed starts, and the time of the last, in epoch seconds."""

    attempts: int
    last_s: int
    is_ready: bool = False
    """Whether the readiness checks have passed since then, after they had failed."""

    @classmethod
    def parse(cls, value: str) -> StartFailures | None:
        """Return the record in the attribute's *value*; None if it is empty or invalid."""
        match = _VALUE.fullmatch(value)
        return cls(int(match[1]), int(match[2]), bool(match[3])) if match else None

    @classmethod
    def after_failure(cls, value: str, failed_s: int) -> StartFailures:
        """Return the record that follows the attribute's *value* after another failure."""
        last = cls.parse(value)
        if last is None or failed_s > last.last_s + _CONSECUTIVE_S:
            return cls(1, failed_s)
        return cls(last.attempts + 1, failed_s)

    @property
    def value(self) -> str:
        """Return the attribute's value."""
        return f"{self.attempts} {self.last_s}{' ready' if self.is_ready else ''}"

    @property
    def retry_s(self) -> int:
        """Return when the next attempt is due."""
        pause_s = PAUSES_S[min(self.attempts, len(PAUSES_S)) - 1]
        return self.last_s if self.is_ready else self.last_s + pause_s
