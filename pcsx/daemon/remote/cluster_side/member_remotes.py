"""Connects a cluster node's remote nodes and containers to its executor and the other members.

`MemberRemotes` owns the components of this package, routes operations (*orders*) and timers to
them, and applies their effects:

- `connections` talks over TCP to remote nodes, guest nodes, and containers on remote nodes.
- `containers` runs operations in the bundle containers on this member, which need no TCP.
- `relays` carries a stream through another member. Such a stream has a negative id.
- `absent` polls lost and removed remote nodes.
"""

from collections.abc import Callable, Iterator, Mapping

from pcsx.cib.nodes.remote import NodeKind
from pcsx.daemon.effects import CloseStream, Effect, Kill, OpenStream, SendStream, Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.dialogue import Credentials
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import (
    MemberPart,
    MessageHandler,
)
from pcsx.daemon.remote.cluster_side.absent import AbsentRemotes
from pcsx.daemon.remote.cluster_side.adopting import ADOPT_MS, Adoption, AdoptionAnswer
from pcsx.daemon.remote.cluster_side.connections import Connections, address_of, is_connection
from pcsx.daemon.remote.cluster_side.relay import Relays
from pcsx.daemon.remote.containers import ContainerFacts, Containers
from pcsx.daemon.remote.credentials import RemoteCredentials
from pcsx.daemon.remote.port import (
    ConnectionEffect,
    ConnectionEnded,
    ConnectionEventHandler,
    ConnectionFailed,
    DeadlineSource,
    Report,
)
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.records import STARTS, ActionOrder, OrderId
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.ring.config import Address
from pcsx.ring.ring import Ring
from pcsx.ring.transport.frames import Boot
from pcsx.values import Now, earlier


