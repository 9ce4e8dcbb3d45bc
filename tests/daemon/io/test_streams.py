"""TCP streams deliver whole messages, and an unknown peer cannot exhaust the memory."""

import asyncio
import socket
from collections.abc import Awaitable, Callable

import pytest

from pcsx.daemon.effects import OpenStream, SendStream, TrustStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.daemon.io.streams import (
    INCOMING_MAX,
    SMALL,
    STRANGER_MESSAGES_MAX,
    STRANGERS_MAX,
    Streams,
)
from pcsx.protocol import HEADER

Event = StreamOpened | StreamData | StreamClosed


class Server:
    """Streams that listen on loopback, and what they told."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.streams = Streams(self.events.append)
        self.port = 0

    async def start(self) -> None:
        await self.streams.listen("127.0.0.1", 0)
        assert self.streams._server is not None
        self.port = self.streams._server.sockets[0].getsockname()[1]

    async def until(self, question: Callable[[], bool]) -> None:
        async with asyncio.timeout(20):
            while not question():  # noqa: ASYNC110 (it asks about what others change)
                await asyncio.sleep(0.005)

    def of(self, kind: type[Event]) -> list[Event]:
        return [event for event in self.events if isinstance(event, kind)]


def serve(act: Callable[[Server], Awaitable[None]]) -> None:
    async def run() -> None:
        server = Server()
        await server.start()
        try:
            await act(server)
        finally:
            await server.streams.stop()

    asyncio.run(run())


def test_strangers_get_a_few_megabytes_together_and_no_more():
    async def act(server: Server) -> None:
        writers = []
        for _ in range(6):
            _, writer = await asyncio.open_connection("127.0.0.1", server.port)
            writer.write(HEADER.pack(1 << 20) + b"x" * 1000)
            writers.append(writer)
        await server.until(lambda: len(server.of(StreamClosed)) == 2)
        assert {event.reason for event in server.of(StreamClosed)} == {"EMSGSIZE"}  # type: ignore[union-attr]
        assert server.streams._incoming_bytes == INCOMING_MAX
        _, small = await asyncio.open_connection("127.0.0.1", server.port)
        small.write(HEADER.pack(SMALL) + b"x" * SMALL)
        await server.until(lambda: len(server.of(StreamData)) == 1)
        for writer in (*writers, small):
            writer.close()
        await server.until(lambda: len(server.of(StreamClosed)) == 7)
        assert server.streams._incoming_bytes == 0

    serve(act)


def test_a_stream_that_this_node_opened_brings_large_messages():
    async def act(server: Server) -> None:
        other: list[Event] = []
        client = Streams(other.append)
        client.perform(OpenStream(2, "127.0.0.1", server.port, 5000))
        await server.until(lambda: bool(server.of(StreamOpened)))
        data = b"x" * (3 * INCOMING_MAX)
        server.streams.perform(SendStream(1, data))
        await server.until(lambda: any(isinstance(event, StreamData) for event in other))
        assert StreamData(2, data) in other
        await client.stop()

    serve(act)


def test_strangers_take_no_place_of_known_machines_or_of_other_addresses():
    async def act(server: Server) -> None:
        async def connect(source: str) -> asyncio.StreamWriter:
            before = len(server.of(StreamOpened))
            _, writer = await asyncio.open_connection(
                "127.0.0.1", server.port, local_addr=(source, 0)
            )
            await server.until(lambda: len(server.of(StreamOpened)) > before)
            return writer

        known = await connect("127.0.0.9")
        other = await connect("127.0.0.2")
        server.streams.perform(TrustStream(1))
        idle = [await connect("127.0.0.9") for _ in range(STRANGERS_MAX + 1)]
        await server.until(lambda: len(server.of(StreamClosed)) == 2)
        assert {event.stream for event in server.of(StreamClosed)} == {5, 7}
        known.write(HEADER.pack(2 * INCOMING_MAX) + b"x" * 2 * INCOMING_MAX)
        other.write(HEADER.pack(0) * 1000)
        await server.until(lambda: StreamClosed(3, "EACCES") in server.events)
        await server.until(lambda: len(server.of(StreamData)) == STRANGER_MESSAGES_MAX + 1)
        for writer in (known, other, *idle):
            writer.close()

    serve(act)


@pytest.mark.parametrize("is_listening", [False, True])
def test_name_with_two_addresses_is_refused_only_if_neither_listens(monkeypatch, is_listening):
    async def act(server: Server) -> None:
        with socket.socket() as first, socket.socket() as second:
            first.bind(("127.0.0.2", 0))
            port = first.getsockname()[1]
            second.bind(("127.0.0.3", port))
            if is_listening:
                second.listen()
            records = [
                (socket.AF_INET, socket.SOCK_STREAM, 6, "", end.getsockname())
                for end in (first, second)
            ]
            monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: records)
            server.streams.perform(OpenStream(2, "remote1.invalid", port, timeout_ms=20_000))
            await server.until(lambda: bool(server.events))
        opened = StreamOpened(2, "127.0.0.3", False, "127.0.0.1")
        refused = StreamClosed(2, "ECONNREFUSED")
        assert server.events[0] == (opened if is_listening else refused)

    serve(act)


def test_probe_tells_an_open_port_from_a_closed_one_and_always_ends():
    async def act(server: Server) -> None:
        with socket.create_server(("127.0.0.1", 0)) as listening, socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            for stream, target in ((2, listening), (4, closed)):
                server.streams.perform(OpenStream(stream, *target.getsockname(), 20_000, True))
            await server.until(lambda: len(server.of(StreamClosed)) == 2)
        assert [event.stream for event in server.of(StreamOpened)] == [2]

    serve(act)


def test_late_probe_does_not_reset_a_connection_that_the_server_has_accepted(monkeypatch):
    async def act(server: Server) -> None:
        loop = asyncio.get_running_loop()
        connect = loop.sock_connect
        accepted = []

        async def connect_on_a_busy_node(probe, address):
            await connect(probe, address)
            accepted.append(listening.accept()[0])

        monkeypatch.setattr(loop, "sock_connect", connect_on_a_busy_node)
        with socket.create_server(("127.0.0.1", 0)) as listening:
            server.streams.perform(OpenStream(2, *listening.getsockname(), 20_000, True))
            await server.until(lambda: server.of(StreamClosed))

        with accepted[0] as connection:
            assert connection.recv(1) == b""

    serve(act)
