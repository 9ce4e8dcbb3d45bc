"""An in-memory journal of recent cluster states, so that the web UI can show a past moment.

An *overview* is everything that the web UI shows for one moment. The journal is a bounded queue of
segments, each with one complete overview followed by deltas.
"""

from bisect import bisect_right
from collections import deque
from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.shell.web.overview import apply_delta, difference
from pcsx.shell.web.overview_model import Overview, OverviewDelta

SEGMENT_DELTAS_MAX: Final = 64
"""The maximum number of deltas in a segment."""
SEGMENTS_MAX: Final = 100


@dataclass(slots=True)
class _Segment:
    began_ms: int
    snapshot: Overview
    deltas: list[tuple[int, OverviewDelta]] = field(default_factory=list)


class StateJournal:
    """The recorded overviews, oldest first; times are in ms since 1970."""

    def __init__(self) -> None:
        self._segments: deque[_Segment] = deque(maxlen=SEGMENTS_MAX)
        self.newest: Overview | None = None

    def add(self, at_ms: int, overview: Overview) -> OverviewDelta:
        """Record the state at *at_ms*; return how it differs from the last one, if it does."""
        delta = difference(self.newest, overview)
        if not delta:
            return delta
        self.newest = overview
        if not self._segments or len(self._segments[-1].deltas) >= SEGMENT_DELTAS_MAX:
            self._segments.append(_Segment(at_ms, overview))
        else:
            self._segments[-1].deltas.append((at_ms, delta))
        return delta

    def at(self, moment_ms: int) -> Overview | None:
        """Return the overview at the time *moment_ms*, or None if that is too early."""
        index = bisect_right([segment.began_ms for segment in self._segments], moment_ms)
        if not index:
            return None
        segment = self._segments[index - 1]
        overview = segment.snapshot
        for at_ms, delta in segment.deltas:
            if at_ms > moment_ms:
                break
            overview = apply_delta(overview, delta)
        return overview
