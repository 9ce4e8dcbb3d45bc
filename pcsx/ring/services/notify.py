"""A resumable event feed: watchers get each event once, in order, and without gaps.

A `Feed` gives each event a revision. A watcher that reconnects sends the last revision that it saw
and gets the later events. If these are no longer stored, or the revision is from an earlier run of
the daemon, the watcher must first read the current state again (*resync*).
"""

from collections import deque
from typing import Final

from pcsx.common.lean import dataclass

KEPT: Final = 1024
"""Number of events kept for watchers that reconnect."""


@dataclass(frozen=True, slots=True)
class Missed[Event]:
    """The events that a reconnecting watcher has missed; with *resync*, they are not available."""

    events: tuple[tuple[str, Event], ...]
    resync: bool


class Feed[Event]:
    """A numbered stream of events. *boot* identifies this run of the daemon."""

    def __init__(self, boot: str, *, kept: int = KEPT) -> None:
        self._boot = boot
        self._number = 0
        self._events: deque[tuple[int, Event]] = deque(maxlen=kept)

    @property
    def revision(self) -> str:
        """Return the revision of the last event."""
        return f"{self._boot}:{self._number}"

    def add(self, event: Event) -> str:
        """Add *event*; return its revision."""
        self._number += 1
        self._events.append((self._number, event))
        return self.revision

    def since(self, revision: str) -> Missed[Event]:
        """Return the events after *revision*, each once and in order."""
        boot, _, text = revision.rpartition(":")
        number = int(text) if text.isascii() and text.isdigit() and len(text) < 18 else -1
        first = self._events[0][0] if self._events else self._number + 1
        if boot != self._boot or not first - 1 <= number <= self._number:
            return Missed((), True)
        events = tuple(
            (f"{self._boot}:{serial}", event) for serial, event in self._events if serial > number
        )
        return Missed(events, False)
