"""Find out whether a socket of this node receives UDP datagrams at an address.

A UDP service owes a stranger no reply, and WireGuard never sends one, so a probe cannot tell a
working service from a missing one. The kernel's tables can, and they include its own sockets.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Final

from pcsx.checker.lookup import Address

_TABLES: Final = (Path("/proc/net/udp"), Path("/proc/net/udp6"))


def has_udp_listener(address: Address) -> bool:
    """Return whether a socket is bound to *address*; raise `OSError` if the host is not local."""
    family, (host, port, *scope) = address

    # A socket on all addresses says nothing about another machine, or a virtual IP that is gone.
    with socket.socket(family, socket.SOCK_DGRAM) as sock:
        sock.bind((host, 0, *scope))

    wanted = ip_address(host.partition("%")[0])
    return any(_receives_at(bound, wanted) for bound in _find_bound_addresses(port))


def _receives_at(bound: IPv4Address | IPv6Address, wanted: IPv4Address | IPv6Address) -> bool:
    if isinstance(bound, IPv6Address) and bound.ipv4_mapped is not None:
        bound = bound.ipv4_mapped
    # By default, an IPv6 socket on all addresses receives IPv4 too.
    return bound == wanted or (bound.is_unspecified and bound.version >= wanted.version)


def _find_bound_addresses(port: int) -> Iterator[IPv4Address | IPv6Address]:
    """Yield the address of each socket on *port*, except connected ones, which are clients."""
    for table in filter(Path.exists, _TABLES):
        for line in table.read_text().splitlines()[1:]:
            _, local, remote, *_ = line.split()
            host, _, local_port = local.partition(":")
            if int(local_port, 16) == port and remote.endswith(":0000"):
                # The kernel prints each 32 bits as a number in the machine's byte order.
                words = [int(host[start : start + 8], 16) for start in range(0, len(host), 8)]
                yield ip_address(struct.pack(f"={len(words)}I", *words))
