"""The daemon's Unix socket: reads length-prefixed requests from local clients and sends replies.

The kernel identifies each client. Connections and memory are limited per user. Root has a quota of
its own, so that other users cannot lock out the agents, which run as root.

A request is JSON, or a process group message in binary form (`group_wire.py`). The user name
of a client other than root is looked up in a thread, and its requests stay unparsed until then. A
client that disconnects in the meantime remains registered for up to `LOOK_UP_S`, so that what it
has sent is still handled.
"""

import asyncio
import contextlib
import grp
import os
import pwd
import re
import resource
import socket
import struct
import sys
import threading
from collections.abc import Callable, Mapping
from typing import Final

from pcsx.daemon.events import Caller, ClientGone, Requested
from pcsx.daemon.io.file_acl import allow_user
from pcsx.daemon.io.journal import line
from pcsx.daemon.requests.as_user import unwrap_request
from pcsx.errors import Failed
from pcsx.group_wire import Arrived, Placed, is_json, pack_reply, read_send
from pcsx.protocol import HEADER, MAX_MESSAGE
from pcsx.ring.port import Priority
from pcsx.system.acting_user import groups_of
from pcsx.text.json_input import check_json, memory_of, unchecked_json

_CREDENTIALS: Final = struct.Struct("3i")
MAX_CLIENTS: Final = 1024
"""The maximum connections of root, and of all other users together."""
USER_CLIENTS_MAX: Final = 256
"""The maximum connections of one user other than root."""
DESCRIPTORS: Final = 8192
"""The open file limit to request, so that clients leave enough for agents, disk and streams."""
SMALL: Final = 64 << 10
"""Requests up to this many bytes are always read."""
_TINY: Final = 256
"""Requests up to this many bytes are limited by their number, so their memory is not measured."""
UNFINISHED_MAX: Final = 4 * MAX_MESSAGE
"""Maximum total bytes of partly read large requests, for root and for all others together."""
USER_UNFINISHED_MAX: Final = MAX_MESSAGE
"""The same limit for a single user other than root."""
DEPTH_MAX: Final = 16
"""The maximum nesting of lists and objects in a request. Valid ones have four levels."""
READ_MAX: Final = 256 << 10
MAX_UNSENT: Final = 96 << 20
"""The maximum bytes of unread replies. A client with more is disconnected."""
USER_UNSENT_MAX: Final = 4 * MAX_UNSENT
"""Maximum bytes of unread replies per user. Beyond it, the worst client is disconnected."""
LOOK_UP_S: Final = 60
"""How long, in seconds, the requests of a disconnected client wait for its user name lookup."""
ACCOUNT_RETRY_S: Final = 10
"""Seconds between lookups of the account hacluster, which a package may create later."""
_ID: Final = re.compile(rb'\{"id": ?([0-9]{1,18})')
_ID_PREFIX_MAX: Final = 512
"""A request's id is within this many bytes of its start."""


