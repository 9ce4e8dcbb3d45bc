"""Handles the DC's orders as they arrive: resource actions, fencing, cleanups and attributes.

Every member receives and records all orders, so that a new DC knows what is in progress. It
executes only those for itself and for the remote nodes that it is connected to. An order is valid
only in the membership *view* in which it was sent.
"""

from collections.abc import Mapping

from pcsx.cib.changes.running_state import TransientKind, kind_of
from pcsx.cib.resources.left_alone import nodes_left_alone
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.executor.port import ExecuteOrder
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import MemberPart, MessageHandler, NewsHandler
from pcsx.daemon.remote.cluster_side.member_remotes import MemberRemotes
from pcsx.daemon.state import messages
from pcsx.daemon.state.node_states import PENDING
from pcsx.daemon.state.records import STARTS, ActionOrder
from pcsx.pe.probing.reprobe_scopes import UNVERIFIED
from pcsx.ring import port
from pcsx.values import Now, parse_bool


def must_reach_all_first(message: object, *, has_fencing: bool) -> bool:
    """Return whether *message* has orders that must not run before all members have received it.

    Otherwise the survivors of a split might not know where a resource was started. Fencing ends
    what a lost node has started itself, but not what it has migrated to another node.
    """
    if not isinstance(message, messages.Orders):
        return False
    return not has_fencing or any(order.task == "migrate_to" for order in message.orders)