class MemberRemotes(MemberPart):
    """Connects the remote nodes and containers of this member with the cluster.

    *numbers* allocates stream and child ids whose events are passed to the given callback.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        ring: Ring,
        local: LocalNode,
        takeover: Takeover,
        own: Credentials,
        numbers: Callable[[EventHandler], Iterator[int]],
        member_port: MemberPort,
        boot: Boot,
        deadlines: DeadlineSource,
    ) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._member_port = member_port
        self._own = own
        self._numbers = numbers

        self.relays = Relays(cluster_state, self._numbers_for, boot)
        self.connections = Connections(
            cluster_state,
            ring,
            takeover,
            own,
            numbers=self._numbers_for,
            relays=self.relays,
            deadlines=deadlines,
            left_running=frozenset(name for name, _ in local.executor.host.started),
        )
        self.absent = AbsentRemotes(
            cluster_state,
            ring,
            own,
            numbers=self._numbers_for,
            relays=self.relays,
            deadlines=deadlines,
        )

        facts = ContainerFacts(
            lambda name: cluster_state.ledger.remotes.named(name),
            cluster_state.last_known,
            lambda: cluster_state.options.start_failure_is_fatal,
        )
        self.containers = Containers(facts, local, ring.log.sees_lease, self._numbers_for, boot)
        # The connection to a container cannot move without it, so count only the container's
        # failures.
        local.is_counted = lambda id: all(
            id != node.name for node in cluster_state.ledger.remotes.inside
        )

        self._adoption: Adoption | None = None
        """The machine that was last asked to be a remote node of this cluster."""

    def _numbers_for(self, callback: ConnectionEventHandler) -> Iterator[int]:
        return self._numbers(lambda event, now: self._apply_effects(callback(event, now), now))

    # --- time -------------------------------------------------------------------------------------

    @property
    def deadline_ms(self) -> int | None:
        """Return when `tick` is due."""
        due_ms = earlier(self.connections.deadline_ms, self.absent.deadline_ms)
        return earlier(earlier(due_ms, self._adoption_ms), self.containers.deadline_ms)

    @property
    def _adoption_ms(self) -> int | None:
        adoption = self._adoption
        return adoption.until_ms if adoption is not None and not adoption.is_over else None

    def tick(self, now: Now) -> list[Effect]:
        """Run the work that is due in each component."""
        effects: list[Effect] = []
        if (due_ms := self.connections.deadline_ms) is not None and due_ms <= now.ms:
            effects += self._apply_effects(self.connections.poll(now), now)
        if (due_ms := self.containers.deadline_ms) is not None and due_ms <= now.ms:
            effects += self._apply_effects(self.containers.poll(now), now)
        if (due_ms := self.absent.deadline_ms) is not None and due_ms <= now.ms:
            effects += self._apply_effects(self.absent.poll(now), now)
        adoption_ms = self._adoption_ms
        if self._adoption is not None and adoption_ms and adoption_ms <= now.ms:
            effects += self._adoption.on_timeout(now)
        return effects

    # --- the connections of this member -----------------------------------------------------------

    def is_ahead_of_log(self, order: ActionOrder) -> bool:
        """Return whether *order* starts a connection that this member's log does not have yet."""
        state = self._cluster_state
        if order.task not in STARTS or not is_connection(order):
            return False
        if state.ledger.remotes.named(order.resource) is not None:
            return False

        # A remote or guest node is registered before its resource is created, so a start without
        # the registration is a real error. The nodes of a bundle are registered afterwards.
        implied = state.implied.get(order.resource)
        return implied is None or implied.kind is NodeKind.BUNDLE

    def run(self, effect: Spawn | Kill, now: Now) -> list[Effect] | None:
        """Carry out an effect of the executor on a connection to a remote node.

        Return None if the effect concerns another resource.
        """
        if isinstance(effect, Kill):
            killed = self.connections.kill(effect.child)
            if killed is None:
                killed = self.containers.kill(effect.child)
            return self._apply_effects(killed, now) if killed is not None else None

        order = self._local.executor.order_of(effect.child)
        if order is None:
            return None
        if not is_connection(order):
            intercepted = self.containers.intercept_spawn(order, effect, now)
            return self._apply_effects(intercepted, now) if intercepted is not None else None
        handler = self.connections if self.connections.serves(order) else self.containers
        return self._apply_effects(handler.run(effect.child, order, now), now)

    def _apply_effects(self, connection_effects: list[ConnectionEffect], now: Now) -> list[Effect]:
        """Carry out the effects of the connections."""
        effects: list[Effect] = []
        for effect in connection_effects:
            match effect:
                case ConnectionEnded(child, exit):
                    effects += self._member_port.run(ChildExited(child, exit), now)
                case Report(message):
                    effects += self._member_port.multicast(message, now)
                case ConnectionFailed(resource):
                    effects += self._member_port.apply_local_effects(
                        self._local.fail(resource, now), now
                    )
                case OpenStream() | SendStream() | CloseStream() if effect.stream < 0:  # relayed
                    effects += self._apply_effects(self.relays.relay_effect(effect), now)
                case _:
                    effects.append(effect)
        return effects

    def order(self, name: str, orders: list[ActionOrder], now: Now) -> list[Effect]:
        """Forward *orders* to the remote node or container *name*."""
        if self.connections.has(name):
            return self._apply_effects(self.connections.order(name, orders, now), now)
        return self._apply_effects(self.containers.order(name, orders, now), now)

    def abort_start(self, node: int, order: OrderId, now: Now) -> list[Effect]:
        """Abort the start *order* on the remote node *node*, if that is connected here."""
        name = self._cluster_state.name_of(node)
        return self._apply_effects(self.connections.abort_start(name, order), now)

    def forward(
        self, sender: int, node: int, message: messages.ViewMessage, now: Now
    ) -> list[Effect]:
        """Forward a message of *sender* about the remote node *node* (0: all) connected here."""
        remotes = self._cluster_state.ledger.remotes.by_id
        targets = [id for id in remotes if node in (0, id) and id != sender]
        effects = [effect for id in targets for effect in self.connections.forward(id, message)]
        effects += [
            effect for id in targets for effect in self.containers.forward(id, message, now)
        ]
        return self._apply_effects(effects, now)

    def answer(
        self, node: int, ticket: int, reply: Mapping[str, object], now: Now, *, last: bool
    ) -> list[Effect]:
        """Answer a client on the remote node *node*."""
        return self._apply_effects([*self.connections.answer(node, ticket, reply, last=last)], now)

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of relayed streams."""
        return {messages.Relayed: self._on_relayed}

    def _on_relayed(self, sender: int, message: messages.Relayed, now: Now) -> list[Effect]:
        """Handle a message about a stream that one member relays for another."""
        return self._apply_effects(self.relays.on_message(sender, message, now), now)

    def view_changed(self, now: Now) -> list[Effect]:
        """Report the state of the remote nodes connected here again."""
        connection_effects = [
            *self.connections.view_changed(now),
            *self.containers.view_changed(now),
        ]
        return self._apply_effects([*connection_effects, *self.relays.view_changed(now)], now)

    def find_address(self, name: str) -> Address:
        """Return the address of the remote node *name*."""
        implied = self._cluster_state.implied.get(name)
        return address_of(name, implied.params if implied is not None else {})

    def adopt(
        self, remote: RemoteCredentials, address: Address, answer: AdoptionAnswer, now: Now
    ) -> Adoption:
        """Return the dialogue that makes the machine at *address* a remote node of this cluster.

        *answer* is called with its result.
        """
        numbers = self._numbers(lambda event, later: adoption.step(event, later))
        until_ms = now.ms + ADOPT_MS
        existing = self._cluster_state.ledger.remotes.named(remote.name)
        keys = existing.keys if existing is not None and existing.key else ()
        adoption = Adoption(
            remote,
            address,
            own=self._own,
            numbers=numbers,
            answer=answer,
            until_ms=until_ms,
            known=keys,
        )
        self._adoption = adoption
        return adoption
