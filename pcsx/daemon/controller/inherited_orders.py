"""Finishes what interrupted transitions have begun, in an earlier membership or under another DC.

Their operations keep running, and no run waits for them. Each plan leaves their resources alone,
and the post-notifications that they owe are sent first.
"""

from collections.abc import Callable
from dataclasses import replace

from pcsx.cib.nodes.remote import NodeKind
from pcsx.daemon.controller.operation_waits import RunningOperation
from pcsx.daemon.ports.controller import MulticastOrder
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import Orders
from pcsx.daemon.state.open_orders import OpenOrder
from pcsx.daemon.state.records import OrderId
from pcsx.pe.transition import ActionKind, GraphAction
from pcsx.ring.transport.frames import ReachReason
from pcsx.values import Now


class InheritedOrders:
    """The orders without a result, except those for which *is_in_run* is true."""

    def __init__(self, cluster_state: ClusterState, is_in_run: Callable[[OrderId], bool]) -> None:
        self._cluster_state = cluster_state
        self._is_in_run = is_in_run
        self.operations: dict[tuple[int, OrderId], RunningOperation] = {}
        """The operations that the last plan has left alone and that still run, by node and id."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the first operation counts as lost."""
        return min(map(self._lost_ms, self.operations.values()), default=None)

    def refresh(self, now: Now) -> list[MulticastOrder]:
        """Find the running operations for a new plan, and send the notifications that are due."""
        state = self._cluster_state
        known = self.operations
        self.operations = {}
        for open_order in state.open_orders.orders:
            order = open_order.order
            is_call = not order.interval_ms and order.task not in ("cancel", "delete")
            if is_call and not self._is_in_run(order.id) and _may_answer(open_order.node, state):
                self._add(open_order, now)

        effects: list[MulticastOrder] = []
        if state.view is None or not state.quorum.quorate:
            return effects

        for owed in state.owed_notifications.due(state.node_table, now):
            order = replace(owed.order, term=state.order_term)
            if owed.member in state.members and not self._is_in_run(owed.order.id):
                self._add(OpenOrder(owed.target, order, now.ms), now)
                # It stays due until its order has been delivered.
                if (owed.target, order.id) not in known:
                    message = Orders(order.term, state.view.id, owed.member, (order,))
                    effects.append(MulticastOrder(message))
        return effects

    def pop_overdue(self, now: Now) -> list[RunningOperation]:
        """Remove and return the operations whose result is overdue."""
        lost = [id for id, running in self.operations.items() if self._lost_ms(running) <= now.ms]
        return [self.operations.pop(id) for id in lost]

    def _add(self, open_order: OpenOrder, now: Now) -> None:
        order = open_order.order
        node = self._cluster_state.name_of(open_order.node)
        action = GraphAction(
            order.action,
            ActionKind.RSC,
            order.task,
            order.key,
            node,
            resource=order.resource,
            agent=order.agent,
            meta=order.meta,
            timeout_ms=order.timeout_ms,
        )
        operation = RunningOperation(action, open_order.began_ms)
        if self._lost_ms(operation) > now.ms:
            self.operations[open_order.node, order.id] = operation

    def _lost_ms(self, operation: RunningOperation) -> int:
        delay_ms = self._cluster_state.options.cluster_delay_ms
        return operation.began_ms + operation.action.timeout_ms + delay_ms


def _may_answer(id: int, cluster_state: ClusterState) -> bool:
    """Return whether the node *id* is present, or is a remote node that is being reconnected."""
    node = cluster_state.node_table.nodes.get(id)
    if node is None or node.present:
        return node is not None
    implied = cluster_state.implied.get(cluster_state.name_of(id))
    is_machine = implied is not None and implied.kind is NodeKind.REMOTE
    is_reconnecting = node.why is ReachReason.HEARD and not cluster_state.is_clean_down(id)
    return is_machine and is_reconnecting and cluster_state.quorum.quorate