class Listener:
    """The server of the unix socket. Each request becomes a `Requested` event."""

    def __init__(
        self,
        path: str,
        group: str,
        feed: Callable[[Requested | ClientGone], None],
        needs_groups: Callable[[], bool] = lambda: True,
    ) -> None:
        """Prepare to listen at *path*. *needs_groups* returns whether ACLs are on."""
        self._path = path
        self._group = group
        self._feed = feed
        self.needs_groups = needs_groups

        self._clients: dict[int, _Connection] = {}
        self._with_replies: list[_Connection] = []
        """Connections with replies that the next `flush` sends."""
        self.buffer = memoryview(bytearray(READ_MAX))
        """The read buffer that all connections share; asyncio would allocate one for each read."""
        self._next_client = 1
        self._has_logged_refusal = False
        """Whether a client was refused since the last one disconnected."""

        self._server: asyncio.Server | None = None
        self._has_group = False
        self._account_timer: asyncio.TimerHandle | None = None

    async def start(self) -> None:
        """Listen at the path. Replace a stale socket; raise if another daemon uses it."""
        self._remove_stale_socket()
        _raise_descriptor_limit()

        listening = socket.socket(socket.AF_UNIX)
        mask = os.umask(0o177)
        try:
            listening.bind(self._path)
        finally:
            os.umask(mask)
        listening.listen()  # at once: others connect as soon as they see the file

        loop = asyncio.get_running_loop()
        self._server = await loop.create_unix_server(lambda: _Connection(self), sock=listening)

        # A local group is found at once. Other groups need a directory service, which may hang.
        number = _find_local_id(self._group)
        if number is not None:
            self._admit_group(number)
        else:
            threading.Thread(target=self._resolve_group, name="group", daemon=True).start()
        self._admit_hacluster()

    def _remove_stale_socket(self) -> None:
        os.makedirs(os.path.dirname(self._path) or ".", mode=0o755, exist_ok=True)
        if not os.path.exists(self._path):
            return

        with socket.socket(socket.AF_UNIX) as probe:
            probe.settimeout(1)
            try:
                probe.connect(self._path)
            except OSError:
                os.unlink(self._path)
            else:
                raise FileExistsError(f"another daemon is listening on {self._path}")

    def _resolve_group(self) -> None:
        with contextlib.suppress(KeyError):
            self._admit_group(grp.getgrnam(self._group).gr_gid)

    def _admit_group(self, group: int) -> None:
        """Allow members of *group* to connect."""
        with contextlib.suppress(OSError):
            os.chown(self._path, -1, group)
            os.chmod(self._path, 0o660)
            self._has_group = True

    def _admit_hacluster(self) -> None:
        """Allow hacluster to connect like the group; look again later while either is unknown.

        booth runs as that user, with no further groups.
        """
        user = _find_local_id("hacluster", "/etc/passwd") if self._has_group else None
        if user is None:
            loop = asyncio.get_running_loop()
            self._account_timer = loop.call_later(ACCOUNT_RETRY_S, self._admit_hacluster)
        elif os.geteuid() == 0:
            with contextlib.suppress(OSError):
                allow_user(self._path, user)

    async def stop(self) -> None:
        """Close the socket and all clients, once the written answers are sent."""
        if self._account_timer is not None:
            self._account_timer.cancel()
        self.flush()

        if self._server is not None:
            self._server.close()

        for connection in list(self._clients.values()):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(1):
                    await connection.drained()
            connection.transport.close()

        with contextlib.suppress(FileNotFoundError):
            os.unlink(self._path)

    def hang_up(self) -> None:
        """Close the connections of all clients, but keep listening."""
        for connection in list(self._clients.values()):
            connection.transport.close()

    def reply(self, client: int, id: int, reply: Mapping[str, object] | Arrived | Placed) -> None:
        """Queue *reply* to the request *id* of *client* for the next `flush`."""
        if client in self._clients:
            self.write(client, pack_reply(id, reply))

    def write(self, client: int, data: bytes) -> None:
        """Queue the packed reply *data* for the next `flush`."""
        connection = self._clients.get(client)
        if connection is not None:
            if not connection.unsent:
                self._with_replies.append(connection)
            connection.unsent.append(data)

    def send(self, client: int, data: bytes | bytearray) -> None:
        """Send the packed replies *data* now."""
        connection = self._clients.get(client)
        if connection is not None:
            if connection.unsent:
                connection.flush()
            connection.send(data)

    def flush(self) -> None:
        """Send the queued answers, with one call for each client."""
        if not self._with_replies:
            return
        answered = self._with_replies
        self._with_replies = []
        for connection in answered:
            connection.flush()

    # --- called by connections ---

    def register(self, connection: _Connection) -> int:
        """Return the number of a new client; raise `Failed` if there are too many."""
        own, same_class = self._connections_by_quota(connection.uid)
        text = ""
        if len(same_class) >= MAX_CLIENTS:
            text = f"the limit of {MAX_CLIENTS} client connections has been reached"
        elif connection.uid and len(own) >= USER_CLIENTS_MAX:
            text = f"user {connection.uid} has reached the limit of {len(own)} connections"

        if text:
            if not self._has_logged_refusal:
                sys.stderr.write(line("listener", text, Priority.WARNING))
            self._has_logged_refusal = True
            raise Failed(
                f"this node is busy: {text}",
                "Stop the programs that are keeping these connections open.",
            )

        client = self._next_client
        self._next_client += 1
        self._clients[client] = connection
        return client

    def _connections_by_quota(self, uid: int) -> tuple[list[_Connection], list[_Connection]]:
        """Return the connections of the user *uid*, and those of its class (root or non-root)."""
        same_class = [
            connection for connection in self._clients.values() if bool(connection.uid) == bool(uid)
        ]
        return [connection for connection in same_class if connection.uid == uid], same_class

    def reserve(self, connection: _Connection, size: int) -> None:
        """Reserve memory for a large request of *connection*; raise `Failed` beyond a limit."""
        if size > MAX_MESSAGE:
            text = f"the request is {size >> 20} MiB, and the limit is {MAX_MESSAGE >> 20} MiB"
            raise Failed(text, "Split the request into smaller ones.")

        user_bytes, class_bytes = (
            sum(client.reserved for client in connections)
            for connections in self._connections_by_quota(connection.uid)
        )
        exceeds_class_limit = class_bytes + size > UNFINISHED_MAX
        exceeds_user_limit = connection.uid != 0 and user_bytes + size > USER_UNFINISHED_MAX
        if exceeds_class_limit or exceeds_user_limit:
            text = "this node is busy: other large requests are still being read"
            raise Failed(text, "Try again in a moment.")
        connection.reserved = size

    def limit_unsent(self, uid: int) -> None:
        """Disconnect the slowest client of *uid*, if that user has too many unread replies."""
        own, _ = self._connections_by_quota(uid)
        unsent = {client: client.transport.get_write_buffer_size() for client in own}
        if sum(unsent.values()) > USER_UNSENT_MAX or max(unsent.values()) > MAX_UNSENT:
            slowest = max(unsent, key=unsent.__getitem__)
            slowest.transport.abort()

    def on_request(self, request: Requested) -> None:
        """Pass on a client's request."""
        self._feed(request)

    def on_disconnect(self, client: int) -> None:
        """Remove a client whose connection has ended."""
        del self._clients[client]
        self._has_logged_refusal = False
        self._feed(ClientGone(client))


