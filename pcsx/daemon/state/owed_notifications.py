"""Post-notifications of clones that must be sent even if their transition is interrupted.

The DC announces them to all members when it orders their operations. If the membership changes or
the DC is lost, the transition ends early, and the next one would not contain them. The next DC
therefore sends those whose operations have succeeded.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.daemon.state.messages import NotifiedOperation, OwedNotification
from pcsx.daemon.state.node_states import PENDING, NodeTable, failed
from pcsx.daemon.state.open_orders import OpenOrders
from pcsx.daemon.state.records import ActionOrder, OpRecord
from pcsx.values import Now

OWED_S: Final = 600
"""How long after its operations a notification is still sent, in seconds.

The limit exists because a node that was absent does not know whether it was sent meanwhile.
"""


class OwedNotifications:
    """The announced post-notifications that no DC has sent yet."""

    def __init__(self) -> None:
        self._owed: dict[tuple[int, int], OwedNotification] = {}
        """The notifications by transition and action."""
        self._transition = (0, 0)

    def add(self, owed: OwedNotification, open_orders: OpenOrders, node_table: NodeTable) -> None:
        """Store *owed*. On a new transition, drop those whose operations will never succeed."""
        order = owed.order
        if (order.term, order.transition) != self._transition:
            self._transition = (order.term, order.transition)
            under_way = {
                (entry.order.transition, entry.order.action) for entry in open_orders.orders
            }
            self._owed = {
                key: entry
                for key, entry in self._owed.items()
                if all(
                    (entry.order.transition, operation.action) in under_way
                    or _successful_record(entry, operation, node_table)
                    for operation in entry.after
                )
            }
        self._owed[order.transition, order.action] = owed

    def drop_sent(self, orders: Iterable[ActionOrder]) -> None:
        """Drop the notifications among *orders*, which a DC has sent."""
        for order in orders:
            self._owed.pop((order.transition, order.action), None)

    def due(self, node_table: NodeTable, now: Now) -> Iterator[OwedNotification]:
        """Yield the notifications whose operations have succeeded and whose target is running."""
        for owed in self._owed.values():
            target = node_table.nodes.get(owed.target)
            if target is None or not target.present:
                continue
            records = [_successful_record(owed, operation, node_table) for operation in owed.after]
            if all(records) and target.history.may_run(owed.order.resource):
                ended_s = max(record.changed_s for record in records if record is not None)
                if now.wall.timestamp() < ended_s + OWED_S:
                    yield owed


def _successful_record(
    owed: OwedNotification, operation: NotifiedOperation, node_table: NodeTable
) -> OpRecord | None:
    """Return the record of *operation* if that has succeeded, and no other has followed it."""
    node = node_table.nodes.get(operation.node)
    order_id = (owed.order.term, owed.order.transition, operation.action)
    record = node.history.record_of(operation.resource, *order_id) if node is not None else None
    return None if record is None or record.status == PENDING or failed(record) else record
