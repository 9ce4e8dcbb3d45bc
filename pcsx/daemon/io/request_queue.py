"""A fair queue for the client requests that the daemon has yet to handle.

Each user has a queue, and the queues are served round-robin, so no user can starve another.
"""

from collections import Counter, deque
from typing import Final

from pcsx.daemon.events import ClientGone, Requested
from pcsx.protocol import MAX_MESSAGE

WAITING_BYTES_MAX: Final = 2 * MAX_MESSAGE
"""The maximum bytes of memory for the waiting requests of one user."""

_Sender = tuple[str, str]
"""A user, and the container from which the user connects, if any."""


class RequestQueue:
    """Holds at most *limit* requests for each user. A client's events keep their order."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._queues: dict[_Sender, deque[Requested | ClientGone]] = {}
        """The users with waiting events; the first one is next."""
        self._sizes = Counter[_Sender]()
        self._senders: dict[int, _Sender] = {}
        """The user of each connected client that has sent a request."""

    def __bool__(self) -> bool:
        return bool(self._queues)

    def put(self, event: Requested | ClientGone) -> str:
        """Queue *event*; return why it is refused, or an empty string."""
        if isinstance(event, ClientGone):
            sender = self._senders.pop(event.client, ("", ""))
        else:
            sender = (event.caller.user, event.caller.container)
            if len(self._queues.get(sender, ())) >= self._limit:
                return f"{self._limit} requests from {event.caller.user} are already queued"
            if self._sizes[sender] and self._sizes[sender] + event.size > WAITING_BYTES_MAX:
                return (
                    f"{self._sizes[sender] >> 20} MiB of requests from {event.caller.user} are "
                    "already queued"
                )
            self._sizes[sender] += event.size
            if not event.caller.container:  # clients in containers are never reported as gone
                self._senders[event.client] = sender
        self._queues.setdefault(sender, deque()).append(event)
        return ""

    def take(self) -> Requested | ClientGone:
        """Remove and return the oldest event of the user whose turn it is."""
        sender = next(iter(self._queues))
        queue = self._queues.pop(sender)
        event = queue.popleft()
        if queue:
            self._queues[sender] = queue
        if isinstance(event, Requested):
            self._sizes[sender] -= event.size
        return event
