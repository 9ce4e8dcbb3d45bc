"""The sockets of the *direct path*, on which process group messages bypass the heartbeat process.

Cluster traffic normally passes through the heartbeat process (*heart*). It also binds one extra
socket for each link, and passes it to the main process, which uses it here.
"""

import asyncio
import socket
from collections.abc import Callable, Sequence
from typing import Final

from pcsx.daemon.io.children import boottime_ms
from pcsx.daemon.io.link import DATAGRAM_MAX, send_all
from pcsx.ring.transport.direct import DirectPath
from pcsx.ring.transport.frames import DirectSessions, PeerMessage, ToHeart

READS_MAX: Final = 64
"""The maximum number of datagrams read from each link in one loop iteration."""


class DirectSockets:
    """Sends and receives the packets of `DirectPath`. *take* gets each batch of messages."""

    def __init__(self, take: Callable[[list[PeerMessage]], None]) -> None:
        self.path = DirectPath()
        self._on_messages = take
        self._links: dict[int, socket.socket] = {}

    def use(self, frame: DirectSessions, descriptors: list[int]) -> None:
        """Use the sessions of *frame*, and the sockets *descriptors* of its links."""
        self.close()
        loop = asyncio.get_running_loop()
        # The kernel passes fewer descriptors to a process that has reached its limit.
        for link, descriptor in zip(frame.links, descriptors, strict=False):
            self._links[link] = socket.socket(fileno=descriptor)
            self._links[link].setblocking(False)
            loop.add_reader(descriptor, self._read, link)
        self.path.use(frame)

    def close(self) -> None:
        """Close the sockets."""
        for link_socket in self._links.values():
            asyncio.get_running_loop().remove_reader(link_socket.fileno())
            link_socket.close()
        self._links.clear()

    def send(self, nodes: Sequence[int], payload: bytes) -> list[ToHeart]:
        """Send *payload* to *nodes*; return the frames that must go through the heart.

        A packet that cannot be sent here is later retransmitted through the heart.
        """
        messages, frames = self.path.send(nodes, payload)
        for link, address, packets in messages:
            try:
                send_all(self._links[link], packets, address)
            except KeyError, OSError:
                continue
        return frames

    def _read(self, link: int) -> None:
        messages = []
        now_ms = boottime_ms()
        for _ in range(READS_MAX):
            try:
                data = self._links[link].recv(DATAGRAM_MAX)
            except OSError:
                break
            if (message := self.path.receive(link, data, now_ms)) is not None:
                messages.append(message)
        if messages:
            self._on_messages(messages)
