"""TCP streams of length-prefixed messages, used for joining and for snapshots.

This module only enforces size limits; the callers validate the data. The peer of an incoming stream
is a stranger (unauthenticated) until `TrustStream`. Strangers have separate connection and memory
limits, so they cannot exhaust those of authenticated peers.
"""

import asyncio
import contextlib
import errno
import socket
import struct
from collections import Counter
from collections.abc import Callable
from itertools import count
from typing import Final

from pcsx.common.file_access import GREETING
from pcsx.daemon.effects import CloseStream, OpenStream, SendStream, TrustStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.daemon.joining.survey import is_numeric
from pcsx.protocol import HEADER

MAX_MESSAGE: Final = 64 << 20
STRANGERS_MAX: Final = 128
"""The maximum number of strangers' streams. Beyond it, the oldest stream from the address with the
most streams is closed.
"""
STRANGER_MESSAGES_MAX: Final = 8
"""The maximum messages from a stranger on one stream: a handshake and a refused request."""
TRUSTED_MAX: Final = 512
"""The maximum authenticated streams from one address. Further ones count as strangers."""
IDLE_S: Final = 300.0
FIRST_MESSAGE_S: Final = 20.0
"""How long to wait for the first message of an incoming stream, in seconds."""
SMALL: Final = 16 << 10
"""Strangers' messages up to this many bytes are always read. A handshake needs under 1 KiB."""
INCOMING_MAX: Final = 4 << 20
"""The maximum total bytes of strangers' larger messages that are being read."""
_NUMERIC: Final = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV
_SEGMENTS_SENT: Final = struct.Struct("136xI")
"""The field `tcpi_segs_out` of Linux's `struct tcp_info`."""

type Feed = Callable[[StreamOpened | StreamData | StreamClosed], None]


