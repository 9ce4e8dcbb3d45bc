"""Reads one of the kernel's tables through a netlink socket."""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Iterator
from typing import Final

_REQUEST_DUMP: Final = 0x301
_NLMSG_ERROR: Final = 2
_NLMSG_DONE: Final = 3
_HEADER: Final = struct.Struct("=IHHII")
_ATTRIBUTE: Final = struct.Struct("=HH")


def dump(kernel: socket.socket, kind: int, request: bytes) -> Iterator[bytes]:
    """Yield each entry that the kernel returns for *request*; raise OSError if it refuses."""
    kernel.settimeout(2)
    kernel.send(_HEADER.pack(_HEADER.size + len(request), kind, _REQUEST_DUMP, 1, 0) + request)
    while True:
        for reply_kind, body in _records(kernel.recv(1 << 16), _HEADER):
            if reply_kind in (_NLMSG_ERROR, _NLMSG_DONE):
                (status,) = struct.unpack_from("=i", body)
                if status < 0:
                    raise OSError(-status, os.strerror(-status))
                return
            yield body


def attributes(data: bytes) -> dict[int, bytes]:
    """Return the attributes that follow the fixed part of an entry, by their kind."""
    return dict(_records(data, _ATTRIBUTE))


def _records(data: bytes, header: struct.Struct) -> Iterator[tuple[int, bytes]]:
    """Yield the kind and the body of each record. Its *header* begins with length and kind."""
    while data:
        length, kind, *_ = header.unpack_from(data)
        yield kind, data[header.size : length]
        data = data[(length + 3) & ~3 :]
