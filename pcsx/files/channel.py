"""An encrypted connection to a node's file service, which carries JSON messages and bulk data.

The service sends a random challenge. The caller has its own daemon turn that into a key, which
needs the permission to run code, and is useless for any other connection. A Noise handshake then
proves that both ends know the key.
"""

import json
import os
import socket
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Final, Self

from pcsx.common.file_access import CHALLENGE_BYTES, GREETING
from pcsx.errors import ErrorJson, Failed, PcsxError, from_json
from pcsx.protocol import HEADER
from pcsx.ring.transport.curves import BadMessage, P256KeyPair
from pcsx.ring.transport.tcp_handshake import TcpHandshake
from pcsx.text.typed_json import decode

HANDSHAKE_TIMEOUT_S: Final = 20.0
"""It includes the start of the file service, on a machine that may be busy."""
SILENCE_S: Final = 20
"""After this time without an acknowledgement from the other machine, a connection fails."""

_HANDSHAKE_BYTES_MAX: Final = 1024
_FRAME_BYTES_MAX: Final = 8 << 20

# The first byte of a frame is its kind.
_MESSAGE: Final = b"m"
_DATA: Final = b"d"
_PROGRESS: Final = b"p"
_ERROR: Final = b"e"

type KeyMaker = Callable[[bytes], bytes]
"""Returns the key for a challenge."""


class ConnectionLost(Failed):
    """The other node cannot be reached any more. Trying again may help."""


class Channel:
    """A connection to *peer*. Its methods raise `ConnectionLost`, or the error that the peer sent.

    One thread may receive while others send.
    """

    def __init__(self, connection: socket.socket, peer: str) -> None:
        self.peer = peer
        self.on_progress: Callable[[str], None] = lambda _text: None
        self._socket = connection
        self._reader = connection.makefile("rb")
        self._sending = threading.Lock()
        self._noise: TcpHandshake

        connection.settimeout(HANDSHAKE_TIMEOUT_S)
        if connection.family != socket.AF_UNIX:
            _watch_for_silence(connection)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        # This also wakes a thread that is receiving.
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._reader.close()
        self._socket.close()

    def tolerate_slow_reader(self) -> None:
        """Let the peer stop reading for any time, as a pager does."""
        if self._socket.family != socket.AF_UNIX:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 0)

    # The handshake

    def open_as_caller(self, make_key: KeyMaker) -> None:
        self._write(GREETING)
        challenge = self._read(_HANDSHAKE_BYTES_MAX)
        if len(challenge) != CHALLENGE_BYTES:
            raise ConnectionLost(f"{self.peer} has not answered as a file service")
        self._shake_hands(make_key(challenge), is_caller=True)

    def open_as_service(self, make_key: KeyMaker) -> None:
        """Continue after the greeting, which the daemon has read."""
        challenge = os.urandom(CHALLENGE_BYTES)
        self._write(challenge)
        self._shake_hands(make_key(challenge), is_caller=False)

    def _shake_hands(self, key: bytes, *, is_caller: bool) -> None:
        # Only the shared key identifies the peer. P-256 is allowed in FIPS mode too.
        static = P256KeyPair.generate(os.urandom)
        self._noise = TcpHandshake(
            GREETING, opener=is_caller, static=static, shared=key, entropy=os.urandom
        )

        try:
            if is_caller:
                self._write(self._noise.start())
            while not self._noise.is_open:
                for reply in self._noise.take(self._read(_HANDSHAKE_BYTES_MAX)):
                    self._write(reply)
        except BadMessage:
            raise ConnectionLost(f"{self.peer} does not have this cluster's key") from None
        self._socket.settimeout(None)

    # Sending

    def send(self, message: Mapping[str, object]) -> None:
        self._send_frame(_MESSAGE, json.dumps(message).encode())

    def send_data(self, chunk: bytes) -> None:
        self._send_frame(_DATA, chunk)

    def send_stream(self, chunks: Iterable[bytes]) -> None:
        """Send *chunks*, and then the empty one at which `receive_stream` ends."""
        for chunk in filter(None, chunks):
            self.send_data(chunk)
        self.send_data(b"")

    def send_progress(self, text: str) -> None:
        self._send_frame(_PROGRESS, text.encode(errors="replace"))

    def send_error(self, error: PcsxError) -> None:
        self._send_frame(_ERROR, json.dumps(error.to_json()).encode())

    def _send_frame(self, kind: bytes, payload: bytes) -> None:
        with self._sending:
            self._write(self._noise.seal(kind + payload))

    def _write(self, data: bytes) -> None:
        try:
            self._socket.sendall(HEADER.pack(len(data)) + data)
        except OSError as error:
            raise self._describe_loss(error) from None

    # Receiving

    def receive[T](self, kind: type[T]) -> T:
        """Return the next message, which must be a *kind*."""
        payload = self._receive_frame(_MESSAGE)
        try:
            return decode(kind, json.loads(payload))
        except ValueError:  # its text might quote a secret
            raise Failed(f"{self.peer} has sent an invalid message") from None

    def receive_stream(self) -> Iterator[bytes]:
        while chunk := self._receive_frame(_DATA):
            yield chunk

    def _receive_frame(self, expected: bytes) -> bytes:
        while True:
            try:
                frame = self._noise.unseal(self._read(_FRAME_BYTES_MAX))
            except BadMessage:
                raise ConnectionLost(f"the data from {self.peer} was damaged on its way") from None

            kind = frame[:1]
            payload = frame[1:]
            if kind == expected:
                return payload
            if kind == _ERROR:
                raise from_json(decode(ErrorJson, json.loads(payload)))
            if kind != _PROGRESS:
                raise Failed(f"{self.peer} has sent an unexpected message")
            self.on_progress(payload.decode(errors="replace"))

    def _read(self, limit: int) -> bytes:
        (length,) = HEADER.unpack(self._read_exactly(HEADER.size))
        if length > limit:
            raise ConnectionLost(f"{self.peer} has sent an oversized message")
        return self._read_exactly(length)

    def _read_exactly(self, length: int) -> bytes:
        try:
            data = self._reader.read(length)
        except (OSError, ValueError) as error:  # the latter after `close` in another thread
            raise self._describe_loss(error) from None

        if len(data) < length:
            raise ConnectionLost(f"{self.peer} has closed the connection")
        return data

    def _describe_loss(self, error: Exception) -> ConnectionLost:
        reason = getattr(error, "strerror", None) or error
        return ConnectionLost(f"the connection to {self.peer} was lost ({reason})")


type Handler = Callable[[Channel], None]
"""Reads the arguments of one kind of request, and answers it."""


def build_handler[T](kind: type[T], serve: Callable[[Channel, T], None]) -> Handler:
    return lambda channel: serve(channel, channel.receive(kind))


def _watch_for_silence(connection: socket.socket) -> None:
    """Without this, a caller would wait forever for a machine that has lost its power."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        (socket.TCP_NODELAY, 1),
        (socket.TCP_KEEPIDLE, SILENCE_S // 4),
        (socket.TCP_KEEPINTVL, SILENCE_S // 4),
        (socket.TCP_KEEPCNT, 3),
        (socket.TCP_USER_TIMEOUT, SILENCE_S * 1000),
    ):
        connection.setsockopt(socket.IPPROTO_TCP, option, value)
