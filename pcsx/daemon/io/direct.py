"""The brain's sockets of the direct path, one for each link. The heart binds and passes them."""

from __future__ import annotations

import asyncio
import select
import socket
from collections.abc import Callable
from functools import partial
from typing import Final

from pcsx.daemon.io.children import boottime_ms
from pcsx.daemon.io.link import DATAGRAM_MAX, send_all
from pcsx.daemon.io.prompt_loop import read_promptly
from pcsx.ring.port import FromHeart
from pcsx.ring.transport.direct import DirectPath
from pcsx.ring.transport.frames import DirectSessions, ToHeart, Transmit

BUDGET: Final = 64
"""Most datagrams read from each link in one turn of the loop."""


class DirectSockets:
    """Carries the packets of `DirectPath`. *feed* gets each message that arrives.

    *then* is called after the messages that have arrived together.
    """

    def __init__(self, feed: Callable[[FromHeart], None], then: Callable[[], None]) -> None:
        self.path = DirectPath()
        self._feed, self._then = feed, then
        self._links: dict[int, socket.socket] = {}
        self._readers: dict[int, tuple[Callable[[int], bytes], Callable[[int], object]]] = {}
        """By link: the calls that read a datagram, and that look for one."""

    def use(self, frame: DirectSessions, descriptors: list[int]) -> None:
        """Use the sessions of *frame*, and the sockets *descriptors* of its links."""
        self.close()
        loop = asyncio.get_running_loop()
        # The kernel passes fewer descriptors to a process that has too many.
        for link, descriptor in zip(frame.links, descriptors, strict=False):
            self._links[link] = socket.socket(fileno=descriptor)
            self._links[link].setblocking(False)
            poll = select.poll()
            poll.register(descriptor, select.POLLIN)
            self._readers[link] = self._links[link].recv, poll.poll
            loop.add_reader(descriptor, self._read, link)
            read_promptly(descriptor, partial(self._read, link))
        self.path.use(frame)

    def close(self) -> None:
        """Close the sockets."""
        for each in self._links.values():
            asyncio.get_running_loop().remove_reader(each.fileno())
            read_promptly(each.fileno(), None)
            each.close()
        self._links.clear()
        self._readers.clear()

    def send(self, frame: Transmit) -> list[ToHeart]:
        """Send the packets of *frame*; return the frames for the heart.

        A packet that cannot be sent is repeated through the heart.
        """
        messages, frames = self.path.send(frame)
        for link, address, packets in messages:
            try:
                send_all(self._links[link], packets, address)
            except (KeyError, OSError):
                continue
        return frames

    def _read(self, link: int) -> None:
        (receive, has_more), now_ms = self._readers[link], boottime_ms()
        for _ in range(BUDGET):
            try:
                data = receive(DATAGRAM_MAX)
            except OSError:
                break
            message = self.path.receive(link, data, now_ms)
            if message is not None:
                self._feed(FromHeart(message))
                if not has_more(0):  # cheaper than the error of another read
                    break
        self._then()
