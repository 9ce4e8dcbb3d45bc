"""TCP streams of whole messages, for the lobby, joining and bulk transfer.

Peers are not trusted here: this file reads bytes up to a bound, and the callers check them. Each
message has a length of four bytes, then its data.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
from collections.abc import Callable
from typing import Final

from pcsx.daemon.effects import CloseStream, OpenStream, SendStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.protocol import HEADER

MAX_MESSAGE: Final = 64 << 20
MAX_STREAMS: Final = 128
"""Most streams that other machines may have opened."""
IDLE_S: Final = 300.0
FIRST_S: Final = 20.0
"""Longest time in seconds until the first message of an incoming stream."""
SMALL: Final = 16 << 10
"""Incoming messages up to this many bytes are always read. A handshake needs less than 1 KiB."""
INCOMING_MAX: Final = 4 << 20
"""Most bytes of all larger incoming messages that are being read.

Any host can send such messages before it is authenticated. Large data uses streams that this node
opened.
"""

Feed = Callable[[StreamOpened | StreamData | StreamClosed], None]


class Streams:
    """All TCP streams of this daemon.

    The brain numbers outgoing streams with even numbers, from 2 on.
    """

    def __init__(self, feed: Feed, *, message_max: int = MAX_MESSAGE) -> None:
        self._feed = feed
        self._message_max = message_max
        self._writers: dict[int, asyncio.StreamWriter] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._server: asyncio.Server | None = None
        self._next = 1
        self._incoming = 0
        """Total size of the incoming messages over `SMALL` that are being read."""

    async def listen(self, host: str, port: int) -> None:
        """Accept streams at (*host*, *port*); raise OSError if that cannot be bound."""
        self._server = await asyncio.start_server(self._accepted, host or None, port, limit=1 << 16)

    async def stop(self) -> None:
        """Close all streams."""
        if self._server is not None:
            self._server.close()
        for task in list(self._tasks):
            task.cancel()
        for writer in self._writers.values():
            writer.close()

    def hang_up(self) -> None:
        """Close all open streams, and go on listening."""
        for stream in list(self._writers):
            self.perform(CloseStream(stream))

    def perform(self, effect: OpenStream | SendStream | CloseStream) -> None:
        """Open, write to or close a stream, without waiting."""
        match effect:
            case OpenStream():
                task = asyncio.get_running_loop().create_task(self._open(effect))
                self._tasks.add(task)
                task.add_done_callback(self._tasks.discard)
            case SendStream(stream, data):
                if (writer := self._writers.get(stream)) is not None:
                    writer.write(HEADER.pack(len(data)) + data)
            case CloseStream(stream):
                if (writer := self._writers.pop(stream, None)) is not None:
                    writer.close()

    async def _open(self, order: OpenStream) -> None:
        try:
            async with asyncio.timeout(order.timeout_ms / 1000):
                reader, writer = await asyncio.open_connection(order.host, order.port)
        except TimeoutError:
            self._feed(StreamClosed(order.stream, "ETIMEDOUT"))
            return
        except OSError as error:
            reason = errno.errorcode.get(error.errno or 0, str(error))
            self._feed(StreamClosed(order.stream, reason))
            return
        except (OverflowError, UnicodeError):  # a port above 65535, an invalid name
            self._feed(StreamClosed(order.stream, "EINVAL"))
            return
        await self._serve(order.stream, reader, writer, incoming=False)

    async def _accepted(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if sum(stream % 2 for stream in self._writers) >= MAX_STREAMS:
            writer.close()
            return
        stream, self._next = self._next, self._next + 2
        await self._serve(stream, reader, writer, incoming=True)

    async def _serve(
        self,
        stream: int,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        *,
        incoming: bool,
    ) -> None:
        self._writers[stream] = writer
        peer = writer.get_extra_info("peername") or ("?",)
        self._feed(StreamOpened(stream, str(peer[0]), incoming))
        reason, idle_s = "", FIRST_S if incoming else IDLE_S
        try:
            while True:
                async with asyncio.timeout(idle_s):
                    (length,) = HEADER.unpack(await reader.readexactly(HEADER.size))
                    reserved = length if incoming and length > SMALL else 0
                    if length > self._message_max or self._incoming + reserved > INCOMING_MAX:
                        reason = "EMSGSIZE"
                        break
                    self._incoming += reserved
                    try:
                        data = await reader.readexactly(length)
                    finally:
                        self._incoming -= reserved
                self._feed(StreamData(stream, data))
                idle_s = IDLE_S
        except asyncio.IncompleteReadError:
            pass
        except TimeoutError:
            reason = "ETIMEDOUT"
        except OSError as error:  # such as an unreachable host
            reason = errno.errorcode.get(error.errno or 0, "")
        finally:
            self._writers.pop(stream, None)
            writer.close()
            with contextlib.suppress(RuntimeError):
                self._feed(StreamClosed(stream, reason))
