"""A small asyncio D-Bus client for systemd: method calls, replies and signals.

systemd's private socket is tried first: it needs no bus, no name and no subscription, and works
while the bus restarts. The system bus is the second choice. Only the types that systemd uses are
supported. `units.py` interprets the messages.
"""

import asyncio
import contextlib
import os
import struct
from collections.abc import Callable, Iterator
from itertools import count
from typing import Any, Final

from pcsx.common.lean import dataclass

PRIVATE: Final = "/run/systemd/private"
SYSTEM_BUS: Final = "/run/dbus/system_bus_socket"

SYSTEMD: Final = "org.freedesktop.systemd1"
MANAGER_PATH: Final = "/org/freedesktop/systemd1"
MANAGER: Final = "org.freedesktop.systemd1.Manager"
PROPERTIES: Final = "org.freedesktop.DBus.Properties"

CONNECT_S: Final = 5.0
MESSAGE_MAX: Final = 16 << 20
_MANAGER_GONE: Final = frozenset(
    f"org.freedesktop.DBus.Error.{name}" for name in ("NoReply", "ServiceUnknown", "NameHasNoOwner")
)
"""The errors with which the system bus answers in place of systemd while that is re-executed."""

CALL = 1
RETURN = 2
ERROR = 3
SIGNAL = 4
_PATH = 1
_INTERFACE = 2
_MEMBER = 3
_ERROR_NAME = 4
_REPLY_TO = 5
_DESTINATION = 6
_SIGNATURE = 8
_NUMBERS: Final = {"y": "B", "n": "h", "q": "H", "i": "i", "u": "I", "x": "q", "t": "Q", "d": "d"}


class DbusError(Exception):
    """The other side answered with an error; *name* is its D-Bus name."""

    def __init__(self, name: str, text: str) -> None:
        super().__init__(f"{name.rpartition('.')[2]}: {text}" if text else name)
        self.name = name


class Disconnected(Exception):
    """The connection ended before an answer came."""


@dataclass(frozen=True, slots=True)
class Message:
    """A received message: its kind, its addressing fields, and the values of its body."""

    kind: int
    path: str
    interface: str
    member: str
    error: str
    reply_to: int
    body: tuple[Any, ...]


# --- values and bytes -----------------------------------------------------------------------------


class _Writer:
    """Encodes values with D-Bus alignment."""

    def __init__(self) -> None:
        self.data = bytearray()

    def pad(self, to: int) -> None:
        self.data += b"\0" * (-len(self.data) % to)

    def put(self, signature: str, value: Any) -> None:
        """Encode *value*: a number, a string, a list, a struct, or a variant with its signature."""
        code = signature[0]
        if code in _NUMBERS:
            form = struct.Struct("<" + _NUMBERS[code])
            self.pad(form.size)
            self.data += form.pack(value)
        elif code == "b":
            self.put("u", int(value))
        elif code in "so":
            text = str(value).encode()
            self.put("u", len(text))
            self.data += text + b"\0"
        elif code == "g":
            text = str(value).encode()
            self.data += bytes([len(text)]) + text + b"\0"
        elif code == "a":
            length_offset = self._reserve_length()
            self.pad(_alignment(signature[1]))
            start = len(self.data)
            for item in value:
                self.put(signature[1:], item)
            struct.pack_into("<I", self.data, length_offset, len(self.data) - start)
        elif code == "(":
            self.pad(8)
            for field_signature, field in zip(split(signature[1:-1]), value, strict=True):
                self.put(field_signature, field)
        elif code == "v":
            self.put("g", value[0])
            self.put(*value)
        else:
            raise ValueError(f"cannot encode the D-Bus type {signature}")

    def _reserve_length(self) -> int:
        self.pad(4)
        self.data += b"\0\0\0\0"
        return len(self.data) - 4


