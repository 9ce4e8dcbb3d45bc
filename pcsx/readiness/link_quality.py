"""Detect links that are down, lose packets or drop large ones, from the heartbeat statistics."""

from collections import deque
from typing import Final

from pcsx.replies import LinkStats
from pcsx.ring.config import Profile
from pcsx.ring.transport.links import SIZE_HELD_MS, SIZE_PROBE_BEATS
from pcsx.ring.transport.packets import PACKET_SIZES

SAMPLE_BEATS: Final = 25
"""Minimum heartbeats in a sample. With fewer, a single lost one would be a high loss rate."""
LOSSY_PERCENT: Final = 5
"""The loss that makes a sample bad. Two of three messages of 27 kB then lose a fragment."""
SAMPLES: Final = 4
BAD_SAMPLES: Final = 3
"""Bad samples among the last `SAMPLES` that make a link lossy. One short outage spoils two."""
MISSED_PROBES: Final = 3
"""Size probes that must be lost in a row, since any single packet may be lost."""


def is_link_down(link: LinkStats, timers: Profile) -> bool:
    """Return whether heartbeats fail to get through *link* in either direction."""
    return link["silent_ms"] is None or link["silent_ms"] > timers.down_ms or not link["reaches"]


def is_below_limit(size: int, limit: int) -> bool:
    """Return whether packets stop at *size*, although a larger probe is within *limit*."""
    return any(size < probed <= limit for probed in PACKET_SIZES)


class LinkQuality:
    """Tracks the quality of one link to a peer, until that peer's daemon restarts."""

    def __init__(self) -> None:
        self.is_lossy = False
        self.drops_large_packets = False
        self._counters: tuple[int, int] | None = None
        """The expected and received heartbeats at the start of the present sample."""
        self._samples: deque[bool] = deque(maxlen=SAMPLES)
        """Whether each of the latest samples was bad."""
        self._working_size = PACKET_SIZES[0]
        """The last packet size that was not smaller than expected."""
        self._too_small_since_ms: int | None = None

    def observe(self, link: LinkStats, timers: Profile, now_ms: int) -> None:
        """Update `is_lossy` and `drops_large_packets` from the heartbeat statistics of *link*."""
        self._observe_loss(link["beats_expected"], link["beats_received"])
        self._observe_size(link["size"], link.get("route_size"), timers, now_ms)

    def _observe_loss(self, expected: int, received: int) -> None:
        # Heartbeats are numbered as they are sent, so a slow sender or receiver does not look
        # lossy.
        if self._counters is None or expected < self._counters[0]:
            self._counters = expected, received
        beats = expected - self._counters[0]
        if beats < SAMPLE_BEATS:
            return
        lost = beats - (received - self._counters[1])
        self._counters = expected, received
        self._samples.append(100 * lost >= LOSSY_PERCENT * beats)
        # Hysteresis: one bad sample fewer is enough to keep the warning, or it would flap.
        threshold = BAD_SAMPLES - 1 if self.is_lossy else BAD_SAMPLES
        self.is_lossy = sum(self._samples) >= threshold

    def _observe_size(
        self, size: int, route_size: int | None, timers: Profile, now_ms: int
    ) -> None:
        """Compare the packet *size* that gets through with the kernel's path MTU.

        A small MTU that the kernel knows about is not a fault. One that it does not know stalls TCP
        too.
        """
        limit = self._working_size if route_size is None else route_size

        # A link is healthy if every probe that is within the limit gets through.
        is_too_small = is_below_limit(size, limit)
        if not is_too_small:
            self._working_size = size
            self._too_small_since_ms = None
        elif self.is_lossy:  # the probes are lost like any other packet
            self._too_small_since_ms = None
        elif self._too_small_since_ms is None:
            # A size that used to work has been failing for a while already: the heartbeat process
            # lowers it only after `SIZE_HELD_MS`.
            has_shrunk = size < self._working_size
            already_failing_ms = SIZE_HELD_MS if has_shrunk else 0
            self._too_small_since_ms = now_ms - already_failing_ms

        since_ms = self._too_small_since_ms
        probing_ms = MISSED_PROBES * SIZE_PROBE_BEATS * timers.calm_ms
        self.drops_large_packets = since_ms is not None and now_ms - since_ms >= probing_ms
