"""Counters of the heart for `pcsx ring stats`: packets, drops by reason, and late heartbeats."""

from collections import deque
from typing import Final

lazy from pcsx.replies import TransportStats

MAX_RECENT_MISSES: Final = 10


class HeartCounters:
    """Totals since the heart process started."""

    def __init__(self) -> None:
        self.received = self.sent = self.handshakes = 0
        self.drops: dict[str, int] = {}
        """Number of dropped packets and messages, by reason."""
        self._recent_misses: deque[tuple[int, int]] = deque(maxlen=MAX_RECENT_MISSES)
        self._miss_count = 0
        self._worst_ms = 0
        """Longest delay of a heartbeat since the last request for statistics."""

    def drop(self, reason: str) -> None:
        """Count a dropped packet or message."""
        self.drops[reason] = self.drops.get(reason, 0) + 1

    def record_delay(self, now_ms: int, late_ms: int, beat_ms: int) -> None:
        """Record that a heartbeat was sent *late_ms* after it was due."""
        self._worst_ms = max(self._worst_ms, late_ms)
        if 2 * late_ms > beat_ms:
            self._recent_misses.append((now_ms, late_ms))
            self._miss_count += 1

    def stats(self) -> TransportStats:
        """Return all counters, and reset the longest delay."""
        worst_ms = self._worst_ms
        self._worst_ms = 0
        return {
            "received": self.received,
            "sent": self.sent,
            "handshakes": self.handshakes,
            "drop": dict(sorted(self.drops.items())),
            "schedmiss": {
                "count": self._miss_count,
                "last": [{"timestamp": at, "delay": late} for at, late in self._recent_misses],
                "worst": worst_ms,
            },
        }
