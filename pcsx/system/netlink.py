"""Send requests to the kernel over netlink(7), and decode its replies."""

import os
import socket
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

_NETLINK_ROUTE = 0
_NLMSG_ERROR = 2
_NLMSG_DONE = 3
_NLM_F_REQUEST = 1
NLM_F_ACK = 4
_NLM_F_DUMP_INTR = 0x10
NLM_F_DUMP = 0x300
NLM_F_EXCL = 0x200
NLM_F_CREATE = 0x400

_NLMSGHDR = struct.Struct("=IHHII")
_RTATTR = struct.Struct("=HH")


class NetlinkMessage(NamedTuple):
    """One request of several."""

    kind: int
    body: bytes
    flags: int = 0

    def encode(self) -> bytes:
        size = _NLMSGHDR.size + len(self.body)
        return _NLMSGHDR.pack(size, self.kind, _NLM_F_REQUEST | self.flags, 1, 0) + self.body


def request(
    kind: int,
    body: bytes,
    flags: int = NLM_F_ACK,
    protocol: int = _NETLINK_ROUTE,
    *,
    timeout_s: float | None = None,
) -> list[bytes]:
    """Send one request, and return the bodies of its replies. Raise `OSError`."""
    while True:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as kernel:
            kernel.settimeout(timeout_s)
            kernel.send(NetlinkMessage(kind, body, flags).encode())
            if (replies := _receive(kernel)) is not None:
                return replies


def request_batch(messages: list[NetlinkMessage], protocol: int) -> None:
    """Send *messages* together, and raise `OSError` for the first that fails."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as kernel:
        kernel.send(b"".join(message.encode() for message in messages))
        for message in messages:
            if message.flags & NLM_F_ACK:
                _receive(kernel)


@contextmanager
def subscription(groups: int) -> Iterator[socket.socket]:
    """Provide a non-blocking socket for the routing events of the multicast *groups*."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_ROUTE) as kernel:
        kernel.bind((0, groups))
        kernel.setblocking(False)
        yield kernel


def _receive(kernel: socket.socket) -> list[bytes] | None:
    """Return the replies to a request, or None if it must be repeated."""
    replies = list[bytes]()
    data = b""
    while True:
        data = data or kernel.recv(1 << 16)
        size, kind, flags, _, _ = _NLMSGHDR.unpack_from(data)
        body = data[_NLMSGHDR.size : size]
        data = data[_align(size) :]
        # The list has changed while it was read. A stop could miss its address, and succeed.
        if flags & _NLM_F_DUMP_INTR:
            return None
        if kind in (_NLMSG_ERROR, _NLMSG_DONE):
            if (error := -struct.unpack_from("=i", body)[0]) > 0:
                raise OSError(error, os.strerror(error))
            return replies
        replies.append(body)


def encode_attribute(kind: int, value: bytes) -> bytes:
    """Return an attribute, padded so that another can follow it."""
    size = _RTATTR.size + len(value)
    return (_RTATTR.pack(size, kind) + value).ljust(_align(size), b"\0")


def decode_attributes(data: bytes) -> dict[int, bytes]:
    """Return the values of the attributes in *data*, by their kind."""
    attributes = {}
    while data:
        size, kind = _RTATTR.unpack_from(data)
        attributes[kind] = data[_RTATTR.size : size]
        data = data[_align(size) :]
    return attributes


def _align(size: int) -> int:
    return (size + 3) & ~3
