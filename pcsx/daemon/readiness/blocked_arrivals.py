"""Decides which virtual IPs should leave this node, because they cannot be reached here.

Only one that has just come here counts. If an address stops answering where it has worked, the
cause may be anywhere, and a move would interrupt the clients that still reach it.
"""

from collections.abc import Collection
from typing import Final

from pcsx.readiness.reachability import BRIEF_S, ReachVerdict

CONFIRM_MS: Final = BRIEF_S * 1000
"""When a server opens its port, its own node may connect a few seconds before the others do."""


class BlockedArrivals:
    """Follows the verdicts for the node *me*. The scheduler acts on `blocked`."""

    def __init__(self, me: int) -> None:
        self._me = me
        self.blocked: set[str] = set()
        """They stay listed after they have left, so that they do not fail back."""
        self._reached: set[str] = set()
        """The virtual IPs that have answered here, and have not been on another node since."""
        self._arrived: set[str] = set()
        """Those that have been started here, and have not answered yet."""
        self._blocked_since_ms: dict[str, int] = {}

    def record_start(self, id: str) -> None:
        """Note that the virtual IP *id* has been started on this node."""
        if id not in self._reached:
            self._arrived.add(id)

    def record_verdict(self, id: str, holder: int, verdict: ReachVerdict, now_ms: int) -> None:
        """Note the *verdict* on the virtual IP *id*, which is on the node *holder*, or on 0."""
        if holder == self._me and verdict.state == "reached":
            self._reached.add(id)
            self._arrived.discard(id)
        elif holder not in (self._me, 0):
            self._reached.discard(id)

        if holder == self._me and verdict.is_blocked and id in self._arrived:
            since_ms = self._blocked_since_ms.setdefault(id, now_ms)
            if now_ms >= since_ms + CONFIRM_MS:
                self.blocked.add(id)
        else:
            self._blocked_since_ms.pop(id, None)

        if self._me not in verdict.record.failed_nodes:
            self.blocked.discard(id)

    def forget(self, ids: Collection[str]) -> None:
        """Forget the virtual IPs *ids*, which are no longer probed."""
        for known in (self.blocked, self._reached, self._arrived):
            known.difference_update(ids)
