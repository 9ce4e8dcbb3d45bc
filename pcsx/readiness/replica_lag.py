"""Decide whether a replica is current enough to serve reads.

The agents report offsets, and each node notes when it has learned of the primary's. A replica is
within the limit if it has applied what the primary had written that long ago. This needs no
synchronised clocks, and an idle primary causes no lag.
"""

from collections import deque
from typing import Final, NamedTuple

READMISSION_MS: Final = 60_000
"""How long a replica that has exceeded the limit must stay within it, so that it cannot flap."""


class PrimaryOffset(NamedTuple):
    node: int
    offset: int


class _Sample(NamedTuple):
    seen_ms: int
    offset: int


class LagJudge:
    """Follows one replica. *is_readable* is the verdict from before this daemon started."""

    def __init__(self, *, is_readable: bool) -> None:
        self.is_readable = is_readable
        self._primary = 0
        self._samples: deque[_Sample] = deque()
        """The primary's offsets within the limit, after the last one from before."""
        self._applied = -1
        self._following_ms: int | None = None
        """When the replica was last known to follow this primary."""
        self._readmission_ms = 0

    def forget_replica(self) -> None:
        """Start anew, because this node has no replica now."""
        self.is_readable = False
        self._primary = 0
        self._samples.clear()

    def update(
        self, primary: PrimaryOffset | None, applied: int | None, limit_ms: int, now_ms: int
    ) -> None:
        """Update the verdict. *applied* is the replica's offset, or None unless it is following."""
        # Without a primary nothing is written, and reads should continue through the failover.
        if primary is None:
            return

        self._record(primary, limit_ms, now_ms)
        if applied is not None:
            self._applied = applied
            self._following_ms = now_ms

        required = self._samples[0]
        is_current = applied is not None and applied >= required.offset
        if is_current:
            self.is_readable |= now_ms >= self._readmission_ms
        elif self._is_beyond_limit(required, limit_ms, now_ms):
            if self.is_readable or now_ms < self._readmission_ms:
                self._readmission_ms = now_ms + READMISSION_MS
            self.is_readable = False

    def _record(self, primary: PrimaryOffset, limit_ms: int, now_ms: int) -> None:
        samples = self._samples
        # The offsets of another primary, or of a restarted one, belong to another history.
        if primary.node != self._primary or primary.offset < samples[-1].offset:
            self._primary = primary.node
            self._applied = -1
            self._following_ms = now_ms
            samples.clear()

        if not samples or primary.offset > samples[-1].offset:
            samples.append(_Sample(now_ms, primary.offset))
        while len(samples) > 1 and samples[1].seen_ms <= now_ms - limit_ms:
            samples.popleft()

    def _is_beyond_limit(self, required: _Sample, limit_ms: int, now_ms: int) -> bool:
        is_behind = self._applied < required.offset and now_ms - required.seen_ms >= limit_ms
        # It may be rebuilding, even if an idle primary has written nothing since.
        is_detached = now_ms - (self._following_ms or 0) >= limit_ms
        return is_behind or is_detached
