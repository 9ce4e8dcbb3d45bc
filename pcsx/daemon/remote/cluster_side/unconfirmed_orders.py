"""Tracks the operations (*orders*) and messages that would be lost if a remote node's stream broke.

An order is never sent twice. If its stream broke and the remote node is not carrying it out, it is
declined, and the DC plans again from the node's full status. Other messages are repeated until the
reply to a later ping confirms them.
"""

from collections.abc import Collection, Iterable

from pcsx.daemon.remote.wire_format import Claim
from pcsx.daemon.state.messages import (
    Acknowledged,
    Declined,
    HistoryDeleted,
    OperationFinished,
    ViewMessage,
)
from pcsx.daemon.state.node_states import PENDING
from pcsx.daemon.state.records import ActionOrder


class UnconfirmedOrders:
    """The orders without a result, and the messages that no ping reply has confirmed yet."""

    def __init__(self) -> None:
        self.unsent: list[ActionOrder] = []
        """Orders that wait for a stream."""
        self._sent: set[Claim] = set()
        self._messages: list[tuple[int, ViewMessage]] = []
        """Each message with the number of pings that were sent before it."""
        self._pings = self._pongs = 0

    def ordered(self, orders: Iterable[ActionOrder]) -> None:
        """Record that *orders* were sent."""
        self._sent.update(order.id for order in orders)

    def reported(self, report: ViewMessage) -> None:
        """Drop the order whose result is *report*."""
        if isinstance(report, Declined | Acknowledged | HistoryDeleted):
            self._sent.discard((report.term, report.transition, report.action))
        elif isinstance(report, OperationFinished) and (record := report.record).status != PENDING:
            self._sent.discard((record.term, record.transition, record.action))

    def lost_orders(self, running: Collection[Claim]) -> list[Declined]:
        """Return a `Declined` for each sent order that is not *running* on the remote node."""
        lost = sorted(self._sent.difference(running))
        self._sent.difference_update(lost)
        return [Declined(*order_id, "the connection was interrupted") for order_id in lost]

    def forget_orders(self) -> None:
        """Drop all orders, because the DC does not wait for them any more."""
        self.unsent.clear()
        self._sent.clear()

    def add(self, message: ViewMessage) -> None:
        """Store a message until the next ping is answered."""
        self._messages.append((self._pings, message))

    def pinged(self) -> None:
        """Count a ping."""
        self._pings += 1

    def ping_answered(self) -> None:
        """Drop the messages that were sent before the answered ping."""
        self._pongs += 1
        if self._messages:
            self._messages = [
                (pings, message) for pings, message in self._messages if pings >= self._pongs
            ]

    def new_stream(self) -> list[ViewMessage]:
        """Return the messages that the next stream must repeat. They stay unconfirmed."""
        self._pings = self._pongs = 0
        self._messages = [(0, message) for _, message in self._messages]
        return [message for _, message in self._messages]