class _Connection(asyncio.BufferedProtocol):
    """A client's connection: reads requests and writes answers.

    It uses callbacks, because a task would wake the loop twice for each message.
    """

    transport: asyncio.Transport

    def __init__(self, listener: Listener) -> None:
        self.unsent: list[bytes] = []
        self.uid = 0
        self.reserved = 0
        """The size of the large request that is being read, or 0."""

        self._listener = listener
        self._client = 0
        """The client's number in the `Listener`; 0 if it was refused or has been unregistered."""
        self._caller: Caller | None = None
        """Who the client is; None during a lookup."""
        self._lacks_groups = False
        """Whether the caller was looked up while access lists were off."""

        self._unparsed = bytearray()
        self._is_lost = False
        self._descriptor = -1
        self._writable: asyncio.Future[None] | None = None
        """Set while the transport has any unsent data, because its high-water mark is 0."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        transport.set_write_buffer_limits(high=0)
        self._descriptor = transport.get_extra_info("socket").fileno()

        pid, uid, gid = _peer_credentials(transport.get_extra_info("socket"))
        self.uid = uid
        try:
            self._client = self._listener.register(self)
        except Failed as error:
            self._fail_and_close(1, error)  # 1 is the id of every client's first request
            return

        if uid == 0:
            self._caller = Caller(uid, gid, pid, "root")
        else:
            self._look_up(pid, uid, gid)

    def _look_up(self, pid: int, uid: int, gid: int) -> None:
        """Look up the caller's user and group names. Its requests wait until then."""
        loop = asyncio.get_running_loop()
        with_groups = self._listener.needs_groups()
        self._caller = None
        self._lacks_groups = not with_groups

        def look_up() -> None:
            caller = caller_of(pid, uid, gid, with_groups=with_groups)
            with contextlib.suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(self._on_caller_resolved, caller)

        # A directory service may answer late or never.
        try:
            threading.Thread(target=look_up, name="caller", daemon=True).start()
        except RuntimeError as error:
            self._fail_and_close(1, Failed(f"this node is busy: {error}", "Try again in a moment."))
            self._unregister()

    def _current_caller(self) -> Caller | None:
        """Return the caller, or None during a lookup. Enabling ACLs repeats the lookup."""
        caller = self._caller
        if caller is not None and self._lacks_groups and self._listener.needs_groups():
            self._look_up(caller.pid, caller.uid, caller.gid)
        return self._caller

    def _fail_and_close(self, id: int, error: Failed) -> None:
        """Answer the request *id* with *error*, and close the connection."""
        self.unsent.append(pack_reply(id, {"error": error.to_json()}))
        self.flush()
        self.transport.abort()

    def _on_caller_resolved(self, caller: Caller) -> None:
        """Handle the requests that arrived during the lookup of the caller.

        A client that needs no reply may have disconnected in the meantime.
        """
        if self._is_lost and not self._client:
            return

        self._caller = caller
        self.transport.resume_reading()
        if self._unparsed:
            self._received(b"")
        if self._is_lost and self._caller is not None:
            self._unregister()

    def get_buffer(self, _hint: int) -> memoryview:
        return self._listener.buffer

    def buffer_updated(self, size: int) -> None:
        self._received(bytes(self._listener.buffer[:size]))

    def _received(self, data: bytes) -> None:
        if (caller := self._current_caller()) is None:
            self._unparsed += data
            if len(self._unparsed) > SMALL:
                self.transport.pause_reading()
            return

        buffer: bytes | bytearray = data
        if self._unparsed:
            self._unparsed += data
            buffer = self._unparsed

        try:
            consumed = self._parse_requests(buffer, caller)
        except ValueError:
            self.transport.close()
            return

        if buffer is data:
            self._unparsed += data[consumed:]
        else:
            del self._unparsed[:consumed]

    def _parse_requests(self, buffer: bytes | bytearray, caller: Caller) -> int:
        """Pass on the complete requests; return where they end.

        Raise ValueError if a request is invalid.
        """
        offset = 0
        while len(buffer) - offset >= HEADER.size:
            (length,) = HEADER.unpack_from(buffer, offset)
            start = offset + HEADER.size
            end = start + length
            if end > len(buffer):
                if length > SMALL and not self.reserved:
                    self._reserve(length, bytes(buffer[start : start + _ID_PREFIX_MAX]))
                break

            body = bytes(buffer[start:end])
            offset = end
            self.reserved = 0
            if is_json(body):
                self._parse_json_request(body, caller)
            else:
                id, request = read_send(body)
                self._listener.on_request(Requested(self._client, id, request, caller, length))
        return offset

    def _reserve(self, length: int, head: bytes) -> None:
        """Reserve memory for the large request that begins with *head*, or refuse it."""
        if len(head) < _ID_PREFIX_MAX and length <= MAX_MESSAGE:
            return  # its id may not have arrived yet
        try:
            self._listener.reserve(self, length)
        except Failed as error:
            self._fail_and_close(_parse_id(head), error)

    def _parse_json_request(self, body: bytes, caller: Caller) -> None:
        """Pass on the request in *body*, or refuse it; raise ValueError if it has no id."""
        message = unchecked_json(body)
        id = message.pop("id", None) if isinstance(message, dict) else None
        if type(id) is not int or not 0 <= id < 1 << 64:
            raise ValueError("no request")

        try:
            check_json(message, depth_max=DEPTH_MAX)
            message, caller = unwrap_request(message, caller)
        except ValueError as error:
            refusal = Failed(f"the request is invalid: {error}")
            self._listener.send(self._client, pack_reply(id, {"error": refusal.to_json()}))
        else:
            # Parsed, a request can take thirty times its size on the wire.
            size = max(len(body), memory_of(message)) if len(body) > _TINY else len(body)
            self._listener.on_request(Requested(self._client, id, message, caller, size))

    def connection_lost(self, _fault: Exception | None) -> None:
        if self._writable is not None and not self._writable.done():
            self._writable.set_result(None)
        self._is_lost = True
        if self._caller is None and self._client:  # its lookup thread still counts as a connection
            asyncio.get_running_loop().call_later(LOOK_UP_S, self._unregister)
        else:
            self._unregister()

    def _unregister(self) -> None:
        client = self._client
        self._client = 0
        if client:
            self._listener.on_disconnect(client)

    def flush(self) -> None:
        """Write the queued answers."""
        data = b"".join(self.unsent)
        self.unsent.clear()
        self.send(data)

    def send(self, data: bytes | bytearray) -> None:
        """Write *data*. A client that does not read is disconnected."""
        if self.transport.is_closing():
            return

        if self._writable is None:  # nothing is buffered, so bypass the slower transport
            try:
                sent = os.write(self._descriptor, data)
            except OSError:
                sent = 0
            if sent == len(data):
                return
            data = data[sent:]

        self.transport.write(data)
        if self.transport.get_write_buffer_size() > SMALL:
            self._listener.limit_unsent(self.uid)

    def pause_writing(self) -> None:
        self._writable = asyncio.get_running_loop().create_future()

    def resume_writing(self) -> None:
        if self._writable is not None and not self._writable.done():
            self._writable.set_result(None)
        self._writable = None

    async def drained(self) -> None:
        """Wait until all written data is sent or the client is gone."""
        if self._writable is not None:
            await self._writable


