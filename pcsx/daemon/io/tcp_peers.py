"""Lists who is connected to a TCP port of this machine, and when each last sent data."""

from __future__ import annotations

import ipaddress
import socket
import struct
from collections.abc import Iterator
from typing import Final

from pcsx.daemon.io import netlink
from pcsx.daemon.witness.dependents import TcpPeer
from pcsx.errors import Failed

# See sock_diag(7).
_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_INET_DIAG_INFO: Final = 2
_ESTABLISHED: Final = 1
_REQUEST: Final = struct.Struct("=BBBxI48x")
"""`inet_diag_req_v2`: the family, the protocol, and masks of the attributes and states wanted."""
_CONNECTION: Final = struct.Struct("!4xH2x16s16s32x")
"""Of `inet_diag_msg`: the local port, the local address and the remote address."""
_LAST_DATA_RECEIVED: Final = struct.Struct("=52xI")
"""Of `tcp_info`: `tcpi_last_data_recv`, in ms."""


def peers_of(host: str, port: int) -> list[TcpPeer]:
    """Return the peer of each established connection to *port* at *host*, or at any address."""
    found = socket.getaddrinfo(host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    listening = {(family, str(address[0]).partition("%")[0]) for family, *_, address in found}
    try:
        return [peer for family, local in sorted(listening) for peer in _peers(family, local, port)]
    except OSError as error:
        raise Failed(
            f"cannot list the connections to port {port}: {error.strerror or error}",
            "The kernel needs the module tcp_diag.",
        ) from error


def _peers(family: int, host: str, port: int) -> Iterator[TcpPeer]:
    is_any_host = ipaddress.ip_address(host).is_unspecified
    size = 4 if family == socket.AF_INET else 16
    request = _REQUEST.pack(family, socket.IPPROTO_TCP, 1 << _INET_DIAG_INFO - 1, 1 << _ESTABLISHED)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
        for entry in netlink.dump(kernel, _SOCK_DIAG_BY_FAMILY, request):
            local_port, *packed = _CONNECTION.unpack_from(entry)
            local, remote = (socket.inet_ntop(family, address[:size]) for address in packed)
            if local_port == port and (is_any_host or local == host):
                tcp_info = netlink.attributes(entry[_CONNECTION.size :])[_INET_DIAG_INFO]
                yield TcpPeer(remote, *_LAST_DATA_RECEIVED.unpack_from(tcp_info))
