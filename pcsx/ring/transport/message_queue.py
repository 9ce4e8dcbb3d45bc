"""The heart's send queue for messages from the brain.

Small messages to the same peer are packed into shared packets. Large ones are fragmented, and the
fragments are sent in paced bursts.
"""

from collections import deque
from typing import Final

from pcsx.ring.transport import packets
from pcsx.ring.transport.fragments import (
    FRAGMENT_HEADER_SIZE,
    MESSAGE_MAX,
    max_message_size,
    pack_messages,
    split_message,
)
from pcsx.ring.transport.frames import Transmit
from pcsx.ring.transport.heart_port import HeartEffect
from pcsx.ring.transport.heart_state import HeartState

BURST: Final = 64
"""Number of fragments sent in one step. The next burst follows a millisecond later."""
QUEUE_MAX: Final = 16 * MESSAGE_MAX
"""Maximum total size of the queued fragments, in bytes."""


class MessageQueue:
    """Holds small messages until the end of the step, and fragments until their burst is due."""

    def __init__(self, state: HeartState) -> None:
        self.due_ms: int | None = None
        """When the next fragments are sent."""
        self.size = 0
        """Total size of the queued fragments, in bytes."""
        self.parts: deque[tuple[int, int, bytes]] = deque()
        """The queued fragments, as (node, packet type, contents)."""
        self._state = state
        self._small_messages: dict[int, list[bytes]] = {}
        self._last_message_id = 0

    def add(self, frame: Transmit, now_ms: int) -> None:
        """Collect a small message with others of this step, or queue a large one in fragments."""
        state = self._state
        payload = frame.payload
        assert len(payload) <= MESSAGE_MAX, "the message exceeds 1 MB"

        fragments_by_size: dict[int, list[bytes]] = {}
        for node in frame.nodes:
            peer = state.peers.get(node)
            if peer is None or peer.association.current is None:
                state.counters.drop("nosession")
                continue

            size = state.best_link(peer, now_ms).size
            if len(payload) <= max_message_size(size):
                self._small_messages.setdefault(node, []).append(payload)
                continue

            if self.size + len(payload) > QUEUE_MAX:
                state.counters.drop("queue")
                continue
            if size not in fragments_by_size:
                self._last_message_id += 1
                fragments_by_size[size] = split_message(payload, self._last_message_id, size)
            for part in fragments_by_size[size]:
                self.parts.append((node, packets.PART, part))
                self.size += len(part) - FRAGMENT_HEADER_SIZE

    def flush(self, now_ms: int, out: list[HeartEffect]) -> None:
        """Send the small messages of this step, and the first fragments."""
        state = self._state
        for node, messages in self._small_messages.items():
            peer = state.peers.get(node)
            if peer is None:  # removed by a later frame of this step
                state.counters.drop("nosession")
                continue
            link = state.best_link(peer, now_ms)
            for plain in pack_messages(messages, link.size):
                state.send(peer, link, packets.WHOLE, plain, out)
        self._small_messages.clear()
        if self.parts and self.due_ms is None:
            self.send_parts(now_ms, out)

    def send_parts(self, now_ms: int, out: list[HeartEffect]) -> None:
        """Send the next fragments."""
        state = self._state
        for _ in range(min(BURST, len(self.parts))):
            node, kind, plain = self.parts.popleft()
            self.size -= len(plain) - FRAGMENT_HEADER_SIZE
            peer = state.peers.get(node)
            if peer is not None:
                state.send(peer, state.best_link(peer, now_ms), kind, plain, out)
        self.due_ms = now_ms + 1 if self.parts else None
