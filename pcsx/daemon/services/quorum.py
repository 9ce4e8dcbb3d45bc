"""Lets clients watch quorum: they get its current state, and then each change once."""

from pcsx.daemon.effects import Effect
from pcsx.daemon.rights import OPEN
from pcsx.daemon.services.interface import (
    Service,
    ServiceContext,
    ServiceReplyCallback,
    initial_updates,
)
from pcsx.errors import PcsxError
from pcsx.protocol import QuorumWatch, Request
from pcsx.replies import QuorumProgress
from pcsx.ring.services.notify import Feed
from pcsx.ring.services.service_messages import Process


class QuorumFeed(Service):
    """Reports the state of quorum to clients."""

    REQUESTS = {QuorumWatch: OPEN}

    def __init__(self, context: ServiceContext, boot: str) -> None:
        """Start without quorum. *boot* identifies this run of the daemon in revision ids."""
        super().__init__(context)
        self._changes: Feed[dict[str, object]] = Feed(boot)
        self._quorum: dict[str, object] = {"quorate": False, "view": None, "members": []}
        self._watches: list[tuple[Process, ServiceReplyCallback]] = []

    def handle_request(
        self, client: Process, request: Request, answer: ServiceReplyCallback
    ) -> list[Effect]:
        """Stream quorum changes to *answer*, from the requested revision or current state."""
        assert isinstance(request, QuorumWatch)
        self._watches.append((client, answer))
        updates = initial_updates(self._changes, request.revision, lambda: self._quorum)
        return [effect for update in updates for effect in answer({"progress": update}, False)]

    def quorum_changed(self, quorum: QuorumProgress) -> list[Effect]:
        """Report the new state to all clients that watch."""
        self._quorum = dict(quorum)
        progress = {"progress": {**quorum, "revision": self._changes.add(self._quorum)}}
        return [effect for _, answer in self._watches for effect in answer(progress, False)]

    def on_disconnect(self, client: Process) -> list[Effect]:
        """End the watches of *client*."""
        self._watches = [
            (watcher, answer) for watcher, answer in self._watches if watcher != client
        ]
        return []

    def fail_requests(self, error: PcsxError) -> list[Effect]:
        """End all watches."""
        watches = self._watches
        self._watches = []
        return [effect for _, answer in watches for effect in answer(error, True)]
