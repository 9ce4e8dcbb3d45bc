"""A blocking client for the local daemon's Unix socket.

`Client` is one connection. `call` sends a request from `protocol`, passes any progress messages to
a callback, and returns the response. `calls` pipelines many requests. The daemon's errors are
raised here as the same exception classes.

Applications use `Group`, `Lock`, `watch_store`, `watch_quorum` and, under `pcsx sam`, `Instance`.
"""

import contextlib
import json
import os
import select
import socket
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final, Self

from pcsx.errors import Finding, NoCluster, NotAuthorised, PcsxError, Refused, TimedOut, from_json
from pcsx.group_wire import is_json, pack_send, read_reply
from pcsx.protocol import (
    HEADER,
    MAX_MESSAGE,
    GroupJoin,
    GroupSend,
    LockAcquire,
    QuorumWatch,
    Request,
    StoreWatch,
    pack,
)
from pcsx.system.acting_user import acting_user
lazy from pcsx.replies import ProgressMessage

DEFAULT_SOCKET = "/run/pcsx/pcsx.sock"
_READ_SIZE: Final = 1 << 16
"""Size of one read. With a larger buffer, each read would map and unmap memory."""
_FOR_EVER_S: Final = 10.0 * 365 * 86400


def socket_path() -> str:
    """Return the path of the local daemon's socket: `PCSX_SOCKET`, or the default."""
    return os.environ.get("PCSX_SOCKET") or DEFAULT_SOCKET


class NotSent(Refused):
    """A read-only client (`--dry-run`) has refused to send a *request* that makes changes."""

    def __init__(self, request: Request) -> None:
        text = "this command takes effect immediately and does not support --dry-run"
        hint = "Nothing was done. Run it again without --dry-run."
        super().__init__([Finding.error("dry-run", request.do, text, hint=hint)])
        self.request = request


