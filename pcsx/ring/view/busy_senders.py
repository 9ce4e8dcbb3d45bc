"""Members that send so often that the messages of groups can wait for their next one.

The coordinator answers each message of a member at once. If the messages of others go with that
answer, the member's processes wake once for all of them. A member that lets messages wait in vain
may itself be waiting for them, so it is sent everything at once for a while.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from pcsx.lean import dataclass

BUSY_MS: Final = 4
"""A member is busy if it sends again within this time. Messages wait no longer for it."""
AT_ONCE_MS: Final = (10, 1000)
"""Time in which nothing waits for a member after a vain wait: at first, and after many in a row."""


@dataclass(slots=True)
class _Sender:
    heard_ms: int = -BUSY_MS
    expected_ms: int = 0
    """By when the member will send again; 0 if it is not busy."""
    is_answered: bool = True
    """Whether the member was sent the order of its last message."""
    at_once_ms: int = AT_ONCE_MS[0]
    at_once_until_ms: int = 0


class BusySenders:
    """The members *nodes* of one view as senders, as its coordinator sees them."""

    def __init__(self, nodes: Set[int]) -> None:
        self._senders = {node: _Sender() for node in nodes}
        self.held: dict[int, int] = {}
        """The members for whose next message others wait, and until when."""
        self.deadline_ms: int | None = None
        """When the first wait ends."""

    def heard(self, node: int, now_ms: int) -> None:
        """Note that *node* has sent messages."""
        sender = self._senders[node]
        is_busy = now_ms - sender.heard_ms < BUSY_MS and now_ms >= sender.at_once_until_ms
        sender.heard_ms, sender.is_answered = now_ms, False
        sender.expected_ms = now_ms + BUSY_MS if is_busy else 0
        if node in self.held:
            sender.at_once_ms = AT_ONCE_MS[0]

    def hold(self, readers: Set[int], now_ms: int) -> set[int]:
        """Return those of *readers* that are sent messages now; the others are `held`."""
        rest = set()
        for node in readers:
            sender = self._senders[node]
            if not sender.is_answered or now_ms >= sender.expected_ms:
                rest.add(node)
            elif node not in self.held:
                self.held[node] = sender.expected_ms
                self.deadline_ms = min(self.held.values())
        return rest

    def served(self, node: int) -> None:
        """Note that *node* was sent all messages."""
        self._senders[node].is_answered = True
        if self.held.pop(node, None) is not None:
            self.deadline_ms = min(self.held.values()) if self.held else None

    def overdue(self, now_ms: int) -> set[int]:
        """Return the members for which messages have waited in vain. They must be sent now."""
        late = {node for node, until_ms in self.held.items() if until_ms <= now_ms}
        for node in late:
            sender = self._senders[node]
            sender.expected_ms, sender.at_once_until_ms = 0, now_ms + sender.at_once_ms
            sender.at_once_ms = min(4 * sender.at_once_ms, AT_ONCE_MS[1])
        return late
