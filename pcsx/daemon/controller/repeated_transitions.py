"""Slows down transitions that repeat without effect.

If the scheduler keeps asking for the same actions, for whatever reason, the DC delays the next
scheduler run so that it can do its other work, and reports what repeats. A service that fails and
is restarted every few seconds stays below the threshold.
"""

from collections import deque
from typing import Final

from pcsx.pe.transition import Transition
from pcsx.values import Now

WITHIN_MS: Final = 10_000
REPEAT_THRESHOLD: Final = 10
"""After this many equal transitions within `WITHIN_MS`, the next one is delayed."""
FIRST_DELAY_MS: Final = 1000
MAX_DELAY_MS: Final = 5000
"""Longest delay in ms. It is short, as the repeated actions may be reactions to new failures."""
_PSEUDO: Final = "pseudo_event"


class RepeatedTransitions:
    """Counts equal transitions and delays the next one."""

    def __init__(self) -> None:
        self._recent: deque[tuple[int, frozenset[str]]] = deque()
        self._count = 0
        self._pause_ms = 0
        self._description = ""
        self.until_ms = 0
        """The scheduler does not run before this time (ms); 0 if there is no delay."""

    def clear(self) -> None:
        """Reset the count, because nodes, the leader or the configuration changed."""
        self._recent.clear()
        self._count = self._pause_ms = self.until_ms = 0

    def record_transition(self, transition: Transition, now: Now) -> None:
        """Count *transition*, which begins at *now*, and set the delay."""
        actions = frozenset(
            f"{action.key or action.task} on {action.node}"
            for action in transition.actions
            if action.kind != _PSEUDO
        )
        if not actions:
            return
        keep_ms = WITHIN_MS + REPEAT_THRESHOLD * self._pause_ms
        while self._recent and self._recent[0][0] <= now.ms - keep_ms:
            self._recent.popleft()
        self._recent.append((now.ms, actions))
        self._count = sum(1 for _, earlier in self._recent if earlier == actions)
        if self._count < REPEAT_THRESHOLD:
            self._pause_ms = self.until_ms = 0
            return
        self._pause_ms = min(2 * self._pause_ms or FIRST_DELAY_MS, MAX_DELAY_MS)
        self.until_ms = now.ms + self._pause_ms
        first = min(actions)
        self._description = first if len(actions) == 1 else f"{first} and {len(actions) - 1} more"

    @property
    def text(self) -> str:
        """Return which actions repeat, as text for users; empty if none do."""
        if not self.until_ms:
            return ""
        return f"the same actions are repeating without effect: {self._description}"
