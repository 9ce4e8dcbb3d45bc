"""A BMC for QEMU's `ipmi-bmc-extern` that accepts the watchdog's commands, and has no timer.

The guest controls it by printing `BMC silent` or `BMC working` on its console.
"""

import contextlib
import re
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Final

# The framing, which QEMU shares with OpenIPMI's simulator.
_END_OF_MESSAGE: Final = 0xA0
_END_OF_COMMAND: Final = 0xA1
_ESCAPE: Final = 0xAA
_ESCAPED_BIT: Final = 0x10

_APPLICATION: Final = 0x06
_RESPONSES: Final = {
    0x01: bytes([0x20, 0, 1, 0, 0x02, 0, 0, 0, 0, 0, 0]),  # Get Device ID: IPMI 2.0
    0x22: b"",  # Reset Watchdog Timer
    0x24: b"",  # Set Watchdog Timer
    0x2E: b"",  # Set BMC Global Enables
    0x2F: b"\0",  # Get BMC Global Enables
    0x30: b"",  # Clear Message Flags
    0x31: b"\0",  # Get Message Flags
}
_INVALID_COMMAND: Final = b"\xc1"


@contextlib.contextmanager
def external_bmc(place: Path) -> Iterator[list[str]]:
    """Serve the guest whose console is in *place*, and yield the options that QEMU needs."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=_serve, args=(listener, place / "console"), daemon=True).start()
        port = listener.getsockname()[1]
        yield [
            *("-chardev", f"socket,id=bmc,host=127.0.0.1,port={port},nodelay=on,reconnect=1"),
            *("-device", "ipmi-bmc-extern,id=bmc0,chardev=bmc"),
            *("-device", "isa-ipmi-kcs,bmc=bmc0"),
        ]


def _serve(listener: socket.socket, console: Path) -> None:
    with contextlib.suppress(OSError), listener.accept()[0] as connection:
        for request in _read_messages(connection):
            orders = re.findall(rb"BMC (silent|working)", console.read_bytes())
            if orders[-1:] != [b"silent"]:
                connection.sendall(_frame(_respond(request)))


def _read_messages(connection: socket.socket) -> Iterator[bytes]:
    message = bytearray()
    is_escaped = False
    while data := connection.recv(4096):
        for byte in data:
            if byte == _END_OF_MESSAGE:
                yield bytes(message)

            if byte in (_END_OF_MESSAGE, _END_OF_COMMAND):
                message.clear()
            elif byte != _ESCAPE:
                message.append(byte & ~_ESCAPED_BIT if is_escaped else byte)
            is_escaped = byte == _ESCAPE


def _respond(request: bytes) -> bytes:
    sequence, function, command = request[:3]
    data = _RESPONSES.get(command) if function >> 2 == _APPLICATION else None
    body = _INVALID_COMMAND if data is None else b"\0" + data
    return bytes([sequence, function | 0x04, command]) + body


def _frame(message: bytes) -> bytes:
    framed = bytearray()
    for byte in (*message, -sum(message) & 0xFF):
        if byte in (_END_OF_MESSAGE, _END_OF_COMMAND, _ESCAPE):
            framed += bytes([_ESCAPE, byte | _ESCAPED_BIT])
        else:
            framed.append(byte)
    return bytes([*framed, _END_OF_MESSAGE])
