"""A machine's clocks, which can have an offset, drift, jump and freeze."""

from datetime import UTC, datetime, timedelta
from math import ceil
from typing import Final

from pcsx.values import Now

START: Final = datetime(2030, 1, 1, 12, tzinfo=UTC)


class Clock:
    """A clock that starts *offset_ms* ahead of simulated time, and runs at *rate*."""

    __slots__ = ("_at_ms", "_now", "_rate", "_shown_ms", "_start")

    def __init__(self, offset_ms: int = 0, rate: float = 1.0, wall: timedelta | None = None):
        self._at_ms = 0
        self._shown_ms: float = offset_ms
        self._rate = rate
        self._start = START + (wall or timedelta())
        self._now = Now(-1, START)

    def shows(self, world_ms: int) -> int:
        """Return its reading at the simulated time *world_ms*."""
        if world_ms <= self._at_ms:
            return int(self._shown_ms)
        if self._rate == 1.0:
            return int(self._shown_ms) + world_ms - self._at_ms
        return int(self._shown_ms + (world_ms - self._at_ms) * self._rate)

    def now(self, world_ms: int) -> Now:
        """Return both clocks at *world_ms*."""
        shown = self.shows(world_ms)
        if self._now.ms != shown:
            self._now = Now(shown, self._start + timedelta(milliseconds=shown))
        return self._now

    def when(self, shown_ms: int) -> int:
        """Return the first simulated time at which it reads *shown_ms*."""
        if self._rate == 1.0:
            return shown_ms - int(self._shown_ms) + self._at_ms
        moment = self._at_ms + ceil((shown_ms - self._shown_ms) / self._rate)
        return moment if self.shows(moment) >= shown_ms else moment + 1

    def stand(self, world_ms: int, for_ms: int) -> None:
        """Freeze for *for_ms*, as in a machine that its hypervisor pauses."""
        self._shown_ms += max(0, world_ms - self._at_ms) * self._rate
        self._at_ms = max(self._at_ms, world_ms + for_ms)
        self._now = Now(-1, START)

    def resume(self, world_ms: int) -> None:
        """End a freeze early."""
        self._at_ms = min(self._at_ms, world_ms)
        self._now = Now(-1, START)

    def set_right(self, world_ms: int) -> None:
        """Set the wall clock to the simulated time."""
        self._start = START + timedelta(milliseconds=world_ms - self.shows(world_ms))
        self._now = Now(-1, START)

    def jump(self, seconds: int) -> None:
        """Set the wall clock forward or back. The monotonic clock is not affected."""
        self._start += timedelta(seconds=seconds)
        self._now = Now(-1, START)
