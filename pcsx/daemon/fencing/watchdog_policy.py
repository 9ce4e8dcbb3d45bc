"""This node's watchdog: when the heart may feed it, and what other nodes may conclude from it.

The watchdog is armed when this boot first has quorum. If the boot crashes while the node is cut
off, the watchdog resets the machine, whatever starts after the crash. It also resets the machine if
the brain hangs (the heart sees to that), if stops that other nodes rely on fail or are late, and,
where fencing relies on the watchdog, on loss of quorum. The node's attribute `#watchdog` tells the
others what they can rely on.
"""

from __future__ import annotations

from typing import Final

from pcsx.daemon.state.node_states import WATCHDOG
from pcsx.ring.transport.frames import Guard, Watch
from pcsx.values import Now

BITES: Final = ":quorum"


class WatchdogPolicy:
    """Decides when this node must stop feeding its own watchdog."""

    def __init__(self) -> None:
        self.timeout_ms = 0
        """The watchdog's timeout as the heart has set it, in ms; 0: it is not armed."""
        self.stops_by_ms: int | None = None
        """When all ordered stops must be done, in ms; None: no stops are under way."""
        self.lost = False
        """Whether a resource that must be stopped may still run. Only a machine reset ends it."""
        self._relied = False
        self._promised = False
        self._ordered: Watch | None = None

    def relies(self, wanted_ms: int, *, pair: bool) -> None:
        """Store whether fencing relies on the watchdog, by `stonith-watchdog-timeout`.

        The value 0 means no, and below 0 the node chooses. In a pair fencing never relies on it: if
        the link failed, both nodes would reset themselves.
        """
        long_enough = wanted_ms < 0 or wanted_ms > self.timeout_ms
        self._relied = bool(wanted_ms) and not pair and bool(self.timeout_ms) and long_enough

    def promise(self, value: str) -> None:
        """Store that *value* is being sent to the others. Some receive it before this node does."""
        self._promised = self._promised or value.endswith(BITES)

    def confirmed(self, value: str) -> None:
        """Store the *value* that all other nodes have received about this node's watchdog."""
        self._promised = value.endswith(BITES)

    @property
    def attribute(self) -> tuple[str, str]:
        """Return the node attribute for the others; its value is empty if no watchdog is armed."""
        bites = BITES if self._relied else ""
        return WATCHDOG, f"{self.timeout_ms}{bites}" if self.timeout_ms else ""

    def look(self, now: Now, *, quorate: bool) -> list[Guard]:
        """Return the order for the heart, if it has changed."""
        late = self.stops_by_ms is not None and now.ms >= self.stops_by_ms
        self.lost = self.lost or late
        if self.stops_by_ms is not None and self.lost:
            self.stops_by_ms = None
        # The others rely on the old value until all have received the new one.
        bites = self.lost or ((self._relied or self._promised) and not quorate)
        if bites and self.timeout_ms:
            return self._order(Watch.BITE)
        return self._order(Watch.PET) if quorate else []

    def dismiss(self) -> list[Guard]:
        """Disarm the watchdog, because no resource runs here that others could take over."""
        return [] if self.lost or self._ordered is None else self._order(Watch.DISARM)

    def _order(self, watch: Watch) -> list[Guard]:
        if watch is self._ordered:
            return []
        self._ordered = watch
        return [Guard(watch)]
