"""The dispatch of view messages to the parts of a member."""

from __future__ import annotations

from pcsx.cib.left_alone import nodes_left_alone
from pcsx.cib.status import placed
from pcsx.daemon.controller.controller import Controller
from pcsx.daemon.effects import Effect, ServeForward
from pcsx.daemon.executor import executor
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.fencing.member_fencing import Fences
from pcsx.daemon.keys.member_keys import Keys
from pcsx.daemon.member.alert_events import AlertEvents
from pcsx.daemon.member.forwards import Forwards
from pcsx.daemon.member.shutdown import Shutdown
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.remote.cluster_side.member_remotes import MemberRemotes
from pcsx.daemon.services.services import Services
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import FenceResult, NodeStatus, Ran
from pcsx.daemon.state.node_states import DONE, PENDING, PRIVATE, WATCHDOG, is_unprobed
from pcsx.daemon.state.records import STARTS, ActionOrder
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.lean import dataclass
from pcsx.ring import port
from pcsx.ring.codec import Malformed
from pcsx.values import Now, parse_bool


@dataclass(slots=True)
class MessageDispatch:
    """Decodes the messages of the view and gives each to the part that handles it."""

    boot: int
    cluster_state: ClusterState
    local: LocalNode
    controller: Controller
    services: Services
    takeover: Takeover
    alert_events: AlertEvents
    forwards: Forwards
    keys: Keys
    fences: Fences
    shutdown: Shutdown
    member_port: MemberPort
    remotes: MemberRemotes
    view_ends: bool = False
    """Whether the transitional configuration has come, but not the next view."""
    unblocked_by: str = ""
    """The administrator who ended the wait for all voters. The next leader records it."""

    def deliver(self, sender: int, payload: bytes, place: int, now: Now) -> list[Effect]:
        """Handle the ordered message *payload* of *sender*, at *place* in the order."""
        try:
            message = messages.decode(payload)
        except Malformed as error:
            name = self.cluster_state.name_of(sender)
            return [port.Note("node", f"a message of {name} is not valid: {error}")]
        known = self.cluster_state.node_table.nodes.get(sender)
        if isinstance(message, NodeStatus):
            self.cluster_state.node_table.take(sender, message, int(now.wall.timestamp()))
            return self._status(sender, message, [lost.node for lost in message.lost], now)
        if isinstance(message, messages.ShortStatus):
            return self._short_status(sender, message, now)
        if isinstance(message, messages.Served):
            return self.served(sender, message.word, place)
        if isinstance(message, messages.KeyHeld):
            self.keys.rotation.heard(sender, message.sha256, used=message.used)
            return []
        match message:
            case messages.Orders(_, view, node, orders):
                cluster_state = self.cluster_state
                if cluster_state.view is None or view != cluster_state.view.id:
                    return []
                for order in orders:
                    cluster_state.last_transition = max(
                        cluster_state.last_transition, order.transition
                    )
                orders, passed = self.remotes.pass_on(node, orders, now)
                cluster_state.open_orders.add(node, orders, now)
                ordered = cluster_state.node_table.nodes.get(node)
                if ordered is not None:
                    ordered.told(orders)
                return [
                    *passed,
                    *(self._obey(sender, orders, now) if node == self.cluster_state.me else []),
                ]
            case messages.AttributesChanged(node, pairs):
                return self._attributes(sender, node, pairs, now)
            case messages.Clean(node, resource, refresh, operation, interval_ms):
                effects = self.remotes.tell(sender, node, message, now)
                if refresh and self.cluster_state.node_table.unlock(node, resource):
                    why = f"{resource or 'all'} is not locked to a node any more"
                    effects += self.member_port.control(dc.Stir(why), now)
                if node not in (0, self.cluster_state.me):
                    return effects
                cleaned = self.local.clean(
                    resource, refresh=refresh, operation=operation, interval_ms=interval_ms,
                    lets_go=self._may_let_go,
                )  # fmt: skip
                if self.local.attributes.get("shutdown"):
                    cleaned += self.local.report_unrecorded(now)  # a leaving node is not probed
                return effects + self.member_port.of_local(cleaned, now)
            case messages.Declined(term, transition, action, why):
                if known is not None:
                    known.answered(term, transition, action)
                return self._answered(dc.Answered(term, transition, action, why), now)
            case messages.RemoteTold():
                return self.remotes.told(sender, message, place, self.deliver, now)
            case messages.RemoteGone():
                return self.remotes.gone(sender, message, now)
            case messages.RemoteBack(node):
                return self.remotes.back(node, now)
            case messages.Relayed():
                return self.remotes.relayed(sender, message, now)
            case messages.FenceOrder():
                return self.fences.order(message, now)
            case messages.UnblockQuorum(by):
                self.unblocked_by = by
                return self.member_port.step_ring(port.Unblock(by), now)
            case messages.GoAway(node):
                return self.shutdown.released(now) if node == self.cluster_state.me else []
            case messages.AskedToStop(node):
                return self.shutdown.go(now) if node == self.cluster_state.me else []
            case messages.Forward():
                return (
                    [ServeForward(sender, message)]
                    if message.leader == self.cluster_state.me
                    else []
                )
            case messages.ForwardReply():
                if message.node != self.cluster_state.me:
                    return []
                received = message
                return self.forwards.answered(
                    received.ticket, received.reply, received.index, last=received.last
                )
        if known is None:
            return []
        match message:
            case Ran(record, changed):
                known.hear(record, changed, int(now.wall.timestamp()))
                if is_unprobed(record):
                    return self.member_port.control(
                        dc.Stir(f"{record.resource} must be probed"), now
                    )
                known.answered(record.term, record.transition, record.action)
                if record.status != PENDING:
                    claim = (record.term, record.transition, record.action)
                    self.cluster_state.open_orders.answered(*claim, now)
                if record.task == "stop" and record.status == DONE:
                    self.takeover.stopped(record.resource, record.exec_ms)
                alerted = (
                    self.alert_events.of_operation(record, now)
                    if sender == self.cluster_state.me
                    else []
                )
                return [*alerted, *self.member_port.control(dc.OpCame(sender, record), now)]
            case messages.Forgot(resource, term, transition, action):
                known.forget(resource)
                name = self.cluster_state.name_of(sender)
                if not action and not term:
                    why = f"history of {resource or 'all'} on {name} forgotten"
                    return self.member_port.control(dc.Stir(why), now)
                return self._answered(dc.Answered(term, transition, action), now)
            case messages.Acknowledged(term, transition, action, resource, key):
                if key:
                    known.history.drop(resource, key)
                return self._answered(dc.Answered(term, transition, action), now)
            case FenceResult(case):
                if self.cluster_state.ordered.get(case) == sender:
                    del self.cluster_state.ordered[case]
                known.fencing = tuple(number for number in known.fencing if number != case)
                return self.member_port.control(dc.FenceTold(sender, message), now)
        return []

    @property
    def _may_let_go(self) -> bool:
        """Return whether the cluster would leave a deleted resource running on this node."""
        state = self.cluster_state
        return bool(
            not state.options.stop_removed_resources
            or parse_bool(self.local.attributes.get("maintenance", ""))
            or nodes_left_alone(state.ledger.replica.cib, (state.name,))
        )

    def _answered(self, answer: dc.Answered, now: Now) -> list[Effect]:
        self.cluster_state.open_orders.answered(answer.term, answer.transition, answer.action, now)
        return self.member_port.control(answer, now)

    def _obey(self, sender: int, orders: tuple[ActionOrder, ...], now: Now) -> list[Effect]:
        """Carry out *orders*, but start nothing between two views.

        A node that is not in the next view may never have received the order. It judges what runs
        here by the messages that it got. Of a member that has no quorum yet, a node with quorum
        takes no orders.
        """
        state, effects = self.cluster_state, list[Effect]()
        led = state.quorum.quorate and state.leader not in (0, sender)
        for order in orders:
            if (led and order.term <= state.term) or (self.view_ends and order.task in STARTS):
                no = messages.Declined(order.term, order.transition, order.action, "STALE")
                effects += self.member_port.multicast(no, now)
            else:
                effects += self.member_port.run(executor.Obey(order), now)
        return effects

    def _short_status(self, sender: int, short: messages.ShortStatus, now: Now) -> list[Effect]:
        """Store a status without records. A whole one follows one that is late for its view."""
        state = self.cluster_state
        if state.view is None or short.view != state.view.id:
            return []
        state.node_table.renew(sender, short.status, int(now.wall.timestamp()))
        lost = [
            id
            for id, known in state.node_table.nodes.items()
            if not known.present and id not in state.members
        ]
        return self._status(sender, short.status, lost, now)

    def _status(self, sender: int, status: NodeStatus, lost: list[int], now: Now) -> list[Effect]:
        """Follow a *status* that was stored. Its sender knows of the nodes *lost*."""
        history = self.cluster_state.node_table.nodes[sender].history
        self.cluster_state.open_orders.reported(sender, status, history, now)
        for number, carrier in self.cluster_state.ordered.items():
            if carrier == sender:
                self.fences.is_at(sender, number)
        if sender == self.cluster_state.me:
            self.shutdown.watchdog_policy.told(dict(status.attributes).get(WATCHDOG, ""))
        self.cluster_state.skew_s[sender] = status.wall_s - int(now.wall.timestamp())
        self.cluster_state.committed[sender] = status.applied
        self.takeover.heard(sender, up_to_date=status.applied >= self.cluster_state.ledger.index)
        for node in lost:  # it may keep the present configuration, whatever follows
            self.takeover.heard(node, up_to_date=False)
        self.cluster_state.order_terms[sender] = status.term
        self.cluster_state.last_transition = max(
            self.cluster_state.last_transition, status.transition
        )
        for node, boot in self.cluster_state.ledger.boots.over.items():
            self.cluster_state.node_table.over(node, boot)
        effects: list[Effect] = []
        for case in self.cluster_state.ledger.open_cases():
            if case.lost and case.target == sender and case.case in self.fences.fencer.cases:
                effects += self.fences.withdraw(case.case, now)
        for result in status.fenced:
            effects += self.member_port.control(dc.FenceTold(sender, result), now)
        return effects + self.member_port.control(dc.Came(f"status of node {sender}"), now)

    def _attributes(self, sender: int, node: int, pairs: messages.Pairs, now: Now) -> list[Effect]:
        if node == self.cluster_state.me and sender != self.cluster_state.me:
            self.local.set(pairs)
        if node == sender == self.cluster_state.me and WATCHDOG in (attributes := dict(pairs)):
            self.shutdown.watchdog_policy.told(attributes[WATCHDOG])
        effects = self.remotes.tell(sender, node, messages.AttributesChanged(node, pairs), now)
        known = self.cluster_state.node_table.nodes.get(node)
        if known is None:
            return effects
        every, pairs = pairs, tuple(pair for pair in pairs if not pair[0].startswith(PRIVATE))
        fresh = [(name, value) for name, value in pairs if known.attributes.get(name, "") != value]
        known.set(every)
        if not pairs:
            return effects
        for kept, value in fresh if self.alert_events.speaks else ():
            effects += self.alert_events.of_attribute(node, placed(kept)[1], value, now)
        names = " ".join(name for name, _ in pairs)
        if (
            sender == self.cluster_state.me
            and self.controller.run is not None
            and _only_clears(pairs)
        ):
            return effects
        why = f"attributes of {self.cluster_state.name_of(node)} changed: {names}"
        return effects + self.member_port.control(dc.Stir(why), now)

    def served(self, sender: int, text: bytes, place: int) -> list[Effect]:
        """Pass a message of the services for applications to them."""
        return self.services.receive(sender, text, place)

    def received(self, sender: int, payload: bytes, now: Now) -> list[Effect]:
        """Handle a message that a member sent to this node alone."""
        try:
            message = messages.decode(payload)
        except Malformed:
            return []
        match message:
            case messages.KeyWish(key):
                return self.keys.wished(sender, key, now)
            case messages.KeyOffer(key):
                return self.keys.offered(key, now)
            case messages.Errand():
                return self.forwards.asked(sender, message, now)
            case messages.ErrandDone(boot, ticket, reply, index) if boot == self.boot:
                return self.forwards.answered(ticket, reply, index, last=True)
        return []


def _only_clears(pairs: messages.Pairs) -> bool:
    return all(not value for _, value in pairs)
