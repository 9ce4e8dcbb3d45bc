"""Connects to one remote node, directly and through relays, until an attempt is authenticated.

A *call* is one such attempt. A *relay* is another member that forwards the stream (`relay.py`).
"""

from collections.abc import Callable, Iterator
from typing import Final

from pcsx.daemon.effects import CloseStream, Effect
from pcsx.daemon.events import StreamOpened
from pcsx.daemon.ports.dialogue import Dialogue, StreamEvent
from pcsx.daemon.remote.cluster_side.relay import Relays
from pcsx.daemon.remote.port import ConnectionEventHandler, Numbers
from pcsx.values import Now, earlier

CALL_TIMEOUT_MS: Final = 3_000
"""A call without an answer is replaced after this time, in ms."""
RETRY_MS: Final = 500
"""Longest time in ms until a direct call that has failed is repeated."""
FIRST_RETRY_MS: Final = 25
"""The delay after the first failure, in ms. It doubles with each further failure."""
RELAYS: Final = 2
"""Number of members that are asked to relay at the same time."""
DIRECT_RETRY_MS: Final = 10_000
"""Interval in ms at which the direct path is tried while a relay is in use."""
REFUSED: Final = "ECONNREFUSED"
"""The errno name in `StreamClosed.reason` if nothing listens. Relays forward it unchanged."""


class Dialer:
    """Finds a path to a remote node. *call* creates a dialogue; *callback* receives its events."""

    def __init__(
        self,
        call: Callable[[Iterator[int]], Dialogue],
        numbers: Numbers,
        relays: Relays,
        callback: ConnectionEventHandler,
    ) -> None:
        self._call = call
        self._numbers = numbers(callback)
        self._relays = relays
        self._on_event = callback
        self._calls: dict[int, Dialogue] = {}
        """The open calls by stream; those through relays have negative numbers."""
        self._direct_ms: int | None = None
        self._relays_ms: int | None = None
        """When to call next on each kind of path; None if that is not needed."""
        self._round = 0
        self.failures = 0
        """Number of streams in a row that ended before the remote node accepted the connection."""
        self.fault = "it is not responding"
        self._relay_fault = ""

    @property
    def due_ms(self) -> int | None:
        """Return when `poll` is due."""
        return earlier(self._direct_ms, self._relays_ms)

    @property
    def is_refused(self) -> bool:
        """Return whether the machine runs without its daemon, as seen on any path."""
        return REFUSED in (self.fault, self._relay_fault)

    def begin(self, now: Now, *, relays_ms: int, fault: str = "") -> None:
        """Call directly, and through relays from *relays_ms* on. *fault* ended the last stream."""
        self._direct_ms = self._record_failure(fault, now) if fault else now.ms
        self._relays_ms = max(relays_ms, self._direct_ms)

    def _record_failure(self, fault: str, now: Now) -> int:
        """Record the *fault* of a stream, and return when to call again."""
        self.fault = fault
        self.failures = self.failures + 1
        return now.ms + min(RETRY_MS, FIRST_RETRY_MS << min(self.failures - 1, 9))

    def poll(self, now: Now) -> list[Effect]:
        """Start the calls that are due, replacing those that got no response."""
        effects: list[Effect] = []
        paths: list[Iterator[int]] = []
        if self._direct_ms is not None and self._direct_ms <= now.ms:
            self._direct_ms = now.ms + (
                DIRECT_RETRY_MS if self._relays_ms is None else CALL_TIMEOUT_MS
            )
            effects += self._close([stream for stream in self._calls if stream > 0])
            paths.append(self._numbers)
        if self._relays_ms is not None and self._relays_ms <= now.ms:
            self._relays_ms = now.ms + CALL_TIMEOUT_MS
            self._round = self._round + 1
            effects += self._close([stream for stream in self._calls if stream < 0])
            paths += self._relays.paths(self._round, RELAYS, self._on_event)
        for numbers in paths:
            call = self._call(numbers)
            effects += call.connect()
            self._calls[call.stream] = call
        return effects

    def step(self, event: StreamEvent, now: Now) -> tuple[list[Effect], Dialogue | None]:
        """Handle an event of a call. Return the effects, and the call once it is authenticated."""
        stream = event.stream
        call = self._calls.get(event.stream)
        if call is None:
            return [CloseStream(stream)] if isinstance(event, StreamOpened) else [], None

        result = call.step(event)
        if call.stream not in (stream, 0):  # the dialogue has moved to a new stream
            self._calls[call.stream] = self._calls.pop(stream)

        if result.proven:
            del self._calls[stream]
            effects = [*result.effects, *self.end()]
            self.fault = "it is not responding"
            self._relay_fault = ""
            # On a relayed stream, keep trying to return to the direct path.
            self._direct_ms = now.ms + DIRECT_RETRY_MS if stream < 0 else None
            return effects, call

        if result.end is not None:
            del self._calls[stream]
            if stream < 0:
                self._relay_fault = result.reason
            elif self._relays_ms is not None:  # no path has been found yet
                self._direct_ms = self._record_failure(result.reason, now)
        return result.effects, None

    def end(self) -> list[Effect]:
        """Stop calling."""
        self._direct_ms = self._relays_ms = None
        return self._close(list(self._calls))

    def _close(self, streams: list[int]) -> list[Effect]:
        return [effect for stream in streams for effect in self._calls.pop(stream).close()]
