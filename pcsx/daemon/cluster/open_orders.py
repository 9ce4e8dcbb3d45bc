"""The DC's orders to any node that have no result yet, as each member hears them.

A leaving node reads here whether the DC is still at work.
"""

from __future__ import annotations

from collections.abc import Iterable

from pcsx.daemon.executor.records import ActionOrder
from pcsx.values import Now


class OpenOrders:
    """Orders without a result, each until its timeout."""

    def __init__(self) -> None:
        self._until_ms: dict[tuple[int, int, int], int] = {}
        """The end of each order's timeout, by term, transition and action."""
        self._transition = (0, 0)
        self._answered_ms = 0

    @property
    def idle_from_ms(self) -> int:
        """Return the time of the last result, or the latest timeout of an order without one."""
        return max([self._answered_ms, *self._until_ms.values()])

    def add(self, orders: Iterable[ActionOrder], now: Now) -> None:
        """Store *orders*. The first of a transition drops the orders whose timeouts are over."""
        for order in orders:
            if (order.term, order.transition) != self._transition:
                self._transition = (order.term, order.transition)
                self._until_ms = {key: ms for key, ms in self._until_ms.items() if ms > now.ms}
            self._until_ms[*self._transition, order.action] = now.ms + order.timeout_ms

    def answered(self, term: int, transition: int, action: int, now: Now) -> None:
        """Drop an order, because its result has come."""
        if self._until_ms.pop((term, transition, action), None) is not None:
            self._answered_ms = now.ms
