"""Tracks, on every member, the DC's orders that have no result yet.

A new DC, or any DC after a membership change, learns here which operations are still running. A
leaving node learns whether the DC is still busy.
"""

from collections.abc import Iterable, ValuesView
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.state.messages import NodeStatus
from pcsx.daemon.state.node_states import NodeHistory
from pcsx.daemon.state.records import ActionOrder, OrderId
from pcsx.daemon.state.under_way import UNDER_WAY, decoded
from pcsx.values import Now

KEPT_MS: Final = 600_000
"""How long after its timeout an order without a result is kept, in ms."""


@dataclass(frozen=True, slots=True)
class OpenOrder:
    """An order that was sent to *node* at *began_ms*."""

    node: int
    order: ActionOrder
    began_ms: int

    @property
    def until_ms(self) -> int:
        """Return when the order times out."""
        return self.began_ms + self.order.timeout_ms


class OpenOrders:
    """Orders without a result."""

    def __init__(self) -> None:
        self._open: dict[tuple[int, OrderId], OpenOrder] = {}
        """The orders by node and id."""
        self._transition = (0, 0)
        """The term and transition of the last order."""
        self._answered_ms = 0

    @property
    def orders(self) -> ValuesView[OpenOrder]:
        """Return all orders, including those of lost nodes and those that are overdue."""
        return self._open.values()

    @property
    def idle_from_ms(self) -> int:
        """Return the time of the last result, or the latest timeout of an order without one."""
        return max([self._answered_ms, *(pending.until_ms for pending in self._open.values())])

    def add(self, node: int, orders: Iterable[ActionOrder], now: Now) -> None:
        """Store *orders* to *node*. A new transition drops the orders that are long overdue."""
        for order in orders:
            if (order.term, order.transition) != self._transition:
                self._transition = (order.term, order.transition)
                self._open = {
                    key: pending
                    for key, pending in self._open.items()
                    if pending.until_ms + KEPT_MS > now.ms
                }
            self._open[node, order.id] = OpenOrder(node, order, now.ms)

    def has(self, node: int, id: OrderId) -> bool:
        """Return whether the order *id* to *node* has no result yet."""
        return (node, id) in self._open

    def addressee(self, id: OrderId, sender: int, remotes: Iterable[int]) -> int:
        """Return the node whose order *sender* has answered.

        A member declines the orders for those of the *remotes* that it cannot reach.
        """
        return next((node for node in (sender, *remotes) if (node, id) in self._open), sender)

    def answered(self, node: int, id: OrderId, now: Now) -> None:
        """Drop an order to *node*, because its result has arrived."""
        if self._open.pop((node, id), None) is not None:
            self._answered_ms = now.ms

    def sync_with_status(
        self, node: int, status: NodeStatus, history: NodeHistory, now: Now
    ) -> None:
        """Replace the orders of *node* by the running operations that its *status* lists.

        If the list is missing or invalid, those that are pending in *history* stay.
        """
        running = decoded(dict(status.attributes).get(UNDER_WAY, ""))
        self._open = {
            key: pending
            for key, pending in self._open.items()
            if pending.node != node or (running is None and history.is_pending(pending.order))
        }
        for order, age_ms in running or ():
            self._open.setdefault((node, order.id), OpenOrder(node, order, now.ms - age_ms))