class _Reader:
    """Decodes values with D-Bus alignment."""

    def __init__(self, data: bytes, at: int = 0) -> None:
        self._data = data
        self._offset = at

    def skip_to(self, multiple: int) -> None:
        self._offset += -self._offset % multiple

    def get(self, signature: str) -> Any:
        """Decode one value of the type in *signature*."""
        code = signature[0]
        if code in _NUMBERS:
            form = struct.Struct("<" + _NUMBERS[code])
            self.skip_to(form.size)
            (value,) = form.unpack_from(self._data, self._offset)
            self._offset += form.size
            return value

        match code:
            case "b":
                return bool(self.get("u"))
            case "h":
                return self.get("u")
            case "s" | "o":
                return self._text(self.get("u"))
            case "g":
                return self._text(self.get("y"))
            case "v":
                return self.get(str(self.get("g")))
            case "a":
                return self._array(signature[1:])
            case "(" | "{":
                self.skip_to(8)
                return tuple(self.get(member_type) for member_type in split(signature[1:-1]))
        raise ValueError(f"cannot decode the D-Bus type {signature}")

    def _text(self, length: int) -> str:
        text = self._data[self._offset : self._offset + length].decode("utf-8", "replace")
        self._offset += length + 1
        return text

    def _array(self, item: str) -> Any:
        length = self.get("u")
        self.skip_to(_alignment(item[0]))
        end = self._offset + length
        items = []
        while self._offset < end:
            items.append(self.get(item))
        return dict(items) if item[0] == "{" else items


def _alignment(code: str) -> int:
    """Return the alignment in bytes of the D-Bus type that begins with *code*."""
    if code in "ygv":
        return 1
    if code in "nq":
        return 2
    return 8 if code in "xtd({" else 4


def split(signature: str) -> Iterator[str]:
    """Yield the single complete types in *signature*."""
    position = 0
    while position < len(signature):
        start = position
        while signature[position] == "a":
            position += 1
        if signature[position] in "({":
            depth = 0
            while True:
                depth += {"(": 1, "{": 1, ")": -1, "}": -1}.get(signature[position], 0)
                position += 1
                if not depth:
                    break
        else:
            position += 1
        yield signature[start:position]


def encode_call(
    serial: int,
    path: str,
    interface: str,
    member: str,
    signature: str,
    values: tuple[Any, ...],
    *,
    destination: str = "",
) -> bytes:
    """Return a method call as bytes."""
    body = _Writer()
    for value_type, value in zip(split(signature), values, strict=True):
        body.put(value_type, value)

    header = _Writer()

    # Little-endian, the kind of message, no flags, protocol version 1.
    header.data += bytes([ord("l"), CALL, 0, 1])
    header.put("u", len(body.data))
    header.put("u", serial)
    length_offset = header._reserve_length()
    start = len(header.data)

    fields = [(_PATH, "o", path), (_INTERFACE, "s", interface), (_MEMBER, "s", member)]
    if destination:
        fields.append((_DESTINATION, "s", destination))
    if signature:
        fields.append((_SIGNATURE, "g", signature))
    for code, kind, text in fields:
        header.pad(8)
        header.put("y", code)
        header.put("g", kind)
        header.put(kind, text)

    struct.pack_into("<I", header.data, length_offset, len(header.data) - start)
    header.pad(8)
    return bytes(header.data + body.data)


def decode_message(header: bytes, rest: bytes) -> Message:
    """Return the message in the fixed *header* (16 bytes) and the *rest* after it."""
    data = header + rest
    reader = _Reader(data, 12)  # the array of header fields begins with its length, at byte 12
    fields: dict[int, Any] = dict(reader.get("a(yv)"))
    reader.skip_to(8)
    body = tuple(reader.get(value_type) for value_type in split(str(fields.get(_SIGNATURE, ""))))
    return Message(
        kind=header[1],
        path=str(fields.get(_PATH, "")),
        interface=str(fields.get(_INTERFACE, "")),
        member=str(fields.get(_MEMBER, "")),
        error=str(fields.get(_ERROR_NAME, "")),
        reply_to=int(fields.get(_REPLY_TO, 0)),
        body=body,
    )


def remaining_size(header: bytes) -> int:
    """Return the number of bytes after the fixed *header*; raise `ValueError` if it is invalid."""
    if len(header) != 16 or header[0] != ord("l"):
        raise ValueError("not a little-endian message")
    body, _, fields = struct.unpack_from("<III", header, 4)
    length = fields + (-fields % 8) + body
    if length > MESSAGE_MAX:
        raise ValueError(f"the message is too large ({length} bytes)")
    return int(length)


# --- the connection -------------------------------------------------------------------------------


