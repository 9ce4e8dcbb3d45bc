"""Relays a TCP stream to a remote node through another member, if the direct path is broken.

The relay opens the stream and forwards its encrypted bytes as ordered messages, without being able
to read them. A relayed stream has a negative number, and is closed when the membership changes.
"""

from collections.abc import Iterator
from functools import partial
from itertools import count
from typing import Final

from pcsx.daemon.effects import CloseStream, OpenStream, SendStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.daemon.ports.dialogue import StreamEvent
from pcsx.daemon.remote.port import ConnectionEffect, ConnectionEventHandler, Numbers, Report
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import Relayed, RelayStep
from pcsx.ring.transport.frames import Boot
from pcsx.values import Now

PIECE: Final = 256 << 10
"""Maximum number of a stream's bytes in one message."""


class Relays:
    """The streams that others relay for this member, and those that it relays for others."""

    def __init__(self, cluster_state: ClusterState, numbers: Numbers, boot: Boot) -> None:
        self._cluster_state = cluster_state
        self._numbers = numbers
        # The numbers depend on the boot, so that they differ from those of an earlier run.
        self._next = count(-boot.first_request - 1, -1)
        self._own_streams: dict[int, tuple[int, ConnectionEventHandler]] = {}
        """For each of this member's relayed streams, the relay's node id and the stream's callback.
        """
        self._served_streams: dict[tuple[int, int], int] = {}
        """The local TCP stream for each stream that this node relays, by member and stream number.
        """
        self._pieces: dict[tuple[int, int, bool], list[bytes]] = {}
        """Incomplete data, by sender, stream and direction."""

    def paths(
        self, turn: int, max_relays: int, callback: ConnectionEventHandler
    ) -> list[Iterator[int]]:
        """Return stream number sources for up to *max_relays* relays, rotated by *turn*."""
        others = sorted(id for id in self._cluster_state.members if id != self._cluster_state.me)
        positions = range(turn * max_relays, turn * max_relays + min(max_relays, len(others)))
        return [
            self._streams_through(others[position % len(others)], callback)
            for position in positions
        ]

    def _streams_through(self, relay: int, callback: ConnectionEventHandler) -> Iterator[int]:
        for stream in self._next:
            self._own_streams[stream] = (relay, callback)
            yield stream

    def relay_of(self, stream: int) -> str:
        """Return the name of the member that relays *stream*; empty for a direct stream."""
        return (
            self._cluster_state.name_of(self._own_streams[stream][0])
            if stream in self._own_streams
            else ""
        )

    def relay_effect(self, effect: OpenStream | SendStream | CloseStream) -> list[ConnectionEffect]:
        """Return the messages that have the relay carry out *effect*."""
        stream = effect.stream
        if stream not in self._own_streams:
            return []
        relay = self._own_streams[stream][0]
        if isinstance(effect, SendStream):
            return _data_messages(relay, stream, effect.data, back=False)
        if isinstance(effect, OpenStream):
            address = f"{effect.host} {effect.port}".encode()
            return [Report(Relayed(relay, stream, back=False, step=RelayStep.OPEN, data=address))]
        del self._own_streams[stream]
        return [Report(Relayed(relay, stream, back=False, step=RelayStep.CLOSE, data=b""))]

    def on_message(self, sender: int, message: Relayed, now: Now) -> list[ConnectionEffect]:
        """Handle a message about a relayed stream, if it is for this member."""
        if message.node != self._cluster_state.me:
            return []
        key = (sender, message.stream, message.back)
        if message.step is RelayStep.PIECE:
            self._pieces.setdefault(key, []).append(message.data)
            return []
        data = b"".join((*self._pieces.pop(key, ()), message.data))
        if message.back:
            return self._on_relay_reply(message.stream, message.step, data, now)
        return self._serve((sender, message.stream), message.step, data)

    def _on_relay_reply(
        self, stream: int, step: RelayStep, data: bytes, now: Now
    ) -> list[ConnectionEffect]:
        if stream not in self._own_streams:
            return []
        callback = self._own_streams[stream][1]
        if step is RelayStep.OPEN:
            return callback(StreamOpened(stream, data.decode(), False), now)
        if step is RelayStep.DATA:
            return callback(StreamData(stream, data), now)
        del self._own_streams[stream]
        return callback(StreamClosed(stream, data.decode()), now)

    def _serve(self, key: tuple[int, int], step: RelayStep, data: bytes) -> list[ConnectionEffect]:
        if step is RelayStep.OPEN:
            host, _, port = data.decode().rpartition(" ")
            self._served_streams[key] = next(self._numbers(partial(self._forward_to_owner, key)))
            return [OpenStream(self._served_streams[key], host, int(port))]
        if key not in self._served_streams:
            return []
        if step is RelayStep.DATA:
            return [SendStream(self._served_streams[key], data)]
        return [CloseStream(self._served_streams.pop(key))]

    def _forward_to_owner(
        self, key: tuple[int, int], event: StreamEvent, _now: Now
    ) -> list[ConnectionEffect]:
        if key not in self._served_streams:
            return [CloseStream(event.stream)] if isinstance(event, StreamOpened) else []
        if isinstance(event, StreamData):
            return _data_messages(*key, event.data, back=True)
        if isinstance(event, StreamOpened):
            return [Report(Relayed(*key, True, RelayStep.OPEN, event.peer.encode()))]
        del self._served_streams[key]
        return [Report(Relayed(*key, True, RelayStep.CLOSE, event.reason.encode()))]

    def view_changed(self, now: Now) -> list[ConnectionEffect]:
        """End all relayed streams, because their last messages may be lost."""
        effects: list[ConnectionEffect] = [
            CloseStream(served) for served in self._served_streams.values()
        ]
        self._served_streams.clear()
        self._pieces.clear()
        for stream, (_, callback) in list(self._own_streams.items()):
            # Close it at the relay too, because its request may arrive in the new view.
            effects += self.relay_effect(CloseStream(stream))
            effects += callback(StreamClosed(stream, "the cluster membership has changed"), now)
        return effects


def _data_messages(node: int, stream: int, data: bytes, *, back: bool) -> list[ConnectionEffect]:
    """Return the messages that bring *data* to *node*."""
    *first, last = (data[offset : offset + PIECE] for offset in range(0, len(data) or 1, PIECE))
    steps = [*((RelayStep.PIECE, piece) for piece in first), (RelayStep.DATA, last)]
    return [Report(Relayed(node, stream, back, step, piece)) for step, piece in steps]
