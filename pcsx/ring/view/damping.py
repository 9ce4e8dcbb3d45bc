"""Flap damping: keep a node that is repeatedly lost out of the view, for longer each time.

Every view change delays all members. A node that was lost more than `FLAPS` times within
`WINDOW_MS` is held out for a while after it becomes reachable again, and the time doubles with each
further loss. A clean shutdown does not count. The caller decides whether the node is needed for
quorum.
"""

from collections.abc import Collection
from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.transport.frames import Boot

FLAPS: Final = 3
"""Number of losses within the window that are tolerated."""
WINDOW_MS: Final = 600_000
HOLD_MS: Final = 5_000
HOLD_MS_MAX: Final = 300_000


@dataclass(slots=True)
class _FlapRecord:
    lost_ms: list[int] = field(default_factory=list)
    """Times of the losses within the window, oldest first."""
    until_ms: int | None = None
    """Until when the node is held out; None while it is unreachable."""
    boot: Boot | None = None
    """The boot that was lost last."""


class Damping:
    """The losses of other nodes that this node has seen since its daemon started."""

    def __init__(self) -> None:
        self._records: dict[int, _FlapRecord] = {}
        self.hold_max_ms = HOLD_MS_MAX
        """Longest time for which a node is held out."""
        self.holds_restarted = True
        """Whether a node is held out also if its daemon has restarted since the last loss."""

    def lost(self, node: int, now_ms: int, boot: Boot | None = None) -> None:
        """Record that *boot* of *node* was lost from this node's view."""
        record = self._records.setdefault(node, _FlapRecord())
        record.lost_ms = [loss_ms for loss_ms in record.lost_ms if now_ms - loss_ms < WINDOW_MS] + [
            now_ms
        ]
        record.until_ms = None
        record.boot = boot

    def is_exempt(self, node: int, boot: Boot) -> bool:
        """Return whether *node* is never held out in its present *boot*."""
        record = self._records.get(node)
        return not self.holds_restarted and record is not None and record.boot != boot

    def gone(self, node: int) -> None:
        """Record that *node* is unreachable. Its hold time restarts when it comes back."""
        if node in self._records:
            self._records[node].until_ms = None

    def held(self, heard: Collection[int], now_ms: int) -> dict[int, int]:
        """Return which of the *heard* nodes are held out now, and until when."""
        held: dict[int, int] = {}
        for node in sorted(heard):
            record = self._records.get(node)
            if record is None or len(record.lost_ms) <= FLAPS:
                continue
            if record.until_ms is None:
                record.until_ms = now_ms + self._hold_ms(record, now_ms)
            if now_ms < record.until_ms:
                held[node] = record.until_ms
        return held

    def losses(self, node: int) -> int:
        """Return how often *node* was lost within the window before its last loss."""
        record = self._records.get(node)
        return len(record.lost_ms) if record is not None else 0

    def _hold_ms(self, record: _FlapRecord, now_ms: int) -> int:
        recent = sum(now_ms - loss_ms < WINDOW_MS for loss_ms in record.lost_ms)
        if recent <= FLAPS:
            return 0
        return min(self.hold_max_ms, HOLD_MS << (recent - FLAPS - 1))
