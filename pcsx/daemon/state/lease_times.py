"""The times of a watchdog lease, for the node that holds it and for the nodes that wait for it.

docs/internals/watchdogs.md explains why they are safe.
"""

from typing import Final

from pcsx.common.fencing_hardware import LATEST_RESET
from pcsx.common.lean import dataclass

GRACE_MS: Final = 500
"""When its lease runs out, a node gives its services this long to stop before it kills them."""
KILL_LEAD: Final = 0.3
"""The part of the watchdog's timeout that is left for the kills, unless the minimum is more."""
KILL_LEAD_MS_MIN: Final = 1750
AFTER_QUORUM_MS: Final = 1500
"""A watchdog fires at least this long after the time for which a node keeps quorum."""
RESET_MARGIN: Final = 0.05
"""The part of the watchdog's timeout that a node has to reset itself if the watchdog has not."""


@dataclass(frozen=True, slots=True)
class LeaseTimes:
    """The times from a renewal, for a node that keeps quorum for *keep_ms*.

    *timeout_ms* is that of its watchdog. None of the later times shrinks if either of them grows,
    so a node that waits may assume larger ones.
    """

    keep_ms: int
    timeout_ms: int

    @property
    def feed_ms(self) -> int:
        """Return for how long the watchdog is fed."""
        # A short timeout must not end the lease before a new leader can have been elected.
        after_election_ms = self.keep_ms + AFTER_QUORUM_MS - self.timeout_ms
        return max(after_election_ms, least_feed_ms(self.keep_ms))

    @property
    def kill_after_feed_ms(self) -> int:
        """Return the time from the last feed until the services that still run are killed."""
        return self.timeout_ms - max(KILL_LEAD_MS_MIN, round(KILL_LEAD * self.timeout_ms))

    @property
    def wait_ms(self) -> int:
        """Return when the node's services have stopped, or else the node has been reset."""
        return self.feed_ms + round((LATEST_RESET + RESET_MARGIN) * self.timeout_ms)


def least_feed_ms(keep_ms: int) -> int:
    """Return for how long a renewal lets any watchdog be fed.

    This is about six rounds of the log. A renewal is two or three rounds old when it arrives.
    """
    return keep_ms * 5 // 12
