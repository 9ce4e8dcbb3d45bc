"""The addresses at which other machines may reach this one, read from the kernel by netlink."""

import fcntl
import socket
import struct
from collections.abc import Iterator
from ipaddress import ip_interface
from typing import Final

from pcsx.system import netlink

_RTM_GETADDR: Final = 22
_IFA_ADDRESS: Final = 1
_IFA_LOCAL: Final = 2
_UNUSABLE_FLAGS: Final = 0x01 | 0x08 | 0x20 | 0x40
"""Flags of addresses: secondary (IPv4) or temporary (IPv6), duplicate, deprecated, tentative."""
_SIOCGIFFLAGS: Final = 0x8913
_IFF_LOOPBACK: Final = 0x08
_IFF_RUNNING: Final = 0x40
_ADDRESS: Final = struct.Struct("=BBBBI")


def own_addresses() -> tuple[str, ...]:
    """Return the permanent addresses of all connected interfaces, such as `192.0.2.1/24`.

    IPv4 comes before IPv6, and within each family the address of the default route comes first.
    Loopback and link-local IPv6 addresses are left out.
    """
    try:
        addresses = [ip_interface(address) for address in _dump_addresses()]
    except OSError:  # such as an interface that was removed just now
        return ()
    usable = [address for address in addresses if address.version == 4 or not address.is_link_local]
    routed = routed_addresses()
    usable.sort(
        key=lambda address: (address.is_link_local, address.version, str(address.ip) not in routed)
    )
    return tuple(dict.fromkeys(map(str, usable)))


def routed_addresses() -> list[str]:
    """Return the source addresses of this machine's default routes. No packet is sent."""
    return [*filter(None, map(source_to, ("192.0.2.1", "2001:db8::1")))]


def source_to(host: str) -> str:
    """Return the source address of the route to the numeric *host*, or "". No packet is sent."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect((host, 9))
            return str(probe.getsockname()[0])
    except OSError, ValueError:
        return ""


def disconnected_interfaces() -> frozenset[str]:
    """Return the interfaces that are down or have no carrier."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as kernel:
        interfaces = socket.if_nameindex()
        return frozenset(name for index, name in interfaces if not _is_connected(kernel, index))


def _dump_addresses() -> Iterator[str]:
    entries = netlink.request(_RTM_GETADDR, bytes(_ADDRESS.size), netlink.NLM_F_DUMP, timeout_s=2)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as kernel:
        for entry in entries:
            family, prefix, flags, _, index = _ADDRESS.unpack_from(entry)
            is_ip = family in (socket.AF_INET, socket.AF_INET6)
            if is_ip and not flags & _UNUSABLE_FLAGS and _is_connected(kernel, index):
                values = netlink.decode_attributes(entry[_ADDRESS.size :])
                packed = values.get(_IFA_LOCAL) or values[_IFA_ADDRESS]
                yield f"{socket.inet_ntop(family, packed)}/{prefix}"


def _is_connected(kernel: socket.socket, index: int) -> bool:
    name = socket.if_indextoname(index).encode(errors="surrogateescape")
    (flags,) = struct.unpack_from("16xH", fcntl.ioctl(kernel, _SIOCGIFFLAGS, name.ljust(40, b"\0")))
    return bool(flags & _IFF_RUNNING and not flags & _IFF_LOOPBACK)
