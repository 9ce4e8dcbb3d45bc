"""Recovers a two-node cluster whose nodes fenced each other: the first to boot powers the other on.

A reboot is two requests, *off* and *on*. If a node loses its own power between them, the other node
stays off. Neither node may continue alone after a restart, so no service would run until an
administrator intervenes. In the code, a *boot* is one numbered run of a node's daemon.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from pcsx.daemon.fencing.fencer import POWER_ON_CASE_MAX, FenceDone, FenceTarget
from pcsx.ring.port import Note, SoloIntent
from pcsx.values import Now

CASE: Final = POWER_ON_CASE_MAX
"""The case number that the fencer gets for this request."""
RETRY_MS: Final = 30_000


class SwitchOn:
    """Powers on the partner if an earlier boot of this node was fencing it.

    *intents* are the fencing attempts that earlier boots recorded on disk before they began them.
    """

    def __init__(self, intents: Iterable[SoloIntent]) -> None:
        self._boots = {intent.target: intent.boot for intent in intents}
        """For each node that may have been left off, the boot that was being fenced."""
        self._running_target = ""
        """The node that is being switched on."""
        self._retry_ms = 0
        self.deadline_ms: int | None = None
        """When `power_on_if_due` must be called again, even if no event arrives."""

    @property
    def is_needed(self) -> bool:
        """Return whether an earlier boot may have left a node off."""
        return bool(self._boots)

    def target(self, boots: Mapping[int, int]) -> int:
        """Return the node that may have been off since its newest boot in *boots*, or 0.

        A node that was removed, or admitted with a later boot, is dropped.
        """
        self.deadline_ms = None
        self._boots = {
            node: fenced_boot
            for node, fenced_boot in self._boots.items()
            if node in boots and boots[node] <= fenced_boot
        }
        return next(iter(self._boots), 0)

    def power_on_if_due(
        self, name: str, *, lost_at_ms: int | None, timeout_ms: int, now: Now
    ) -> list[FenceTarget | Note]:
        """Power the node on once it is certainly lost. *lost_at_ms* is None if it left cleanly."""
        if lost_at_ms is None or self._running_target:
            return []
        due_ms = max(lost_at_ms, self._retry_ms)
        if now.ms < due_ms:
            self.deadline_ms = due_ms
            return []
        self._running_target = name
        note = f"powering on {name}, which may have been left off when this node lost power"
        return [Note("solo", note), FenceTarget(CASE, name, "on", timeout_ms)]

    def on_result(self, result: FenceDone, now: Now) -> list[Note]:
        """Handle the result. Retry only a failure: later, the node may be off for repair."""
        name = self._running_target
        self._running_target = ""
        if result.ok:
            self._boots.clear()
        else:
            self._retry_ms = self.deadline_ms = now.ms + RETRY_MS
        result_text = "was powered on" if result.ok else f"could not be powered on: {result.reason}"
        return [Note("solo", f"{name} {result_text}")]
