"""The base class of the services for applications, and the context that they share.

A service has a table that is replicated on every member of the *view* (the current membership), and
that changes only through totally ordered messages. A client is a connection to the local socket.
When it closes, everything that it holds in a service is released.
"""

from collections.abc import Callable, Collection, Mapping
from typing import Any, ClassVar, Final

from pcsx.daemon.effects import Effect
from pcsx.daemon.rights import Right
from pcsx.errors import Failed, PcsxError
from pcsx.protocol import Request
from pcsx.replies import ClientProcess, QuorumProgress
from pcsx.ring.services.notify import Feed
from pcsx.ring.services.service_messages import Process

UNORDERED_MAX: Final = 512
"""The limit on this node's undelivered client messages; beyond it, clients must retry."""

ServiceReplyCallback = Callable[[Any, bool], list[Effect]]
"""Receives progress, then the answer or an error. The flag is true for the last call."""
Multicast = Callable[[Any, bool], list[Effect]]
"""Sends a message to all members in order. The flag asks for SAFE delivery.

A SAFE message is delivered only once all members have received it.
"""


def initial_updates(
    changes: Feed[dict[str, object]], revision: str, state: Callable[[], dict[str, object]]
) -> list[dict[str, object]]:
    """Return a new watcher's first updates: the changes after *revision*, or the current state."""
    missed = changes.since(revision) if revision else None
    if missed is not None and not missed.resync:
        return [
            {**change, "revision": change_revision} for change_revision, change in missed.events
        ]
    return [{**state(), "revision": changes.revision, "resync": bool(revision)}]


class ServiceContext:
    """What the services share: this node's identity and view, and the undelivered requests."""

    def __init__(self, me: int, name_of: Callable[[int], str], multicast: Multicast) -> None:
        self.me = me
        self.name_of = name_of
        self.multicast = multicast
        self.epoch = 0
        self.quorate = False
        self._ticket = 0
        self._waiting: dict[int, ServiceReplyCallback] = {}

    def describe_process(self, process: Process) -> ClientProcess:
        """Return *process* in the form that clients receive."""
        return {"node": self.name_of(process.node), "pid": process.pid, "key": process.key}

    @property
    def is_full(self) -> bool:
        """Return whether too many messages of this node are waiting to be delivered."""
        return len(self._waiting) >= UNORDERED_MAX

    def check_capacity(self) -> None:
        """Raise `Failed` if too many messages are waiting to be delivered."""
        if self.is_full:
            raise Failed(
                "too many messages from this node are waiting to be delivered",
                "Try again in a moment.",
            )

    def register_reply(self, answer: ServiceReplyCallback) -> int:
        """Register *answer* for a message that is being sent; return its ticket for `pop_reply`."""
        self._ticket += 1
        self._waiting[self._ticket] = answer
        return self._ticket

    def pop_reply(self, sender: int, ticket: int) -> ServiceReplyCallback | None:
        """Return the callback for the delivered message *ticket*, if this node is its *sender*."""
        return self._waiting.pop(ticket, None) if sender == self.me else None

    def fail_waiting(self, error: PcsxError) -> list[Effect]:
        """Answer all waiting requests with *error*."""
        waiting = self._waiting
        self._waiting = {}
        return [effect for answer in waiting.values() for effect in answer(error, True)]


class Service:
    """One service. A subclass defines only the methods that it needs."""

    MESSAGES: ClassVar[Mapping[int, type]] = {}
    """Its ordered messages by type id. An id never changes, and no two services share one."""
    REQUESTS: ClassVar[Mapping[type[Request], Right]] = {}
    """Its requests, and the right that access lists must grant for each."""

    def __init__(self, context: ServiceContext) -> None:
        self._context = context

    def handle_request(
        self, client: Process, request: Request, answer: ServiceReplyCallback
    ) -> list[Effect]:
        """Serve a request, or raise `PcsxError`."""
        raise NotImplementedError

    def apply_message(self, sender: int, message: Any, sequence: int) -> list[Effect]:
        """Handle a message from the node *sender*, with its *sequence* number in the view."""
        return []

    def view_changed(self, nodes: Collection[int]) -> list[Effect]:
        """Continue with *nodes* as the members. A service reports its clients' state here."""
        return []

    def quorum_changed(self, quorum: QuorumProgress) -> list[Effect]:
        """Handle a new state of quorum. `ServiceContext.quorate` still has the old one."""
        return []

    def on_disconnect(self, client: Process) -> list[Effect]:
        """Release everything that the disconnected *client* holds in this service."""
        return []

    def fail_requests(self, error: PcsxError) -> list[Effect]:
        """Fail all open requests with *error*, because this node is leaving the cluster."""
        return []
