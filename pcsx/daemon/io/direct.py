"""The brain's sockets of the direct path, one for each link. The heart binds and passes them."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from pcsx.daemon.io.children import boottime_ms
from pcsx.daemon.io.link import DATAGRAM_MAX, send_all
from pcsx.daemon.io.quick_loop import read_quickly
from pcsx.ring.transport.direct import DirectPath
from pcsx.ring.transport.frames import DirectSessions, PeerMessage, ToHeart

BUDGET: Final = 64
"""Most datagrams read from each link in one turn of the loop."""


class DirectSockets:
    """Carries the packets of `DirectPath`.

    *take* gets each message that arrives, and the time. It returns whether it has handled the
    message; if it has only queued it, the messages behind it are read too.
    """

    def __init__(self, take: Callable[[PeerMessage, int], bool]) -> None:
        self.path = DirectPath()
        self._take = take
        self._links: dict[int, socket.socket] = {}

    def use(self, frame: DirectSessions, descriptors: list[int]) -> None:
        """Use the sessions of *frame*, and the sockets *descriptors* of its links."""
        self.close()
        loop = asyncio.get_running_loop()
        # The kernel passes fewer descriptors to a process that has too many.
        for link, descriptor in zip(frame.links, descriptors, strict=False):
            self._links[link] = socket.socket(fileno=descriptor)
            self._links[link].setblocking(False)
            read = partial(self._read, link, self._links[link].recv)
            loop.add_reader(descriptor, lambda read=read: read(boottime_ms()))  # type: ignore[misc]
            read_quickly(descriptor, read)
        self.path.use(frame)

    def close(self) -> None:
        """Close the sockets."""
        for each in self._links.values():
            asyncio.get_running_loop().remove_reader(each.fileno())
            read_quickly(each.fileno(), None)
            each.close()
        self._links.clear()

    def send(self, nodes: Sequence[int], payload: bytes) -> list[ToHeart]:
        """Send *payload* to *nodes*; return the frames for the heart.

        A packet that cannot be sent is repeated through the heart.
        """
        messages, frames = self.path.send(nodes, payload)
        for link, address, packets in messages:
            try:
                send_all(self._links[link], packets, address)
            except (KeyError, OSError):
                continue
        return frames

    def _read(self, link: int, receive: Callable[[int], bytes], now_ms: int) -> None:
        for _ in range(BUDGET):
            try:
                data = receive(DATAGRAM_MAX)
            except OSError:
                return
            message = self.path.receive(link, data, now_ms)
            if message is not None and self._take(message, now_ms):
                return
