"""Detects a cloned machine by connecting to its node's address (docs/internals/ring.md 8.15).

If this machine lacks its node's configured address, either the node has moved, or the machine is a
clone or a restored backup. If a daemon at the old address authenticates with this node's own key,
that machine is the original, and this one must stay out of the cluster.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, StreamEvent
from pcsx.ring.config import Address
from pcsx.values import Now

ASK: Final = "original"
"""The request type."""
SEARCH_TIMEOUT_MS: Final = 4_000
"""How long to wait for the original's reply, in ms."""
CLONE_HINT: Final = (
    "To use this machine elsewhere, stop pcsx and delete its state directory. To replace the "
    "original node with this machine, power off the original, point the fence device at this "
    "machine, and then start this node: pcsx cluster start"
)


@dataclass(frozen=True, slots=True)
class SearchEnded:
    """The result of a search: the *host* at which the original answered, or an empty string."""

    host: str


class OriginalSearch:
    """Connects in parallel to the configured addresses that this machine lacks."""

    def __init__(self, own: Credentials, numbers: Iterator[int]) -> None:
        self._credentials = own
        self._stream_ids = numbers
        self._dialogues: dict[int, tuple[Dialogue, str]] = {}
        """The open dialogues and their hosts, by stream."""
        self.deadline_ms: int | None = None
        """When the current search times out; None if no search is running."""

    def begin(
        self, addresses: Sequence[Address], cluster: str, nonce: int, now: Now
    ) -> list[Effect]:
        """Connect to *addresses*. *nonce* lets this daemon recognize its own request."""
        effects = self._close_dialogues()
        self.deadline_ms = now.ms + SEARCH_TIMEOUT_MS
        for address in addresses:
            dialogue = Dialogue(
                self._stream_ids,
                [address],
                self._credentials.by_node_key(cluster),
                accepts_key=self._credentials.me.has_key,
                question={"ask": ASK, "nonce": nonce},
            )
            effects += dialogue.connect()
            self._dialogues[dialogue.stream] = dialogue, address.host
        return effects

    def poll(self, now: Now) -> list[Effect | SearchEnded]:
        """End the search if it has timed out."""
        if self.deadline_ms is None or now.ms < self.deadline_ms:
            return []
        return [*self._close_dialogues(), SearchEnded("")]

    def step(self, event: StreamEvent) -> list[Effect | SearchEnded]:
        """Handle an event of a stream; return effects, and the result once it is known."""
        if event.stream not in self._dialogues:
            return []
        dialogue, host = self._dialogues[event.stream]
        result = dialogue.step(event)
        # Earlier releases answer with an error, which proves the key as well.
        if result.message is not None and result.message.get(ASK) is not False:
            return [*result.effects, *self._close_dialogues(), SearchEnded(host)]
        if result.message is None and result.end is None:
            # The dialogue may have reconnected with another cipher suite, on a new stream.
            self._dialogues[dialogue.stream] = self._dialogues.pop(event.stream)
            return list(result.effects)
        del self._dialogues[event.stream]
        effects = [*result.effects, *dialogue.close()]
        return (
            [*effects] if self._dialogues else [*effects, *self._close_dialogues(), SearchEnded("")]
        )

    def _close_dialogues(self) -> list[Effect]:
        dialogues = self._dialogues
        self._dialogues = {}
        self.deadline_ms = None
        return [effect for dialogue, _ in dialogues.values() for effect in dialogue.close()]