class ReceivedOrders(MemberPart):
    """Stores the orders to all nodes, and carries out those to this node and its remote nodes."""

    def __init__(
        self,
        state_writer: StateWriter,
        local: LocalNode,
        remotes: MemberRemotes,
        member_port: MemberPort,
    ) -> None:
        self._state_writer = state_writer
        self._cluster_state = state_writer.cluster_state
        self._local = local
        self._remotes = remotes
        self._member_port = member_port
        self.is_view_ending = False
        """Whether the current view is ending, and the next one has not begun."""
        self.together: tuple[int, ...] = ()
        """The members that were with this node until the last view ended."""
        self._migration_sources: dict[str, int] = {}
        """The source of each resource that was ordered to migrate here, until that has ended."""

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of each kind of order, and of the results that end a migration."""
        return {
            messages.Orders: self._on_orders,
            messages.OwedNotification: self._on_owed_notification,
            messages.FenceOrder: self._on_fence_order,
            messages.CleanupRequested: self._on_cleanup,
            messages.AttributesChanged: self._on_attributes,
            messages.OperationFinished: self._on_result,
        }

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler of a new view."""
        return {port.Regular: self._probe_incoming_migrations}

    def _probe_incoming_migrations(self, _regular: port.Regular, now: Now) -> list[Effect]:
        """Probe the resources that were ordered to migrate here from a node that was out of touch.

        The source's history may no longer show the migration: it has stopped the resource since, or
        its daemon has restarted. The DC orders this probe too (`probe_migration_targets`), but a
        new DC may know nothing of the migration, and would start a second copy.
        """
        state = self._cluster_state
        effects = list[Effect]()
        for resource, source in self._migration_sources.items():
            if source not in self.together and not self._local.history.may_run(resource):
                cleanup = messages.CleanupRequested(state.me, resource, refresh=True)
                effects += self._on_cleanup(state.me, cleanup, now)
        return effects

    def _on_result(
        self, sender: int, finished: messages.OperationFinished, _now: Now
    ) -> list[Effect]:
        """Forget a migration to this node at the first result that shows its outcome.

        That is any result once the source no longer has the resource. Before that, it is a start or
        a stop while the source is a member, because the DC orders neither during a migration.
        """
        state = self._cluster_state
        record = finished.record
        source = self._migration_sources.get(record.resource)
        if sender != state.me or source is None or record.status == PENDING:
            return []
        known = state.node_table.nodes.get(source)
        has_ended = known is None or not known.history.may_run(record.resource)
        if has_ended or (source in state.members and record.task in (*STARTS, "stop")):
            del self._migration_sources[record.resource]
        return []

    def _on_orders(self, sender: int, message: messages.Orders, now: Now) -> list[Effect]:
        """Record the orders under the node on which they run, and execute those sent to this one.

        An order for a remote node is sent to the member that is connected to it, with the remote
        node's name in `on_node`. `own` are the orders for the addressed member itself.
        """
        state = self._cluster_state
        if state.view is None or message.view != state.view.id:
            return []

        own: list[ActionOrder] = []
        remote_orders: dict[str, list[ActionOrder]] = {}
        for order in message.orders:
            self._state_writer.count_transition(order.transition)
            if order.task == "migrate_to" and dict(order.meta).get("migrate_target") == state.name:
                self._local.executor.incoming.add(order.resource)
                source = state.id_of(dict(order.meta).get("migrate_source", ""))
                self._migration_sources[order.resource] = source

            name = dict(order.meta).get("on_node", "") if state.ledger.remotes else ""
            if name and (remote := state.ledger.remotes.named(name)) is not None:
                self._state_writer.add_orders(remote.id, (order,), now)
                remote_orders.setdefault(name, []).append(order)
            else:
                own.append(order)

        is_mine = message.node == state.me
        effects = list[Effect]()
        if is_mine:
            for name, orders in remote_orders.items():
                effects += self._remotes.order(name, orders, now)
        self._state_writer.add_orders(message.node, tuple(own), now)
        if is_mine:
            effects += self._execute(sender, own, now)
        return effects

    def _execute(self, sender: int, orders: list[ActionOrder], now: Now) -> list[Effect]:
        """Execute *orders*, but decline stale ones, and starts while the view is changing.

        A node that is not in the next view may never have received such a start order, and would
        not know that the resource runs here. And a node with quorum takes no orders from a member
        that still acts as the local DC of a partition without it.
        """
        state = self._cluster_state
        effects = list[Effect]()
        # Leader 0 means none. A higher term is from a new leader that this node does not know yet.
        has_other_leader = state.quorum.quorate and state.leader not in (0, sender)
        for order in orders:
            is_stale = has_other_leader and order.term <= state.term
            might_be_missed = self.is_view_ending and order.task in STARTS
            # Such a connection would fail, and its healthy remote node would be fenced for that.
            is_early = self._remotes.is_ahead_of_log(order)
            if is_stale or might_be_missed or is_early:
                declined = messages.Declined(order.term, order.transition, order.action, "STALE")
                effects += self._member_port.multicast(declined, now)
            else:
                effects += self._member_port.run(ExecuteOrder(order), now)
        return effects

    def _on_owed_notification(
        self, _sender: int, owed: messages.OwedNotification, _now: Now
    ) -> list[Effect]:
        self._state_writer.add_owed_notification(owed)
        return []

    def _on_fence_order(self, _sender: int, order: messages.FenceOrder, now: Now) -> list[Effect]:
        self._state_writer.add_fence_order(order)
        return self._member_port.publish(order, now)

    def _on_cleanup(
        self, sender: int, cleanup: messages.CleanupRequested, now: Now
    ) -> list[Effect]:
        effects = self._remotes.forward(sender, cleanup.node, cleanup, now)
        if cleanup.refresh and self._state_writer.unlock(cleanup.node, cleanup.resource):
            why = f"cleared the shutdown lock on {cleanup.resource or 'all resources'}"
            effects += self._member_port.control(dc.ReplanNeeded(why), now)
        if cleanup.node not in (0, self._cluster_state.me):  # 0 means all nodes
            return effects
        cleaned = self._local.clean(
            cleanup.resource,
            refresh=cleanup.refresh,
            operation=cleanup.operation,
            interval_ms=cleanup.interval_ms,
            keeps_deleted=self._keeps_deleted_resources,
        )
        if self._local.attributes.get("shutdown"):
            cleaned += self._local.report_unrecorded(now)  # a leaving node is not probed
        return effects + self._member_port.apply_local_effects(cleaned, now)

    @property
    def _keeps_deleted_resources(self) -> bool:
        """Return whether the cluster would leave a deleted resource running on this node."""
        state = self._cluster_state
        return bool(
            not state.options.stop_removed_resources
            or parse_bool(self._local.attributes.get("maintenance", ""))
            or nodes_left_alone(state.ledger.replica.cib, (state.name,))
        )

    def _on_attributes(
        self, sender: int, changed: messages.AttributesChanged, now: Now
    ) -> list[Effect]:
        # This node stores its own attributes before it sends them. The exception is `UNVERIFIED`
        # (what must be probed again after maintenance), which the DC sends even to itself.
        must_store = sender != self._cluster_state.me or UNVERIFIED in dict(changed.attributes)
        if changed.node == self._cluster_state.me and must_store:
            self._local.set(changed.attributes)
        elif changed.node == self._cluster_state.me and self._cluster_state.in_charge:
            # Likewise the fail counts that the DC clears, or it would go on counting from them.
            deleted_failures = tuple(
                (name, value)
                for name, value in changed.attributes
                if not value and kind_of(name) is TransientKind.FAILURE
            )
            self._local.set(deleted_failures)
        return self._remotes.forward(sender, changed.node, changed, now)
