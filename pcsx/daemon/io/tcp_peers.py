"""Lists who is connected to a TCP server on this machine, and how much each has sent."""

import socket
import struct
from collections.abc import Iterator
from typing import Final

from pcsx.daemon.witness.dependents import TcpPeer
from pcsx.errors import Failed
from pcsx.system import netlink

_ANY_HOST: Final = frozenset({"0.0.0.0", "::"})
# See sock_diag(7).
_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_INET_DIAG_INFO: Final = 2
_ESTABLISHED: Final = 1
_LISTEN: Final = 10
_REQUEST: Final = struct.Struct("=BBBxI48x")
"""`inet_diag_req_v2`: the family, the protocol, and masks of the attributes and states wanted."""
_SOCKET: Final = struct.Struct("!4xHH16s16s32x")
"""Of `inet_diag_msg`: the local and the remote port, and the local and the remote address."""
_BYTES_RECEIVED: Final = struct.Struct("=128xQ")
"""Of `tcp_info`: `tcpi_bytes_received`."""


def peers_of(host: str, port: int) -> dict[TcpPeer, int]:
    """Return the bytes received from each peer of the server that listens at *host* and *port*.

    An empty *host* matches any address. Raise `Failed` if there is no such server.
    """
    wanted = {str(info[4][0]).partition("%")[0] for info in socket.getaddrinfo(host or None, port)}
    try:
        listening = {local for local, _, _ in _sockets(port, _LISTEN)}
        connections = list(_sockets(port, _ESTABLISHED))
    except OSError as error:
        raise Failed(
            f"cannot list the connections to port {port}: {error.strerror or error}",
            "The kernel needs the module tcp_diag.",
        ) from error

    if host and wanted.isdisjoint(_ANY_HOST):
        listening &= wanted | _ANY_HOST
    if not listening:
        raise Failed(
            f"nothing is listening on port {port}" + (f" at {host}" if host else ""),
            "If the witness is running, specify its --address and --port.",
        )

    return {
        peer: received
        for local, peer, received in connections
        if local in listening or listening & _ANY_HOST
    }


def _sockets(port: int, state: int) -> Iterator[tuple[str, TcpPeer, int]]:
    """Yield the local address, the peer and the bytes received of each socket in *state*."""
    for family, size in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
        request = _REQUEST.pack(family, socket.IPPROTO_TCP, 1 << (_INET_DIAG_INFO - 1), 1 << state)
        entries = netlink.request(
            _SOCK_DIAG_BY_FAMILY, request, netlink.NLM_F_DUMP, _NETLINK_SOCK_DIAG, timeout_s=2
        )
        for entry in entries:
            local_port, remote_port, *packed = _SOCKET.unpack_from(entry)
            if local_port == port:
                local, remote = (socket.inet_ntop(family, host[:size]) for host in packed)
                tcp_info = netlink.decode_attributes(entry[_SOCKET.size :])[_INET_DIAG_INFO]
                (received,) = _BYTES_RECEIVED.unpack_from(tcp_info)
                yield local, TcpPeer(remote, remote_port), received
