"""The registry of the services for applications, which routes their messages and requests.

At the start of each *view* (cluster membership), groups, the store and locks report the state of
their clients in one shared `ServiceState`. A new service is added to `OTHERS`, and sends a state
message of its own.
"""

from collections.abc import Callable, Collection
from typing import Final

from pcsx.daemon.effects import Effect
from pcsx.daemon.services.groups import GroupService
from pcsx.daemon.services.interface import Service, ServiceContext, ServiceReplyCallback
from pcsx.daemon.services.locks import LockService
from pcsx.daemon.services.quorum import QuorumFeed
from pcsx.daemon.services.store import StoreService
from pcsx.errors import PcsxError
from pcsx.protocol import Request
from pcsx.replies import QuorumProgress
from pcsx.ring import port
from pcsx.ring.codec import Malformed
from pcsx.ring.services import store
from pcsx.ring.services.service_messages import (
    Process,
    ServiceCodec,
    ServiceState,
    group_of,
    is_sent,
    read_sent,
)
from pcsx.ring.transport.frames import Boot

OTHERS: Final[tuple[type[Service], ...]] = ()
"""Services with a state message of their own."""
ALL: Final[tuple[type[Service], ...]] = (
    GroupService,
    StoreService,
    LockService,
    QuorumFeed,
    *OTHERS,
)
REQUESTS: Final = {request: right for service in ALL for request, right in service.REQUESTS.items()}
CODEC: Final = ServiceCodec(
    {1: ServiceState} | {id: message for service in ALL for id, message in service.MESSAGES.items()}
)


class Services:
    """The services of this node. *send* multicasts an encoded message to all members."""

    def __init__(
        self,
        me: int,
        boot: Boot,
        name_of: Callable[[int], str],
        send: Callable[[bytes, bool], list[Effect]],
    ) -> None:
        context = ServiceContext(
            me, name_of, lambda outgoing, safe: send(CODEC.encode(outgoing), safe)
        )
        boot_id = f"{boot.counter}.{boot.nonce:x}"
        self.context = context

        self.groups = GroupService(context)
        self.store = StoreService(context, boot_id)
        self.locks = LockService(context)
        with_shared_state = (self.groups, self.store, self.locks)
        self._all = (
            *with_shared_state,
            QuorumFeed(context, boot_id),
            *(service(context) for service in OTHERS),
        )

        self._by_request = {
            request: service for service in self._all for request in service.REQUESTS
        }
        self._listeners: dict[type, tuple[Service, ...]] = {
            message: (service,) for service in self._all for message in service.MESSAGES.values()
        }
        self._listeners[ServiceState] = with_shared_state

        self._quorum: QuorumProgress | None = None
        self._clients: dict[int, Process] = {}

    # --- events of the cluster ---

    def view_begins(
        self, view: port.ViewId, nodes: Collection[int], together: Collection[int]
    ) -> list[Effect]:
        """Continue with *nodes* in *view*, and report the state of this node's clients.

        *together* are the nodes that shared the previous view with this one.
        """
        effects = self.groups.view_begins(view, nodes, together)
        self.context.epoch = view.epoch
        for service in self._all:
            effects += service.view_changed(nodes)
        state = ServiceState(
            quorate=self.context.quorate,
            groups=self.groups.own_state,
            own=self.store.own_state,
            shared=self.store.table.triples(store.SHARED),
            locks=self.locks.own_state,
            others=self.locks.table.of_others(),
        )
        return effects + self.context.multicast(state, False)

    def quorum_changed(self, quorum: QuorumProgress) -> list[Effect]:
        """Pass a changed state of quorum to the services."""
        if quorum == self._quorum:
            return []
        self._quorum = quorum
        effects = [effect for service in self._all for effect in service.quorum_changed(quorum)]
        self.context.quorate = quorum["quorate"]
        return effects

    def readers_of(self, data: bytes) -> frozenset[int] | None:
        """Return the nodes with clients that get the message *data*; None: all nodes need it."""
        if self.groups.merge.is_under_way:
            return None
        try:
            group = group_of(data)
            return self.groups.table.nodes(group) if group is not None else None
        # `receive` reports the invalid message, on all nodes
        except IndexError, UnicodeDecodeError:
            return None

    def receive(self, sender: int, data: bytes, sequence: int) -> list[Effect]:
        """Handle a totally ordered message, with its *sequence* number in the view."""
        try:
            if is_sent(data):
                is_wanted = sender == self.context.me or self.groups.is_used
                if not is_wanted:
                    return []
                return self.groups.apply_message(sender, read_sent(data), sequence)
            message = CODEC.decode(data)
        except Malformed as error:
            return [port.Note("services", f"invalid message from node {sender}: {error}")]

        effects: list[Effect] = []
        for service in self._listeners[message.__class__]:
            effects += service.apply_message(sender, message, sequence)
        return effects

    # --- clients ----------------------------------------------------------------------------------

    def handle_request(
        self, key: int, pid: int, request: Request, answer: ServiceReplyCallback
    ) -> list[Effect]:
        """Serve a request of the client whose connection is *key*, or raise `PcsxError`."""
        client = self._clients.get(key)
        if client is None:
            client = self._clients[key] = Process(self.context.me, key, pid)
        return self._by_request[request.__class__].handle_request(client, request, answer)

    def on_disconnect(self, key: int) -> list[Effect]:
        """Release everything that the disconnected client *key* holds."""
        client = self._clients.pop(key, None)
        return (
            [effect for service in self._all for effect in service.on_disconnect(client)]
            if client
            else []
        )

    def fail_requests(self, error: PcsxError) -> list[Effect]:
        """Fail all open requests, because this node is leaving the cluster."""
        effects = [effect for service in self._all for effect in service.fail_requests(error)]
        self._clients.clear()
        return effects + self.context.fail_waiting(error)
