"""Retransmission and deduplication of requests that go straight to one member.

Only the sender and the leader need to see a request to change the CIB, whereas an ordered message
would wake all members. Direct packets may be lost, so a request is repeated until it is answered.
The receiver executes it once, and answers repetitions from a cache.
"""

from collections import OrderedDict
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.state.messages import DirectReply, DirectRequest
from pcsx.values import Now

RETRY_MS: Final = 200
RETRY_MAX_MS: Final = 2000
CACHED_MAX: Final = 256
"""How many requests of other members are cached, with their replies."""


@dataclass(slots=True)
class _PendingRequest:
    to: int
    request: DirectRequest
    due_ms: int
    wait_ms: int = RETRY_MS


class DirectRequests:
    """Tracks this node's unanswered requests, and those that it serves for other members.

    A request's *ticket* is its id, which is unique within one run (*boot*) of the sending daemon.
    """

    def __init__(self) -> None:
        self._sent: dict[int, _PendingRequest] = {}
        self._served: OrderedDict[tuple[int, int, int], DirectReply | None] = OrderedDict()
        """The reply, or None while the request is running, by sender, its run and request id."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when to repeat the next request."""
        return min((sent.due_ms for sent in self._sent.values()), default=None)

    def send(self, to: int, request: DirectRequest, now: Now) -> None:
        """Remember that *request* was sent to the member *to*, and repeat it until `end`."""
        self._sent[request.ticket] = _PendingRequest(to, request, now.ms + RETRY_MS)

    def has(self, ticket: int) -> bool:
        """Return whether the request with *ticket* is repeated until it is answered."""
        return ticket in self._sent

    def end(self, ticket: int) -> None:
        """Stop repeating the request with *ticket*."""
        self._sent.pop(ticket, None)

    def due_retries(self, now: Now) -> list[tuple[int, DirectRequest]]:
        """Return the requests to repeat now, each with its receiver."""
        due = [sent for sent in self._sent.values() if sent.due_ms <= now.ms]
        for sent in due:
            sent.wait_ms = min(2 * sent.wait_ms, RETRY_MAX_MS)
            sent.due_ms = now.ms + sent.wait_ms
        return [(sent.to, sent.request) for sent in due]

    def begin(self, node: int, request: DirectRequest) -> bool:
        """Return whether *request* of *node* is new, and remember it."""
        key = (node, request.boot, request.ticket)
        if key in self._served:
            return False
        self._served[key] = None
        while len(self._served) > CACHED_MAX:
            self._served.popitem(last=False)
        return True

    def cached_reply(self, node: int, request: DirectRequest) -> DirectReply | None:
        """Return the cached reply to *request*, or None."""
        return self._served.get((node, request.boot, request.ticket))

    def cache_reply(self, node: int, reply: DirectReply) -> None:
        """Cache the *reply* to *node*, which may repeat its request."""
        key = (node, reply.boot, reply.ticket)
        if key in self._served:
            self._served[key] = reply
