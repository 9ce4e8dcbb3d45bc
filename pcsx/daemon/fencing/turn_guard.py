"""Keeps the agents of one fencing attempt within their node's turn of a two-node fence race.

A fence agent does not say when it sends its power-off request: one that waits for an unreachable
device sends it whenever the device returns. So the device is first queried for its status, which is
harmless at any time, and an agent that is still running at the end of the turn is killed.
`fence_race.py` computes the turns.
"""

from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.fencing.fence_race import FenceTurn

WATCH_MS: Final = 5_000
"""How long before the end of the turn the device is polled in parallel with a running agent."""

TOO_LATE: Final = "too little of this node's turn in the fence race is left to send the request"
NO_ANSWER: Final = "the device did not respond in time during this node's turn in the fence race"
OVERRAN: Final = (
    "the fence agent was killed when this node's turn in the fence race ended; the agent might "
    "already have sent its request"
)
DROPPED: Final = (
    "the fence agent was killed because the node came back; the agent might already have sent its "
    "request"
)


@dataclass(slots=True)
class TurnGuard:
    """What one attempt knows about its devices, and why its present agent was killed."""

    turn: FenceTurn
    answered: dict[str, bool] = field(default_factory=dict)
    """Whether each device responded to its status call."""
    check_until_ms: int | None = None
    """The time limit of the status call, while one is running."""
    kill_reason: str = ""
    is_watching: bool = False
    """Whether the device is polled, because an agent is close to the end of the turn."""
    is_withdrawn: bool = False
    """Whether the case was cancelled after an agent had been called. Set by `Fencer`."""

    def refusal(self, order_ms: int, *, is_first_of_level: bool) -> str:
        """Return why an agent that would act at *order_ms* must not start; empty if it may."""
        # A late request could take effect after the other node has sent its own. The time for a
        # level includes all of its devices, so the later ones only have to start within the turn.
        limit_ms = self.turn.order_by_ms if is_first_of_level else self.turn.end_ms - 1
        return TOO_LATE if order_ms > limit_ms else ""

    def next_check_ms(self, now_ms: int) -> int:
        """Return when a running agent must be checked again."""
        if self.check_until_ms is not None:
            return self.check_until_ms
        self.is_watching = now_ms >= self.turn.end_ms - WATCH_MS
        return self.turn.end_ms - (0 if self.is_watching else WATCH_MS)
