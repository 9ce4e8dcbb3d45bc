"""Waits until all nodes of a new cluster are members of it, and reports the missing ones."""

from typing import Final

from pcsx.daemon.joining.outcomes import ProgressLine
from pcsx.errors import TimedOut
from pcsx.ring.config import RingConfig
from pcsx.values import Now

REMIND_MS: Final = 10_000
"""Interval in ms at which the user is shown which nodes are missing."""


class RingWait:
    """Tracks which nodes of the new cluster *config* are not online yet."""

    def __init__(self, config: RingConfig, now: Now) -> None:
        self._nodes = config.nodes
        self._missing = config.nodes
        self.deadline_ms = now.ms + REMIND_MS // 2
        """When the next reminder is due."""

    def is_ready(self, members: tuple[str, ...], *, quorate: bool, at_rest: bool) -> bool:
        """Record the current *members*; return whether all are online, quorate and idle."""
        self._missing = tuple(node for node in self._nodes if node.name not in members)
        return not self._missing and quorate and at_rest

    def reminder(self, now: Now) -> list[ProgressLine]:
        """Return a line about the missing nodes, if one is due."""
        if now.ms < self.deadline_ms:
            return []
        self.deadline_ms = now.ms + REMIND_MS
        if not self._missing:
            return [
                ProgressLine(
                    "await", "all nodes are online; waiting for quorum and the first transition"
                )
            ]
        port = self._missing[0].addresses[0].port
        names = self._missing_names()
        text = f"still waiting for {names}: is UDP port {port} open in both directions?"
        return [ProgressLine("await", text)]

    def timed_out(self, limit_ms: int) -> TimedOut:
        """Return the error for a cluster that is not ready after *limit_ms*."""
        description = "setup (waiting for the nodes to come online)"
        hint = "Check the pcsx log."
        if self._missing == self._nodes:
            description = "the nodes did not form a cluster"
            hint = (
                "Check that the UDP port is open in both directions on all nodes. On busy "
                "machines, allow more time with --wait=5min."
            )
        elif self._missing:
            description = f"{self._missing_names()} did not come online"
            hint = (
                f"Check that the UDP port on {self._missing_names()} is open in both directions, "
                "and check the pcsx log there."
            )
        return TimedOut(description, limit_ms / 1000, hint)

    def _missing_names(self) -> str:
        return ", ".join(node.name for node in self._missing)
