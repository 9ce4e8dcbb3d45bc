"""The server side of libqb, through ctypes: it accepts connections of Corosync's C libraries.

libqb has a callback for each connection and request, and needs a main loop that watches its file
descriptors: that is `Loop`. Callback objects are kept until the process exits, because libqb stores
only their addresses. An exception in a callback would return 0 to libqb, so each one is caught.
"""

import contextlib
import ctypes
import errno
import select
import sys
import traceback
from collections import deque
from collections.abc import Callable
from ctypes import (
    CFUNCTYPE,
    POINTER,
    Structure,
    c_char_p,
    c_int,
    c_int32,
    c_size_t,
    c_uint32,
    c_void_p,
)
from typing import Any, Final

from pcsx.common.lean import dataclass

LIBRARIES: Final = ("libqb.so.100", "libqb.so.0")
_NATIVE: Final = 4
_EVENTS: Final = (
    select.EPOLLIN | select.EPOLLOUT | select.EPOLLERR | select.EPOLLHUP | select.EPOLLPRI
)
_EVENTS_PER_POLL: Final = 32
_HEADER_SIZE: Final = 16
_RATE_NORMAL: Final = 1
_RATE_OFF: Final = 4
QUEUED_BYTES_MAX: Final = 64 << 20
"""The limit on one program's unread events, in bytes; beyond that, its connection is closed."""

_Accept = CFUNCTYPE(c_int32, c_void_p, c_uint32, c_uint32)
_Created = CFUNCTYPE(None, c_void_p)
_Message = CFUNCTYPE(c_int32, c_void_p, c_void_p, c_size_t)
_Closed = CFUNCTYPE(c_int32, c_void_p)
_Destroyed = CFUNCTYPE(None, c_void_p)
_Dispatch = CFUNCTYPE(c_int32, c_int32, c_int32, c_void_p)
_Job = CFUNCTYPE(None, c_void_p)
_JobAdd = CFUNCTYPE(c_int32, c_int, c_void_p, _Job)
_DispatchAdd = CFUNCTYPE(c_int32, c_int, c_int32, c_int32, c_void_p, _Dispatch)
_DispatchDel = CFUNCTYPE(c_int32, c_int32)


class _ServiceHandlers(Structure):
    _fields_ = (
        ("accept", _Accept),
        ("created", _Created),
        ("message", _Message),
        ("closed", _Closed),
        ("destroyed", _Destroyed),
    )


class _PollHandlers(Structure):
    _fields_ = (
        ("job_add", _JobAdd),
        ("dispatch_add", _DispatchAdd),
        ("dispatch_mod", _DispatchAdd),
        ("dispatch_del", _DispatchDel),
    )


class Unavailable(Exception):
    """libqb is not installed, or another Corosync is running on this machine."""


def load() -> Any:
    """Return libqb, with the types of all functions that are used."""
    for name in LIBRARIES:
        try:
            library = ctypes.CDLL(name)
        except OSError:
            continue

        signatures = {
            "qb_ipcs_create": (c_void_p, c_char_p, c_int32, c_int, POINTER(_ServiceHandlers)),
            "qb_ipcs_poll_handlers_set": (None, c_void_p, POINTER(_PollHandlers)),
            "qb_ipcs_run": (c_int32, c_void_p),
            "qb_ipcs_response_send": (ctypes.c_ssize_t, c_void_p, c_char_p, c_size_t),
            "qb_ipcs_event_send": (ctypes.c_ssize_t, c_void_p, c_char_p, c_size_t),
            "qb_ipcs_connection_stats_get": (c_int32, c_void_p, c_void_p, c_int32),
            "qb_ipcs_connection_get_buffer_size": (c_int32, c_void_p),
            "qb_ipcs_disconnect": (None, c_void_p),
            "qb_ipcs_destroy": (None, c_void_p),
            "qb_ipcs_request_rate_limit": (None, c_void_p, c_int),
        }

        for symbol, (result, *arguments) in signatures.items():
            function = getattr(library, symbol)
            function.restype = result
            function.argtypes = arguments
        return library

    raise Unavailable("libqb is not installed")


@dataclass(slots=True, eq=False)
class _Watched:
    events: int
    data: int | None
    callback: Any
    service: str


