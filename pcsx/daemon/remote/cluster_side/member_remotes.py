"""A member's part in remote nodes: its connections, and the reports that all members receive.

Reports of a remote node are messages like those of a member. They reach all members in one order
through the member that is connected to it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from typing import Any

from pcsx.cib.remote import NodeKind
from pcsx.daemon.effects import CloseStream, Effect, Kill, OpenStream, SendStream, Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.owners import Take
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.ports.dialogue import Credentials
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.remote.cluster_side.absent import AbsentRemotes
from pcsx.daemon.remote.cluster_side.adopting import ADOPT_MS, Adoption, AdoptionAnswer
from pcsx.daemon.remote.cluster_side.bundle_nodes import BundleNodes
from pcsx.daemon.remote.cluster_side.connections import Connections, is_connection
from pcsx.daemon.remote.cluster_side.level_check import LevelCheck
from pcsx.daemon.remote.cluster_side.relay import Relays
from pcsx.daemon.remote.containers import ContainerFacts, Containers
from pcsx.daemon.remote.port import (
    ConnectionEffect,
    ConnectionEnded,
    ConnectionFailed,
    Report,
    TakeEvent,
)
from pcsx.daemon.remote.seat import RemoteSeat
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.records import ActionOrder
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.ring.config import Address
from pcsx.ring.port import Note, Priority
from pcsx.ring.ring import Ring
from pcsx.ring.transport.frames import Boot, ReachReason
from pcsx.values import Now, earlier

Deliver = Callable[[int, bytes, int, Now], list[Effect]]
"""Handles a message: the node it is from, its bytes, its place in the order, and the time."""


class MemberRemotes:
    """Connects the remote nodes and containers of this member with the cluster.

    *numbers* returns numbers whose events reach the given function.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        ring: Ring,
        local: LocalNode,
        takeover: Takeover,
        own: Credentials,
        numbers: Callable[[Take], Iterator[int]],
        member_port: MemberPort,
        boot: Boot,
    ) -> None:
        self._cluster_state, self._local, self._takeover, self._member_port = (
            cluster_state,
            local,
            takeover,
            member_port,
        )
        self._own, self._numbers = own, numbers
        self.relays = Relays(cluster_state, self._numbers_for, boot)
        self.connections = Connections(
            cluster_state, ring, takeover, own, self._numbers_for, self.relays,
            frozenset(name for name, _ in local.executor.host.started),
        )  # fmt: skip
        self.absent = AbsentRemotes(cluster_state, own, self._numbers_for, self.relays)
        self.level_check = LevelCheck(cluster_state, ring, own, self._numbers_for, self.relays)
        facts = ContainerFacts(
            lambda name: cluster_state.ledger.remotes.named(name),
            cluster_state.last_known,
            lambda: cluster_state.options.start_failure_is_fatal,
        )
        self.containers = Containers(facts, local, ring.log.sees_lease, self._numbers_for, boot)
        # The connection to a container must stay with it, so the container's failures count.
        local.is_counted = lambda id: all(
            id != each.name for each in cluster_state.ledger.remotes.inside
        )
        self.bundles = BundleNodes()
        self._adoption: Adoption | None = None
        """The machine that was last asked to be a remote node of this cluster."""

    def _numbers_for(self, take: TakeEvent) -> Iterator[int]:
        return self._numbers(lambda event, now: self._do(take(event, now), now))

    # --- time -------------------------------------------------------------------------------------

    @property
    def deadline_ms(self) -> int | None:
        """Return when `tick` is due."""
        due_ms = earlier(self.connections.deadline_ms, self.absent.deadline_ms)
        due_ms = earlier(due_ms, self.level_check.deadline_ms)
        return earlier(earlier(due_ms, self._adoption_ms), self.containers.deadline_ms)

    @property
    def _adoption_ms(self) -> int | None:
        adoption = self._adoption
        return adoption.until_ms if adoption is not None and not adoption.is_over else None

    def tick(self, now: Now) -> list[Effect]:
        """Do what is due in each part."""
        effects: list[Effect] = []
        if (due_ms := self.connections.deadline_ms) is not None and due_ms <= now.ms:
            effects += self._do(self.connections.look(now), now)
        if (due_ms := self.containers.deadline_ms) is not None and due_ms <= now.ms:
            effects += self._do(self.containers.look(now), now)
        if (due_ms := self.absent.deadline_ms) is not None and due_ms <= now.ms:
            effects += self._do(self.absent.look(now), now)
        if (due_ms := self.level_check.deadline_ms) is not None and due_ms <= now.ms:
            effects += self._do(self.level_check.look(now), now)
            if self._cluster_state.leading:
                effects += self._member_port.step_ring(self.level_check.others_speak, now)
        if self._adoption is not None and (self._adoption_ms or now.ms + 1) <= now.ms:
            effects += self._adoption.late(now)
        return effects

    # --- the connections of this member -----------------------------------------------------------

    def run(self, effect: Spawn | Kill, now: Now) -> list[Effect] | None:
        """Carry out an effect of the executor on a connection to a remote node.

        Return None if the effect concerns another resource.
        """
        if not self._cluster_state.ledger.remotes:
            return None
        if isinstance(effect, Kill):
            killed = self.connections.kill(effect.child)
            killed = self.containers.kill(effect.child) if killed is None else killed
            return self._do(killed, now) if killed is not None else None
        order = self._local.executor.order_of(effect.child)
        if order is None:
            return None
        if not is_connection(order):
            prepared = self.containers.prepared(order, effect, now)
            return self._do(prepared, now) if prepared is not None else None
        part = self.connections if self.connections.serves(order) else self.containers
        return self._do(part.run(effect.child, order, now), now)

    def _do(self, connection_effects: list[ConnectionEffect], now: Now) -> list[Effect]:
        """Carry out the effects of the connections."""
        effects: list[Effect] = []
        for effect in connection_effects:
            match effect:
                case ConnectionEnded(child, exit):
                    effects += self._member_port.run(ChildExited(child, exit), now)
                case Report(message):
                    effects += self._member_port.multicast(message, now)
                case ConnectionFailed(resource):
                    effects += self._member_port.of_local(self._local.fail(resource, now), now)
                case OpenStream() | SendStream() | CloseStream() if effect.stream < 0:
                    effects += self._do(self.relays.carry(effect), now)
                case _:
                    effects.append(effect)
        return effects

    def pass_on(
        self, node: int, orders: tuple[ActionOrder, ...], now: Now
    ) -> tuple[tuple[ActionOrder, ...], list[Effect]]:
        """Forward those of *orders* that are for remote nodes, if *node* is this one.

        Return the orders for *node* itself, and the effects.
        """
        if not self._cluster_state.ledger.remotes:
            return orders, []
        own: list[ActionOrder] = []
        passed: dict[str, list[ActionOrder]] = {}
        for order in orders:
            name = dict(order.meta).get("on_node", "")
            remote = self._cluster_state.ledger.remotes.named(name) if name else None
            if remote is None:
                own.append(order)
                continue
            if (state := self._cluster_state.node_table.nodes.get(remote.id)) is not None:
                state.told((order,))
            self._cluster_state.open_orders.add(remote.id, (order,), now)
            passed.setdefault(name, []).append(order)
        effects: list[Effect] = []
        for name, some in passed.items() if node == self._cluster_state.me else ():
            if self.connections.has(name):
                effects += self._do(self.connections.order(name, some), now)
            else:
                effects += self._do(self.containers.order(name, some, now), now)
        return tuple(own), effects

    def tell(self, sender: int, node: int, message: messages.ViewMessage, now: Now) -> list[Effect]:
        """Forward a message of *sender* about the remote node *node* (0: all) connected here."""
        remotes = self._cluster_state.ledger.remotes.by_id
        meant = [id for id in remotes if node in (0, id) and id != sender]
        told = [effect for id in meant for effect in self.connections.tell(id, message)]
        told += [effect for id in meant for effect in self.containers.tell(id, message, now)]
        return self._do(told, now)

    def answer(
        self, node: int, ticket: int, reply: dict[str, Any], now: Now, *, last: bool
    ) -> list[Effect]:
        """Answer a client on the remote node *node*."""
        return self._do([*self.connections.answer(node, ticket, reply, last=last)], now)

    def relayed(self, sender: int, message: messages.Relayed, now: Now) -> list[Effect]:
        """Handle a message about a stream that one member relays for another."""
        return self._do(self.relays.hear(sender, message, now), now)

    def disconnect(self, left: Collection[int]) -> None:
        """Mark remote nodes as disconnected if their host is not in the view or had *left* it.

        Their state is kept, and new members get it with that of lost nodes.
        """
        cluster_state = self._cluster_state
        for id in cluster_state.ledger.remotes.by_id:
            state, host = cluster_state.node_table.nodes.get(id), cluster_state.attended.get(id)
            is_lost = host not in cluster_state.members or host in left
            if state is not None and state.present and is_lost:
                state.present, state.why = False, ReachReason.HEARD

    def view_changed(self, now: Now) -> list[Effect]:
        """Report the state of the remote nodes connected here again."""
        connection_effects = [
            *self.connections.view_changed(now),
            *self.containers.view_changed(now),
        ]
        return self._do([*connection_effects, *self.relays.view_changed(now)], now)

    def adopt(
        self, seat: RemoteSeat, address: Address, answer: AdoptionAnswer, now: Now
    ) -> Adoption:
        """Return the dialogue that makes the machine at *address* a remote node of this cluster.

        *answer* is called with its result.
        """
        numbers = self._numbers(lambda event, later: adoption.step(event, later))
        until_ms = now.ms + ADOPT_MS
        known = self._cluster_state.ledger.remotes.named(seat.name)
        key = known.key if known is not None else b""
        adoption = Adoption(seat, address, self._own, numbers, answer, until_ms, key)
        self._adoption = adoption
        return adoption

    # --- what all members hear --------------------------------------------------------------------

    def told(
        self, sender: int, told: messages.RemoteTold, place: int, deliver: Deliver, now: Now
    ) -> list[Effect]:
        """Handle the reports of a remote node that *sender* forwards; *deliver* takes most."""
        node, effects = told.node, list[Effect]()
        if node not in self._cluster_state.ledger.remotes.by_id:
            return []
        for payload in told.messages:
            message = messages.decode(payload)
            if not isinstance(message, messages.NodeStatus):
                effects += deliver(node, payload, place, now)
                continue
            known = self._cluster_state.node_table.nodes.get(node)
            if known is not None and message.boot < known.boot:
                continue  # repeated in a new view by a member that had not heard of the next boot
            self._cluster_state.attended[node] = sender
            if (host := self._cluster_state.node_table.nodes.get(sender)) is not None:
                self._cluster_state.attended_by[node] = host.boot
            self._takeover.heard(node, up_to_date=True)
            self._cluster_state.node_table.take(node, message, int(now.wall.timestamp()))
            history = self._cluster_state.node_table.nodes[node].history
            self._cluster_state.open_orders.reported(node, message, history, now)
            why = f"status of {self._cluster_state.name_of(node)}"
            effects += self._member_port.control(dc.Came(why), now)
        return effects

    def gone(self, sender: int, gone: messages.RemoteGone, now: Now) -> list[Effect]:
        """Mark a remote node as lost, unless another member than *sender* is connected to it."""
        cluster_state, node, why = self._cluster_state, gone.node, gone.why
        attending = cluster_state.attended.get(node, sender)
        is_known = node in cluster_state.ledger.remotes.by_id
        known = cluster_state.node_table.nodes.get(node)
        is_others = attending != sender and attending in cluster_state.members
        # A member whose connection has ended does not hide that a new one finds nobody.
        is_news = known is not None and not known.present and why is ReachReason.SILENCE
        if not is_known or (is_others and not is_news):
            return []
        # A start without an answer knows no boot, so the last known boot is lost.
        boot = gone.boot if gone.boot.counter or known is None else known.boot
        cluster_state.node_table.gone(node, boot, why, int(now.wall.timestamp()))
        cluster_state.node_table.over(
            node, cluster_state.ledger.boots.over.get(node, 0), fenced=True
        )
        if why is ReachReason.HEARD:  # as the DC has ordered
            return [Note("node", f"{self._called(node)} is disconnected")]
        text = (
            f"{cluster_state.name_of(node)} {'has left' if why is ReachReason.LEFT else 'is lost'}"
        )
        word = "has left" if why is ReachReason.LEFT else "is lost"
        note = Note("node", f"{self._called(node)} {word}", Priority.NOTICE)
        return [note, *self._member_port.control(dc.Came(text), now)]

    def _called(self, node: int) -> str:
        """Return the name of *node* with its kind, such as `the remote node r1`."""
        name = self._cluster_state.name_of(node)
        implied = self._cluster_state.implied.get(name)
        is_guest = implied is not None and implied.kind is not NodeKind.REMOTE
        return f"the {'guest' if is_guest else 'remote'} node {name}"

    def back(self, node: int, now: Now) -> list[Effect]:
        """Let the connection to *node* start again.

        The node answers, so earlier failures are deleted.
        """
        state = self._cluster_state.node_table.nodes.get(node)
        remote = self._cluster_state.ledger.remotes.by_id.get(node)
        if state is None or remote is None or state.present:
            return []
        state.why = ReachReason.HEARD
        cleaned = self._member_port.of_local(self._local.clean(remote.name, refresh=False), now)
        text = f"{remote.name} answers again"
        note = Note("node", f"the remote node {text}")
        return [note, *cleaned, *self._member_port.control(dc.Came(text), now)]