def _parse_id(head: bytes) -> int:
    """Return the id of the request that begins with *head*; 1 if it is not there."""
    if not is_json(head):
        return read_send(head)[0]
    match = _ID.match(head)
    return int(match[1]) if match else 1


def _raise_descriptor_limit() -> None:
    """Raise this process's limit of open files to `DESCRIPTORS`, as far as that is allowed."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= soft < DESCRIPTORS:
        wanted = DESCRIPTORS if hard == resource.RLIM_INFINITY else min(DESCRIPTORS, hard)
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def _find_local_id(account: str, file: str = "/etc/group") -> int | None:
    """Return the number of the group or user *account* in *file*, or None."""
    with contextlib.suppress(OSError, ValueError), open(file, encoding="utf-8") as lines:
        for entry in lines:
            name, *rest = entry.split(":")
            if name == account and len(rest) > 1:
                return int(rest[1])
    return None


def _peer_credentials(sock: socket.socket) -> tuple[int, int, int]:
    """Return the process, user and group at the other end, from the kernel (SO_PEERCRED)."""
    raw = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    pid, uid, gid = _CREDENTIALS.unpack(raw)
    return pid, uid, gid


def caller_of(pid: int, uid: int, gid: int, *, with_groups: bool) -> Caller:
    """Return the caller with its user and group names. The look-up may take long."""
    try:
        user = pwd.getpwuid(uid).pw_name
    except KeyError:
        user = str(uid)
    return Caller(uid, gid, pid, user, groups_of(user, gid) if with_groups else ())