class Client:
    """One connection to the local daemon; use it as a context manager."""

    def __init__(
        self, path: str | None = None, timeout_s: float = 60.0, *, only_asks: bool = False
    ) -> None:
        """Connect, or raise `NoCluster` if no daemon is running and `NotAuthorised` if denied.

        With *only_asks*, the client is read-only and refuses requests that would make changes.
        """
        self._only_asks = only_asks
        self._user = acting_user()
        self.path = path or socket_path()

        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(timeout_s)
        self._timeout_s = timeout_s
        self._next_id = 1

        self._buffer = bytearray()
        """The incomplete message that has been received so far."""
        self._needed = 0
        """The minimum size of that message."""
        self._inbox: deque[dict[str, Any]] = deque()
        """Complete messages that have not been processed yet. One read may return several."""

        try:
            self._socket.connect(self.path)
        except PermissionError as error:
            self._socket.close()
            raise NotAuthorised(f"uid {os.geteuid()}", f"open {self.path}") from error
        except OSError as error:
            self._socket.close()
            advice = "Start it with systemctl start pcsx, or run pcsx daemon."
            has_unit = os.path.exists("/etc/systemd/system/pcsx.service")
            if "pcsx_binary" in sys._xoptions and not has_unit:
                advice = f"To install and start it, run: sudo {sys.argv[0]} install-unit --now"
            if self.path == os.environ.get("PCSX_SOCKET"):
                advice = (
                    "That path was taken from PCSX_SOCKET. To use this machine's daemon, run: "
                    "unset PCSX_SOCKET"
                )
            raise NoCluster(
                f"cannot connect to the pcsx daemon at {self.path} ({error.strerror or error})",
                advice,
            ) from error

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connection. The daemon still carries out the pending requests."""
        self._socket.close()

    def call[ReplyT](
        self,
        request: Request[ReplyT],
        progress: Callable[[ProgressMessage], None] | None = None,
        timeout_s: float | None = None,
    ) -> ReplyT:
        """Send *request* and return the response, passing progress messages to *progress*.

        Raise the daemon's error, `TimedOut` after *timeout_s* without a message, or `NoCluster` if
        the daemon exits.
        """
        id = self.send(request)
        self._socket.settimeout(timeout_s if timeout_s is not None else self._timeout_s)
        while True:
            message = self._receive(request.do)
            if message.get("id") != id:
                continue
            if "progress" in message:
                if progress is not None:
                    progress(message["progress"])
                continue
            if "error" in message:
                raise from_json(message["error"])
            answer: ReplyT = message["ok"]  # trusted: the daemon builds it by the same type
            return answer

    def calls(
        self, requests: Iterable[Request], *, window: int = 32
    ) -> Iterator[tuple[Request, dict[str, Any] | PcsxError]]:
        """Yield each of *requests* with its response or error, as the responses arrive.

        Up to *window* requests are in flight at a time, so that the cluster can batch them. They
        must be independent of each other, because their order is not guaranteed. Requests are taken
        from the iterator as responses arrive. Raises `TimedOut` and `NoCluster` like `call`.
        """
        unsent = iter(requests)
        in_flight: dict[int, Request] = {}
        self._socket.settimeout(self._timeout_s)

        while True:
            batch: list[bytes] = []
            while len(in_flight) < window and (request := next(unsent, None)) is not None:
                in_flight[self._next_id] = request
                batch.append(self._encode_request(request))
            if batch:
                self.write(b"".join(batch))
            if not in_flight:
                return

            # Process all received answers first, so that the next requests are sent together.
            while in_flight:
                message = self._receive("calls")
                completed = (
                    in_flight.pop(message.get("id", 0), None) if "progress" not in message else None
                )
                if completed is not None:
                    error = message.get("error")
                    yield completed, from_json(error) if error is not None else message["ok"]
                if not self.waiting:
                    break

    def send(self, request: Request) -> int:
        """Send *request* without waiting, and return its id."""
        id = self._next_id
        self.write(self._encode_request(request))
        return id

    def _encode_request(self, request: Request) -> bytes:
        if self._only_asks and not request.only_reads:
            raise NotSent(request)
        id = self._next_id
        self._next_id = self._next_id + 1
        if isinstance(request, GroupSend):
            return pack_send(id, request)
        message = request.to_json()
        return pack({"id": id, **(message if self._user is None else self._user.wrap(message))})

    def write(self, data: bytes) -> None:
        """Send *data*, one or more packed requests, without waiting for answers."""
        try:
            # Unlike `sendall`, this saves a system call by not polling the socket first.
            sent = os.write(self._socket.fileno(), data)
        except BlockingIOError, BrokenPipeError, ConnectionResetError:
            sent = 0
        if sent < len(data):
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                self._socket.sendall(data[sent:])

    @property
    def waiting(self) -> bool:
        """Whether a complete message has already been received and buffered."""
        return bool(self._inbox)

    def fileno(self) -> int:
        """Return the file descriptor to wait for, while no message is `waiting`."""
        return self._socket.fileno()

    def take_arrived(self) -> None:
        """Read the data that has arrived, up to 64 KiB, without waiting; see `waiting`."""
        self._inbox += map(decoded, self.arrived())

    def arrived(self) -> list[bytes]:
        """Like `take_arrived`, but return the complete messages without decoding them."""
        if self._socket.gettimeout() is None:
            self._socket.settimeout(self._timeout_s)  # with a timeout, the socket does not block
        try:
            chunk = os.read(self._socket.fileno(), _READ_SIZE)
        except BlockingIOError:
            return []
        except ConnectionResetError:
            chunk = b""
        return self._split_messages(chunk)

    def receive(self, what: str, timeout_s: float | None = None) -> dict[str, Any]:
        """Return the next message for any request. *what* describes the request in errors."""
        if self._inbox:
            return self._inbox.popleft()
        if self._socket.gettimeout() != timeout_s:  # setting it costs a system call
            self._socket.settimeout(timeout_s)
        return self._receive(what)

    def _receive(self, what: str) -> dict[str, Any]:
        if not self._inbox:
            try:
                self._read_until_message()
            except TimeoutError as error:
                raise TimedOut(f"request {what}", self._socket.gettimeout() or 0) from error
        return self._inbox.popleft()

    def _read_until_message(self) -> None:
        """Read until at least one complete message was received."""
        while not self._inbox:
            try:
                chunk = self._socket.recv(_READ_SIZE)
            except ConnectionResetError:
                chunk = b""
            self._inbox += map(decoded, self._split_messages(chunk))

    def _split_messages(self, chunk: bytes) -> list[bytes]:
        """Add the received *chunk* to the buffer, and return the complete messages."""
        if not chunk:
            raise NoCluster(
                "the pcsx daemon closed the connection", "Check its log: journalctl -u pcsx"
            )

        if self._buffer:
            self._buffer += chunk
            if len(self._buffer) < self._needed:
                return []
            chunk = bytes(self._buffer)
            self._buffer.clear()

        bodies = []
        offset = 0
        size = len(chunk)
        header_size = HEADER.size
        while offset < size:
            length = HEADER.unpack_from(chunk, offset)[0] if size - offset >= header_size else 0
            assert length <= MAX_MESSAGE, length
            end = offset + header_size + length
            if end > size:
                self._buffer += chunk[offset:]
                self._needed = end - offset
                break

            bodies.append(chunk[offset + header_size : end])
            offset = end
        return bodies


def decoded(body: bytes) -> dict[str, Any]:
    """Decode a message from the daemon, whether it is JSON or a binary group message."""
    message: dict[str, Any] = json.loads(body) if is_json(body) else read_reply(body)
    return message


# --- services for applications --------------------------------------------------------------------
#
# Each of these has its own connection, and its state ends with that connection: a program that
# dies leaves its groups and releases its locks.


class Stream:
    """The progress lines of one open request: iterate over it, then `close` it."""

    def __init__(self, request: Request, path: str | None = None, timeout_s: float = 60.0) -> None:
        """Send *request*; raises the same errors as `Client`."""
        self.client = Client(path, timeout_s)
        self._what = request.do
        self._id = self.client.send(request)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Iterator[dict[str, Any]]:
        while (line := self.next()) is not None:
            yield line

    def fileno(self) -> int:
        """Return the file descriptor to wait for, while no line is `waiting`.

        When it becomes readable, there may be several lines, or none.
        """
        return self.client.fileno()

    @property
    def waiting(self) -> bool:
        """Return whether a received message is waiting for `next`."""
        return self.client.waiting

    def next(self, timeout_s: float | None = None) -> dict[str, Any] | None:
        """Return the next line, or None at the end. Raise `TimedOut` after *timeout_s*."""
        while True:
            message = self.client.receive(self._what, timeout_s)
            if message.get("id") == self._id:
                return self._line(message)
            self.other(message)

    def here(self) -> Iterator[dict[str, Any]]:
        """Yield the lines that have arrived, without waiting; for programs with an event loop.

        If many have arrived, the file descriptor remains readable, and the next call yields the
        rest.
        """
        self.client.take_arrived()
        while self.client.waiting:
            message = self.client.receive(self._what)
            if message.get("id") != self._id:
                self.other(message)
                continue
            line = self._line(message)
            if line is None:
                raise NoCluster(f"the daemon terminated the {self._what} request")
            yield line

    def _line(self, message: dict[str, Any]) -> dict[str, Any] | None:
        """Return the line in *message*, or None at the end of the stream; or raise its error."""
        if "error" in message:
            raise from_json(message["error"])
        line: dict[str, Any] | None = message.get("progress")
        return line

    def other(self, message: dict[str, Any]) -> None:
        """Handle the response to another request on this connection."""
        if "error" in message:
            raise from_json(message["error"])

    def close(self) -> None:
        """End the request, which leaves its group, stops its watch or releases its lock."""
        self.client.close()


class Group(Stream):
    """Membership of a process group, and its messages, in the same order for all members.

    ```python
    with Group("workers") as group:
        group.send(b"hello")
        for line in group:
            if "message" in line:
                print(line["from"], payload_of(line))
            else:
                print("members:", line["members"], line["reason"])
    ```
    """

    def __init__(self, name: str, path: str | None = None) -> None:
        """Join the group *name*; the first line has its members."""
        super().__init__(GroupJoin(name), path)
        self.name = name
        self.unacknowledged = 0
        """The number of our messages that have been sent but not yet delivered back to us."""

    def send(self, payload: bytes, *, safe: bool = False) -> None:
        """Send *payload* to all members. Our own copy is delivered in order like any other.

        With *safe*, it is delivered only after all members have received it.
        """
        self.unacknowledged += 1
        self.client.send(GroupSend(self.name, payload, safe))

    def other(self, message: dict[str, Any]) -> None:
        """Count one of our messages as delivered."""
        super().other(message)
        self.unacknowledged -= 1


def payload_of(line: dict[str, Any]) -> bytes:
    """Return the payload of a group's message."""
    payload: bytes = line["message"]
    return payload


