"""Decides whether an operation has failed only because its storage had suspended its writes.

`readiness/suspended_storage.py` says which resources are waiting.
"""

from collections.abc import Collection
from typing import Final

from pcsx.agents.outcome import GENERIC, OK
from pcsx.agents.types import Outcome
from pcsx.daemon.state.records import ActionOrder

BLOCKED_MIN_MS: Final = 1000
"""A stop that fails sooner has not waited for a disk, and repeating it would be a busy loop."""


class StorageWaits:
    """The primitives that wait for suspended storage, or have done so."""

    def __init__(self) -> None:
        self._storage = _Waits()
        self._users = _Waits()

    def update(self, storage: Collection[str], users: Collection[str], now_ms: int) -> None:
        """Record that only *storage* is suspended now, and that its *users* wait."""
        self._storage.update(storage, now_ms)
        self._users.update(users, now_ms)

    def excuses_monitor(self, order: ActionOrder, outcome: Outcome, began_ms: int) -> bool:
        """Return whether the *outcome* of a recurring monitor is no evidence of a failure.

        The storage's own monitor is never excused, and neither is a wrong role or a lost process.
        """
        return outcome.rc == GENERIC and self._users.has_waited(order, began_ms)

    def excuses_stop(
        self, order: ActionOrder, outcome: Outcome, began_ms: int, now_ms: int
    ) -> bool:
        """Return whether *order* is a failed stop or demotion that deserves another attempt."""
        if order.task not in ("stop", "demote") or outcome.rc == OK:
            return False
        if now_ms - began_ms < BLOCKED_MIN_MS:
            return False
        return self._users.has_waited(order, began_ms) or self._storage.has_waited(order, began_ms)


class _Waits:
    def __init__(self) -> None:
        self._waiting: frozenset[str] = frozenset()
        self._ended_ms: dict[str, int] = {}

    def update(self, waiting: Collection[str], now_ms: int) -> None:
        for id in self._waiting.difference(waiting):
            self._ended_ms[id] = now_ms
        self._waiting = frozenset(waiting)

    def has_waited(self, order: ActionOrder, since_ms: int) -> bool:
        id = order.resource.partition(":")[0]
        return id in self._waiting or self._ended_ms.get(id, since_ms) > since_ms