class Streams:
    """All TCP streams of this daemon.

    Outgoing streams have even numbers, which the caller assigns. Incoming ones get odd numbers
    here.
    """

    def __init__(
        self,
        feed: Feed,
        *,
        message_max: int = MAX_MESSAGE,
        to_file_service: Callable[[int], None] = lambda _descriptor: None,
    ) -> None:
        self._feed = feed
        self._to_file_service = to_file_service
        self._message_max = message_max
        self._writers: dict[int, asyncio.StreamWriter] = {}
        self._strangers: dict[int, str] = {}
        """The address of each stranger by its stream, the oldest first."""
        self._trusted: dict[int, str] = {}
        """The peer's address for each authenticated incoming stream."""
        self._tasks: set[asyncio.Task[None]] = set()
        self._server: asyncio.Server | None = None
        self._next_stream = 1
        self._incoming_bytes = 0
        """Total size of strangers' messages over `SMALL` that are being read."""

    async def listen(self, host: str, port: int) -> None:
        """Accept streams at (*host*, *port*); raise OSError if that cannot be bound."""
        self._server = await asyncio.start_server(
            self._on_accept, host or None, port, limit=1 << 16
        )

    async def stop(self) -> None:
        """Close all streams."""
        if self._server is not None:
            self._server.close()
        for task in list(self._tasks):
            task.cancel()
        for writer in self._writers.values():
            writer.close()

    def hang_up(self) -> None:
        """Close all open streams, but keep listening."""
        for stream in list(self._writers):
            self.perform(CloseStream(stream))

    def perform(self, effect: OpenStream | SendStream | TrustStream | CloseStream) -> None:
        """Open, write to, trust or close a stream, without waiting."""
        match effect:
            case OpenStream():
                task = asyncio.get_running_loop().create_task(self._open(effect))
                self._tasks.add(task)
                task.add_done_callback(self._tasks.discard)
            case SendStream(stream, data):
                if (writer := self._writers.get(stream)) is not None:
                    writer.write(HEADER.pack(len(data)) + data)
                    if writer.transport.get_write_buffer_size() > 2 * self._message_max:
                        self._abort(stream)  # the other end is not reading
            case TrustStream(stream):
                host = self._strangers.get(stream)
                if host is not None and Counter(self._trusted.values())[host] < TRUSTED_MAX:
                    self._trusted[stream] = self._strangers.pop(stream)
            case CloseStream(stream):
                if (writer := self._writers.pop(stream, None)) is not None:
                    writer.close()

    def _abort(self, stream: int) -> None:
        """Close *stream* at once, without its unsent data."""
        self._strangers.pop(stream, None)
        if (writer := self._writers.pop(stream, None)) is not None:
            writer.transport.abort()

    async def _open(self, order: OpenStream) -> None:
        try:
            async with asyncio.timeout(order.timeout_ms / 1000):
                connection = await (_probe if order.is_probe else _connect)(order.host, order.port)
        except TimeoutError:
            self._feed(StreamClosed(order.stream, "ETIMEDOUT"))
            return
        except OSError as error:
            reason = errno.errorcode.get(error.errno or 0, str(error))
            self._feed(StreamClosed(order.stream, reason))
            return
        except OverflowError, ValueError:  # a port above 65535, an invalid name
            self._feed(StreamClosed(order.stream, "EINVAL"))
            return
        if connection:
            await self._serve(order.stream, *connection, incoming=False)
        else:  # a probe has found the port open, and leaves no connection
            self._feed(StreamOpened(order.stream, order.host, False))
            self._feed(StreamClosed(order.stream))

    async def _on_accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if len(self._strangers) >= STRANGERS_MAX:
            # Close the oldest stream of the address that has the most.
            counts = Counter(self._strangers.values())
            self._abort(
                max(self._strangers, key=lambda candidate: counts[self._strangers[candidate]])
            )

        stream = self._next_stream
        self._next_stream = self._next_stream + 2
        self._strangers[stream] = _host_of(writer)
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
        local = str((writer.get_extra_info("sockname") or ("",))[0])
        self._feed(StreamOpened(stream, _host_of(writer), incoming, local))

        reason = ""
        idle_s = FIRST_MESSAGE_S if incoming else IDLE_S
        try:
            for number in count(1):
                async with asyncio.timeout(idle_s):
                    (length,) = HEADER.unpack(await reader.readexactly(HEADER.size))
                    is_stranger = incoming and stream not in self._trusted
                    reserved = length if is_stranger and length > SMALL else 0
                    if is_stranger and number > STRANGER_MESSAGES_MAX:
                        reason = "EACCES"
                        break
                    if length > self._message_max or self._incoming_bytes + reserved > INCOMING_MAX:
                        reason = "EMSGSIZE"
                        break

                    self._incoming_bytes += reserved
                    try:
                        data = await reader.readexactly(length)
                    finally:
                        self._incoming_bytes -= reserved

                # The caller now waits for an answer, so no data is left in this process's buffer.
                if incoming and number == 1 and data == GREETING:
                    self._to_file_service(writer.get_extra_info("socket").fileno())
                    break

                self._feed(StreamData(stream, data))
                idle_s = IDLE_S
        except asyncio.IncompleteReadError:
            pass
        except TimeoutError:
            reason = "ETIMEDOUT"
            writer.transport.abort()
        except OSError as error:  # such as an unreachable host
            reason = errno.errorcode.get(error.errno or 0, "")
        finally:
            for streams in (self._writers, self._strangers, self._trusted):
                streams.pop(stream, None)
            writer.close()
            with contextlib.suppress(RuntimeError):
                self._feed(StreamClosed(stream, reason))


async def _probe(address: str, port: int) -> None:
    """Begin a handshake, and reset it in place of its last ACK; raise if *port* is not open.

    The server never sees such a connection. It would log a complete one, and MariaDB blocks a host
    after 100 of them.
    """
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
        probe.setblocking(False)
        probe.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 1)  # delays that ACK
        await asyncio.get_running_loop().sock_connect(probe, (address, port))

        # On a busy node, the ACK may have left. A reset would then reach the program as an error.
        info = probe.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _SEGMENTS_SENT.size)
        if _SEGMENTS_SENT.unpack(info) == (1,):
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


async def _connect(host: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect to the first address of *host* that accepts, or raise the error of one of them.

    asyncio would merge the errors into a text without an errno. A refusal must be recognizable: it
    shows that a remote node's machine is up, and may still be running its resources.
    """
    if is_numeric(host):
        return await asyncio.open_connection(host, port)
    records = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    errors: list[OSError] = []
    for *_, address in records:
        numeric_host, _port = socket.getnameinfo(address, _NUMERIC)  # keeps an IPv6 scope
        try:
            return await asyncio.open_connection(numeric_host, port)
        except OSError as error:
            errors.append(error)
    raise next((error for error in errors if error.errno == errno.ECONNREFUSED), errors[0])


def _host_of(writer: asyncio.StreamWriter) -> str:
    return str((writer.get_extra_info("peername") or ("?",))[0])