class Loop:
    """The main loop: waits for libqb's file descriptors, for others, and for timers."""

    def __init__(self) -> None:
        self._epoll = select.epoll()
        self._watched: dict[int, _Watched] = {}
        self._readers: dict[int, Callable[[], None]] = {}
        self._jobs: deque[tuple[Any, int | None]] = deque()
        self._paused: set[str] = set()

    def watch(self, descriptor: int, callback: Callable[[], None]) -> None:
        """Call *callback* whenever *descriptor* is readable."""
        self._readers[descriptor] = callback
        self._epoll.register(descriptor, select.EPOLLIN)

    def forget(self, descriptor: int) -> None:
        """Stop watching *descriptor*."""
        self._readers.pop(descriptor, None)
        with contextlib.suppress(OSError, ValueError):
            self._epoll.unregister(descriptor)

    def run_once(self, timeout_s: float) -> None:
        """Wait up to *timeout_s* for events, and handle them."""
        while self._jobs:
            callback, data = self._jobs.popleft()
            callback(data)
        for descriptor, events in self._epoll.poll(
            0 if self._jobs else timeout_s, _EVENTS_PER_POLL
        ):
            if (reader := self._readers.get(descriptor)) is not None:
                reader()
                continue
            watched = self._watched.get(descriptor)
            if watched is None:
                continue
            result = watched.callback(descriptor, events & _EVENTS, watched.data)
            # The handler may have closed the descriptor, and the kernel may have reused its number.
            if result < 0 and self._watched.get(descriptor) is watched:
                self.remove(descriptor)

    def add(
        self, service: str, descriptor: int, events: int, data: int | None, callback: Any
    ) -> int:
        """Watch a file descriptor of libqb, or change the events to watch for."""
        is_registered = descriptor in self._watched
        self._watched[descriptor] = _Watched(events, data, callback, service)
        mask = 0 if service in self._paused else events & _EVENTS
        try:
            if is_registered:
                self._epoll.modify(descriptor, mask)
            else:
                self._epoll.register(descriptor, mask)
        except FileExistsError:
            self._epoll.modify(descriptor, mask)
        except FileNotFoundError:
            self._epoll.register(descriptor, mask)
        return 0

    def remove(self, descriptor: int) -> int:
        """Stop watching a file descriptor of libqb."""
        self._watched.pop(descriptor, None)
        with contextlib.suppress(OSError, ValueError):
            self._epoll.unregister(descriptor)
        return 0

    def schedule(self, data: int | None, callback: Any) -> int:
        """Call *callback* in the next iteration."""
        self._jobs.append((callback, data))
        return 0

    def pause(self, service: str, *, on: bool) -> None:
        """Stop or resume reading requests of *service*."""
        if on == (service in self._paused):
            return
        (self._paused.add if on else self._paused.discard)(service)
        for descriptor, watched in list(self._watched.items()):
            if watched.service == service:
                self.add(service, descriptor, watched.events, watched.data, watched.callback)


@dataclass(slots=True)
class Handlers:
    """The callbacks of a service; a number identifies each connection."""

    accept: Callable[[int, int], int]
    """Takes a UID and a GID; returns 0, or a negative errno that the program sees."""
    opened: Callable[[int, int], None]
    message: Callable[[int, bytes], None]
    closed: Callable[[int], None]


