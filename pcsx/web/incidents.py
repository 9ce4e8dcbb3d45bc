"""One failure as a story with times: what each node did, and when each service ran again."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import field
from typing import Any, Final

from pcsx.lean import dataclass

LEAD_MS: Final = 1000
"""Time before the failure that is shown, in ms."""
_STEPS: Final = {
    "silent": "{} falls silent",
    "lost": "{} is declared lost",
    "fencing": "{} is being fenced",
    "off": "{} is fenced",
    "joining": "{} is coming back",
    "online": "{} is back",
}
Tracks = Mapping[str, Sequence[tuple[int, str]]]
"""The phases of each node, each with the time when it began, in ms."""


@dataclass(slots=True)
class Interruption:
    """One service that a failure stopped: on which node, and where and when it ran again."""

    service: str
    node: str
    began_ms: int
    to: str = ""
    started_ms: int = 0
    back_ms: int = 0

    def to_json(self) -> dict[str, Any]:
        """Return the interruption for the page."""
        return {
            "service": self.service,
            "from": self.node,
            "to": self.to,
            "began": self.began_ms,
            "started": self.started_ms,
            "back": self.back_ms,
        }


@dataclass(slots=True)
class Incident:
    """One failure: of a *node* or, if that is empty, of one service."""

    began_ms: int
    node: str = ""
    services: list[Interruption] = field(default_factory=list)
    ended_ms: int = 0
    steps: list[tuple[int, str]] = field(default_factory=list)
    """The events of this failure, in their order."""
    is_exact: bool = True
    """Whether the times are exact, rather than whole seconds from records."""

    def enter(self, at_ms: int, phase: str) -> None:
        """Add the event that the node entered *phase*."""
        if phase in _STEPS:
            self.note(at_ms, _STEPS[phase].format(self.node))

    def note(self, at_ms: int, text: str) -> None:
        """Add an event, unless it repeats the last one."""
        if not self.steps or self.steps[-1][1] != text:
            self.steps.append((at_ms, text))

    @property
    def is_recovered(self) -> bool:
        """Return whether all interrupted services run again."""
        return all(each.back_ms for each in self.services)

    @property
    def title(self) -> str:
        """Return a title that names the failed node or service."""
        return f"{self.node or self.services[0].service} failed"

    @property
    def text(self) -> str:
        """Return a sentence about the interrupted services."""
        if not self.services:
            return "No service ran there."
        waiting = [each.service for each in self.services if not each.back_ms]
        if waiting:
            return f"{', '.join(waiting)} {'is' if len(waiting) == 1 else 'are'} down."
        slowest = max(self.services, key=lambda each: each.back_ms - each.began_ms)
        seconds = (slowest.back_ms - slowest.began_ms) / 1000
        took = f"{seconds:.1f} s" if self.is_exact else f"about {max(seconds, 1):.0f} s"
        if len(self.services) == 1:
            return f"{slowest.service} ran again on {slowest.to} after {took}."
        return f"{len(self.services)} services ran again within {took}."

    def to_json(self, tracks: Tracks) -> dict[str, Any]:
        """Return the failure for the page, with a lane for each node of *tracks*."""
        since_ms = self.began_ms - LEAD_MS
        lanes = []
        for name, samples in tracks.items():
            track = list(samples)
            first = max((n for n, (at_ms, _) in enumerate(track) if at_ms <= since_ms), default=0)
            until_ms = self.ended_ms or track[-1][0]
            phases = [[max(at, since_ms), phase] for at, phase in track[first:] if at <= until_ms]
            lanes.append({"node": name, "phases": phases})
        return {
            "began": self.began_ms,
            "ended": self.ended_ms,
            "node": self.node,
            "recovered": self.is_recovered,
            "exact": self.is_exact,
            "title": self.title,
            "text": self.text,
            "services": [each.to_json() for each in self.services],
            "lanes": lanes,
            "steps": [[at_ms - self.began_ms, text] for at_ms, text in self.steps],
        }