def watch_store(prefix: str = "", revision: str = "", path: str | None = None) -> Stream:
    """Return the changes of the store under *prefix*, each once and in order.

    The first line has all `entries` and a `revision`. After a reconnect, a program passes the last
    revision it has seen and gets the changes since then; if they are no longer stored, it gets all
    entries again, with `resync`.
    """
    return Stream(StoreWatch(prefix, revision), path)


def watch_quorum(revision: str = "", path: str | None = None) -> Stream:
    """Return the quorum state and then each change: `quorate`, `members`, `reason`, `revision`."""
    return Stream(QuorumWatch(revision), path)


class Lock(Stream):
    """A cluster-wide lock, held from when `acquire` returns until it is released or lost.

    It is lost if this node loses quorum, or if the connection ends. So check `lost` before each
    important step. Pass the `token`, which only increases, to every system that is changed on
    behalf of the holder, so that it can refuse an older token.

    ```python
    with Lock("backup") as lock:
        run_backup(fencing_token=lock.token)
    ```
    """

    def __init__(self, name: str, path: str | None = None, wait_s: float | None = None) -> None:
        """Request the lock *name*; entering the context waits *wait_s* for it, or forever."""
        super().__init__(LockAcquire(name), path)
        self.name = name
        self.token: tuple[int, int] | None = None
        self._wait_s = wait_s

    def __enter__(self) -> Self:
        self.acquire(self._wait_s)
        return self

    def acquire(self, wait_s: float | None = None) -> tuple[int, int]:
        """Wait until the lock is granted, and return its token; raises `TimedOut`, `NoQuorum`."""
        try:
            line = self.next(wait_s if wait_s is not None else _FOR_EVER_S)
        except TimedOut as timeout:
            self.close()
            raise TimedOut(f"the lock {self.name}", timeout.seconds) from None
        except BaseException:
            self.close()
            raise
        assert line is not None, "the lock was released unexpectedly"
        epoch, sequence = line["token"]
        self.token = (epoch, sequence)
        return self.token

    def lost(self, timeout_s: float = 0.0) -> bool:
        """Return whether the lock has been lost, waiting up to *timeout_s* for that to happen."""
        if self.token is None:
            return True
        if not self.waiting and not select.select([self.client], [], [], timeout_s)[0]:
            return False
        with contextlib.suppress(PcsxError):
            self.next()
        self.token = None
        return True

    def close(self) -> None:
        """Close the connection, which releases the lock or ends the wait for it."""
        self.token = None
        super().close()


class Instance:
    """Lets a program that is supervised by `pcsx sam` report its health and keep state.

    ```python
    sam = Instance()
    print("instance", sam.number, "saved state:", sam.data)
    while True:
        work()
        sam.healthy()
    ```
    """

    def __init__(self) -> None:
        """Read what `pcsx sam` passed to this program; without it, reports have no effect."""
        self.number = int(os.environ.get("PCSX_SAM_INSTANCE", "1"))
        self.data = bytes.fromhex(os.environ.get("PCSX_SAM_DATA", ""))
        self._descriptor = int(os.environ.get("PCSX_SAM_FD", "-1"))

    def healthy(self) -> None:
        """Report that this instance is healthy; `--health` sets how often that is required."""
        self._write_line("healthy")

    def keep(self, data: bytes) -> None:
        """Store *data* (up to 64 kB) for the next instance."""
        self._write_line(f"keep {data.hex()}")

    def _write_line(self, line: str) -> None:
        if self._descriptor >= 0:
            with contextlib.suppress(BrokenPipeError):
                os.write(self._descriptor, f"{line}\n".encode())