class Server:
    """One service of Corosync, under the name that its library looks for."""

    def __init__(self, library: Any, loop: Loop, name: str, handlers: Handlers) -> None:
        self._library = library
        self._loop = loop
        self.name = name
        self._handlers = handlers
        self._events: dict[int, deque[bytes]] = {}
        self._queued_bytes: dict[int, int] = {}
        self._buffer_sizes: dict[int, int] = {}
        """The size of each connection's buffer, in bytes."""
        self.slow: set[int] = set()
        """Connections with events that did not fit into the program's buffer."""
        self._is_paused = False

        self._service_handlers = _ServiceHandlers(
            _Accept(self._guard(self._accept, -errno.EIO)),
            _Created(self._guard(self._created, None)),
            _Message(self._guard(self._message, 0)),
            _Closed(self._guard(self._closed, 0)),
            _Destroyed(lambda _: None),
        )
        self._poll_handlers = _PollHandlers(
            _JobAdd(lambda _, data, callback: loop.schedule(data, callback)),
            _DispatchAdd(
                lambda _, fd, events, data, callback: loop.add(name, fd, events, data, callback)
            ),
            _DispatchAdd(
                lambda _, fd, events, data, callback: loop.add(name, fd, events, data, callback)
            ),
            _DispatchDel(loop.remove),
        )

        service = library.qb_ipcs_create(
            name.encode(), 0, _NATIVE, ctypes.byref(self._service_handlers)
        )
        if not service:
            raise Unavailable(f"libqb cannot create {name}")
        library.qb_ipcs_poll_handlers_set(service, ctypes.byref(self._poll_handlers))

        result = library.qb_ipcs_run(service)
        if result == -errno.EADDRINUSE:
            raise Unavailable("another Corosync is running on this machine")
        if result < 0:
            raise Unavailable(f"libqb cannot serve {name}: error {-result}")
        self._service: int | None = service

    @property
    def connections(self) -> int:
        """Return the number of connected programs."""
        return len(self._events)

    def _guard(self, callback: Callable[..., Any], fallback: Any) -> Callable[..., Any]:
        def guarded(*arguments: Any) -> Any:
            try:
                return callback(*arguments)
            except Exception:
                traceback.print_exc(file=sys.stderr)
                return fallback

        return guarded

    def _accept(self, _connection: int, uid: int, gid: int) -> int:
        return self._handlers.accept(uid, gid)

    def _created(self, connection: int) -> None:
        stats = (c_int32 * 64)()
        self._library.qb_ipcs_connection_stats_get(connection, ctypes.byref(stats), 0)
        self._events[connection] = deque()
        self._queued_bytes[connection] = 0
        self._buffer_sizes[connection] = self._library.qb_ipcs_connection_get_buffer_size(
            connection
        )
        self._handlers.opened(connection, int(stats[0]))

    def _message(self, connection: int, data: int, size: int) -> int:
        # The program itself writes the size into the header: never read past the buffer.
        if not _HEADER_SIZE <= size <= self._buffer_sizes[connection]:
            self._library.qb_ipcs_disconnect(connection)
            return 0
        self._handlers.message(connection, ctypes.string_at(data, size))
        return 0

    def _closed(self, connection: int) -> int:
        if self._events.pop(connection, None) is not None:
            del self._queued_bytes[connection], self._buffer_sizes[connection]
            self.slow.discard(connection)
            self._handlers.closed(connection)
        return 0

    def answer(self, connection: int, message: bytes) -> None:
        """Send the response to the request of *connection*."""
        if connection in self._events:
            self._library.qb_ipcs_response_send(connection, message, len(message))

    def event(self, connection: int, message: bytes) -> None:
        """Send an event; it is queued if the program does not read fast enough."""
        queue = self._events.get(connection)
        if queue is None:
            return
        if queue or self._library.qb_ipcs_event_send(connection, message, len(message)) < 0:
            queue.append(message)
            self._queued_bytes[connection] += len(message)
            self.flush(connection)

    def flush(self, connection: int) -> None:
        """Send queued events; close the connection if the program has stopped reading."""
        queue = self._events[connection]
        while queue:
            sent = self._library.qb_ipcs_event_send(connection, queue[0], len(queue[0]))
            if sent < 0:
                self.slow.add(connection)
                if self._queued_bytes[connection] > QUEUED_BYTES_MAX:
                    self._library.qb_ipcs_disconnect(connection)
                return
            self._queued_bytes[connection] -= len(queue.popleft())
        self.slow.discard(connection)

    def flush_all(self) -> bool:
        """Send all queued events; return whether some are left."""
        for connection in tuple(self.slow):
            if connection in self.slow:  # sending to another connection may have closed it
                self.flush(connection)
        return bool(self.slow)

    def pause(self, *, on: bool) -> None:
        """Refuse requests while *on* is true: programs are told to try again."""
        if on != self._is_paused and self._service is not None:
            self._is_paused = on
            if on:
                self._library.qb_ipcs_request_rate_limit(self._service, _RATE_OFF)
            self._loop.pause(self.name, on=on)
            if not on:
                self._library.qb_ipcs_request_rate_limit(self._service, _RATE_NORMAL)

    def close(self) -> None:
        """Close all connections and the service."""
        service = self._service
        self._service = None
        if service is not None:
            self._library.qb_ipcs_destroy(service)
