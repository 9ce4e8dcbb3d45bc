"""Detects two instances of the same peer, as when a clone of its machine is started.

A *boot* is one incarnation of the peer's daemon. While a boot is still sending packets, it keeps
its session, whatever boot counter a rival presents. After a genuine restart the earlier boot is
silent, so the new one waits for at most the *suspect* timeout (docs/internals/ring.md 3.4).
"""

from typing import Final

from pcsx.ring.transport.frames import Boot
from pcsx.ring.transport.packets import Dropped, Refusal

REQUIRED_SIGHTINGS: Final = 4
"""How often the current boot must be heard during a rival's handshakes to prove that both run.

Once is not enough, because delayed packets from an exited boot can arrive after the first handshake
of its successor.
"""
SIGHTING_INTERVAL_MS: Final = 500
"""Minimum interval between two such sightings."""


class Rivals:
    """Prevents another boot of a peer from taking over the session of a live boot."""

    def __init__(self) -> None:
        self._heard_ms: int | None = None
        """When the current boot was last heard, or None if it is silent."""
        self._rival: Boot | None = None
        self._sightings: list[int] = []

    def update(self, heard_ms: int, *, is_silent: bool) -> None:
        """Record when the current boot was last heard. Call this before each handshake."""
        self._heard_ms = None if is_silent else heard_ms

    def refusal(self, boot: Boot, current: Boot | None) -> Refusal | None:
        """Return why *boot* cannot replace *current*, or None. Raise `Dropped` while undecided."""
        if current is None or boot == current or self._heard_ms is None:
            return None
        if boot != self._rival:
            self._rival = boot
            self._sightings = []
        if len(self._sightings) >= REQUIRED_SIGHTINGS:
            return Refusal("COPY", "another machine is sending heartbeats as this node")
        if not self._sightings or self._heard_ms >= self._sightings[-1] + SIGHTING_INTERVAL_MS:
            self._sightings.append(self._heard_ms)
        raise Dropped("copy")
