"""Find out whether a socket of this node receives UDP datagrams at an address.

A UDP service owes a stranger no reply, and WireGuard never sends one, so a probe cannot tell a
working service from a missing one. The kernel's tables can, and they include its own sockets.

A container's published port is the exception. The engine holds that socket whether or not anything
listens in the container, so only the container's answer to a datagram shows a closed port.
"""

import os
import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import pairwise
from pathlib import Path
from typing import Final

from pcsx.checker.lookup import Address

_TABLES: Final = (Path("/proc/net/udp"), Path("/proc/net/udp6"))
_PROC: Final = Path("/proc")
_FORWARDERS: Final = ("docker-proxy", "dockerd", "conmon")
"""The processes that hold a container's published ports."""
_REFUSAL_S: Final = 0.1
"""How long to wait for a refusal. It comes from this kernel, and so at once."""


def has_udp_listener(address: Address) -> bool:
    """Return whether a socket is bound to *address*; raise `OSError` if the host is not local."""
    inode = _find_socket(address)
    if inode is None:
        return False

    forwarder = _find_forwarder(inode)
    return forwarder is None or not _is_refused(_locate_container(forwarder) or address)


def _find_socket(address: Address) -> str | None:
    """Return the inode of a socket that receives at *address*."""
    family, (host, port, *scope) = address

    # A socket on all addresses says nothing about another machine, or a virtual IP that is gone.
    with socket.socket(family, socket.SOCK_DGRAM) as sock:
        sock.bind((host, 0, *scope))

    wanted = ip_address(host.partition("%")[0])
    return next(
        (inode for bound, inode in _list_sockets(port) if _receives_at(bound, wanted)), None
    )


def _receives_at(bound: IPv4Address | IPv6Address, wanted: IPv4Address | IPv6Address) -> bool:
    if isinstance(bound, IPv6Address) and bound.ipv4_mapped is not None:
        bound = bound.ipv4_mapped
    # By default, an IPv6 socket on all addresses receives IPv4 too.
    return bound == wanted or (bound.is_unspecified and bound.version >= wanted.version)


def _list_sockets(port: int) -> Iterator[tuple[IPv4Address | IPv6Address, str]]:
    """Yield the address and inode of each socket on *port*. Connected ones are clients."""
    for table in filter(Path.exists, _TABLES):
        for line in table.read_text().splitlines()[1:]:
            _, local, remote, _, _, _, _, _, _, inode, *_ = line.split()
            host, _, local_port = local.partition(":")
            if int(local_port, 16) == port and remote.endswith(":0000"):
                # The kernel prints each 32 bits as a number in the machine's byte order.
                words = [int(host[start : start + 8], 16) for start in range(0, len(host), 8)]
                yield ip_address(struct.pack(f"={len(words)}I", *words)), inode


@lru_cache(maxsize=64)
def _find_forwarder(inode: str) -> tuple[str, ...] | None:
    """Return the command line of the engine's process that holds a socket; None for any other."""
    for pid in filter(str.isdecimal, os.listdir(_PROC)):
        process = _PROC / pid
        with suppress(OSError):  # a process can exit at any time
            name = (process / "comm").read_text(errors="replace").strip()
            if name in _FORWARDERS and _has_socket(process, inode):
                return tuple((process / "cmdline").read_text(errors="replace").split("\0"))
    return None


def _has_socket(process: Path, inode: str) -> bool:
    for descriptor in (process / "fd").iterdir():
        with suppress(FileNotFoundError):
            if os.readlink(descriptor) == f"socket:[{inode}]":
                return True
    return False


def _locate_container(argv: tuple[str, ...]) -> Address | None:
    """Return the target of a docker-proxy, which would swallow a refusal on the way back."""
    options = dict(pairwise(argv))
    host = options.get("-container-ip")
    port = options.get("-container-port", "")
    if host is None or not port.isdecimal():
        return None
    return socket.AF_INET6 if ":" in host else socket.AF_INET, (host, int(port))


def _is_refused(address: Address) -> bool:
    """Return whether an empty datagram gets a "port unreachable". Silence is no failure."""
    with socket.socket(address[0], socket.SOCK_DGRAM) as sock:
        sock.settimeout(_REFUSAL_S)
        sock.connect(address[1])
        try:
            sock.send(b"")
            sock.recv(1)
        except ConnectionRefusedError:
            return True
        except TimeoutError:
            pass
    return False