class Bus:
    """A D-Bus connection. `run` must be running for calls to be answered."""

    def __init__(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        on_signal: Callable[[Message], None],
        *,
        private: bool,
    ) -> None:
        self._reader = reader
        self._writer = writer
        self._on_signal = on_signal
        self._private = private
        self._serials = count(1)
        self._waiting: dict[int, asyncio.Future[Message]] = {}
        self.ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Completes when the connection is closed."""
        self.closed = False

    async def run(self) -> None:
        """Pass answers to their callers and signals to the owner, until the connection ends."""
        try:
            while True:
                header = await self._reader.readexactly(16)
                message = decode_message(
                    header, await self._reader.readexactly(remaining_size(header))
                )
                waiting = self._waiting.pop(message.reply_to, None)
                if message.kind == SIGNAL:
                    # The system bus outlives a re-execution of systemd, but signals get lost.
                    if message.member == "NameOwnerChanged":
                        return
                    self._on_signal(message)
                elif waiting is not None and not waiting.done():
                    waiting.set_result(message)
        except OSError, EOFError, ValueError, struct.error:
            pass
        finally:
            self.close()

    def close(self) -> None:
        """Close the connection, and fail all open calls."""
        if not self.closed:
            self.ended.set_result(None)
        self.closed = True
        self._writer.close()
        waiting = self._waiting
        self._waiting = {}
        for future in waiting.values():
            if not future.done():
                future.set_exception(Disconnected("the service manager closed the connection"))

    async def call(
        self, path: str, interface: str, member: str, signature: str = "", *values: Any
    ) -> tuple[Any, ...]:
        """Return the answer to a method call; raise `DbusError` or `Disconnected`.

        The caller sets the time limit.
        """
        if self.closed:
            raise Disconnected("the service manager closed the connection")

        serial = next(self._serials)
        destination = "" if self._private else SYSTEMD
        if interface == "org.freedesktop.DBus":
            destination = interface
        self._writer.write(
            encode_call(serial, path, interface, member, signature, values, destination=destination)
        )

        answer: asyncio.Future[Message] = asyncio.get_running_loop().create_future()
        self._waiting[serial] = answer
        try:
            message = await answer
        finally:
            self._waiting.pop(serial, None)

        if message.error in _MANAGER_GONE:
            self.close()
            raise Disconnected("the service manager has left the bus")
        if message.kind == ERROR:
            text = message.body[0] if message.body and isinstance(message.body[0], str) else ""
            raise DbusError(message.error, text)
        return message.body

    async def property(self, path: str, interface: str, name: str) -> Any:
        """Return the property *name* of the object at *path*."""
        (value,) = await self.call(path, PROPERTIES, "Get", "ss", interface, name)
        return value

    async def greet(self) -> None:
        """Register on the bus if there is one, and subscribe to systemd's signals."""
        if self._private:
            # systemd may not read a call that arrives together with the end of the authentication,
            # so repeat it.
            for wait_s in (0.02, 0.1, 0.5, 4.0):
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(wait_s):
                        await self.call(MANAGER_PATH, "org.freedesktop.DBus.Peer", "Ping")
                        return
            raise Disconnected("the service manager is not responding")
        bus = ("/org/freedesktop/DBus", "org.freedesktop.DBus")
        await self.call(*bus, "Hello")
        for rule in (
            f"type='signal',sender='{bus[1]}',member='NameOwnerChanged',arg0='{SYSTEMD}'",
            f"type='signal',sender='{SYSTEMD}',interface='{MANAGER}',member='JobRemoved'",
            f"type='signal',sender='{SYSTEMD}',interface='{PROPERTIES}',"
            f"path_namespace='{MANAGER_PATH}/unit'",
        ):
            await self.call(*bus, "AddMatch", "s", rule)
        await self.call(MANAGER_PATH, MANAGER, "Subscribe")


async def connect(
    on_signal: Callable[[Message], None],
    paths: tuple[tuple[str, bool], ...] = ((PRIVATE, True), (SYSTEM_BUS, False)),
) -> Bus | None:
    """Return a connection to the service manager, or None if none of *paths* works."""
    for path, private in paths:
        with contextlib.suppress(OSError, EOFError, TimeoutError):
            async with asyncio.timeout(CONNECT_S):
                reader, writer = await asyncio.open_unix_connection(path)
                uid = str(os.geteuid()).encode().hex()
                writer.write(f"\0AUTH EXTERNAL {uid}\r\n".encode())
                line = await reader.readline()
                if not line.startswith(b"OK"):
                    writer.close()
                    continue
                writer.write(b"BEGIN\r\n")
                return Bus(reader, writer, on_signal, private=private)
    return None
