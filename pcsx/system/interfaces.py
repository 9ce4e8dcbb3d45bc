"""Read and change the kernel's interfaces, addresses and TCP connections.

The messages are those of rtnetlink(7) and sock_diag(7). An IP address is its 4 or 16 bytes.
"""

import os
import socket
import struct
from contextlib import suppress

from pcsx.system.netlink import (
    NLM_F_ACK,
    NLM_F_CREATE,
    NLM_F_DUMP,
    decode_attributes,
    encode_attribute,
    request,
)

_NETLINK_SOCK_DIAG = 4
_RTM_GETLINK = 18
_RTM_SETLINK = 19
_RTM_NEWADDR = 20
_RTM_DELADDR = 21
_RTM_GETADDR = 22
_RTM_DELNEIGH = 29
_RTM_GETNEIGH = 30
_SOCK_DIAG_BY_FAMILY = 20
_SOCK_DESTROY = 21
_IFLA_ADDRESS = 1
_IFLA_IFNAME = 3
_IFLA_LINKINFO = 18
_IFLA_INFO_KIND = 1
_IFLA_INFO_SLAVE_KIND = 4
_IFA_ADDRESS = 1
_IFA_LOCAL = 2
_IFA_CACHEINFO = 6
_IFA_F_SECONDARY = 1
_IFA_F_NODAD = 2
_IFA_F_DADFAILED = 8
_IFA_F_PERMANENT = 0x80
_NDA_DST = 1
_NUD_INCOMPLETE = 1
_IFF_UP = 1
_IFF_NOARP = 0x80
_ARPHRD_ETHER = 1
_ARPHRD_INFINIBAND = 32
_FOREVER = 0xFFFFFFFF
_CONNECTED_STATES = sum(1 << state for state in (1, 4, 8, 9))
"""ESTABLISHED, FIN_WAIT1, CLOSE_WAIT and LAST_ACK, in which the peer may still wait for data."""

_IFINFOMSG = struct.Struct("=BxHiII")
_IFADDRMSG = struct.Struct("=BBBBI")
_NDMSG = struct.Struct("=BxxxiHBB")
_INET_DIAG_REQ = struct.Struct("=BBxxI48s")

LOOPBACK_INDEX = 1


class Interface:
    """The network interface with this *index*."""

    def __init__(self, index: int) -> None:
        (message,) = request(_RTM_GETLINK, _IFINFOMSG.pack(0, 0, index, 0, 0))
        _, hardware, _, flags, _ = _IFINFOMSG.unpack_from(message)
        attributes = decode_attributes(message[_IFINFOMSG.size :])
        self.index = index
        self.name = os.fsdecode(attributes[_IFLA_IFNAME].rstrip(b"\0"))
        self.mac = attributes.get(_IFLA_ADDRESS, b"")
        self.is_up = bool(flags & _IFF_UP)
        self.has_neighbours = hardware == _ARPHRD_ETHER and not flags & _IFF_NOARP
        self.is_infiniband = hardware == _ARPHRD_INFINIBAND

    def bring_up(self) -> None:
        """Enable the interface."""
        request(_RTM_SETLINK, _IFINFOMSG.pack(0, 0, self.index, _IFF_UP, _IFF_UP))


class AssignedAddress:
    """An address that is assigned to the interface `index`."""

    def __init__(self, message: bytes) -> None:
        _, prefix, flags, _, index = _IFADDRMSG.unpack_from(message)
        attributes = decode_attributes(message[_IFADDRMSG.size :])
        self._message = message
        self.ip = attributes.get(_IFA_LOCAL) or attributes.get(_IFA_ADDRESS, b"")
        self.prefix = int(prefix)
        self.index = int(index)
        self.is_static = bool(flags & _IFA_F_PERMANENT)
        self.is_primary = len(self.ip) == 4 and not flags & _IFA_F_SECONDARY
        self.is_duplicate = bool(flags & _IFA_F_DADFAILED)

    def has_in_subnet(self, ip: bytes) -> bool:
        """Return whether *ip* is in the subnet of this address."""
        difference = int.from_bytes(ip) ^ int.from_bytes(self.ip)
        return difference >> (8 * len(ip) - self.prefix) == 0

    def delete(self) -> None:
        """Remove the address from its interface, and no other."""
        # By default, the first IPv4 address of a subnet takes the others with it.
        if self.is_primary and self.prefix < 32:
            # It is not switched off again, because another virtual IP may be stopping right now.
            path = f"/proc/sys/net/ipv4/conf/{Interface(self.index).name}/promote_secondaries"
            with suppress(OSError), open(path, "w") as setting:  # read-only in some containers
                setting.write("1")

        request(_RTM_DELADDR, self._message)


def parse_ip(text: str) -> bytes:
    """Return the bytes of the address *text*, or none if it is invalid."""
    try:
        return socket.inet_pton(socket.AF_INET6 if ":" in text else socket.AF_INET, text)
    except OSError, ValueError:
        return b""


def family_of(ip: bytes) -> int:
    """Return the address family of *ip*."""
    return socket.AF_INET if len(ip) == 4 else socket.AF_INET6


def list_uplinks() -> set[int]:
    """Return the indexes of the interfaces through which this machine's own packets can leave.

    That excludes the loopback, and the ports that connect containers and guests to a bridge.
    """
    uplinks = set()
    for message in request(_RTM_GETLINK, _IFINFOMSG.pack(0, 0, 0, 0, 0), NLM_F_DUMP):
        _, _, index, _, _ = _IFINFOMSG.unpack_from(message)
        attributes = decode_attributes(message[_IFINFOMSG.size :])
        link = decode_attributes(attributes.get(_IFLA_LINKINFO, b""))

        is_virtual = link.get(_IFLA_INFO_KIND) in (b"veth\0", b"tun\0")
        is_bridge_port = link.get(_IFLA_INFO_SLAVE_KIND) == b"bridge\0"
        if index != LOOPBACK_INDEX and not (is_virtual and is_bridge_port):
            uplinks.add(index)
    return uplinks


def list_addresses(family: int) -> list[AssignedAddress]:
    """Return the addresses of all interfaces in one *family*."""
    messages = request(_RTM_GETADDR, _IFADDRMSG.pack(family, 0, 0, 0, 0), NLM_F_DUMP)
    # A kernel without IPv6 answers with the addresses of all other families.
    return [AssignedAddress(message) for message in messages if message[0] == family]


def drop_unresolved_packets() -> None:
    """Drop the packets that are waiting for an answer to ARP or neighbour discovery."""
    for message in request(_RTM_GETNEIGH, _NDMSG.pack(0, 0, 0, 0, 0), NLM_F_DUMP):
        family, index, state, _, _ = _NDMSG.unpack_from(message)
        if state != _NUD_INCOMPLETE:
            continue

        ip = decode_attributes(message[_NDMSG.size :])[_NDA_DST]
        entry = _NDMSG.pack(family, index, 0, 0, 0) + encode_attribute(_NDA_DST, ip)
        with suppress(FileNotFoundError):  # the kernel has given up on it meanwhile
            request(_RTM_DELNEIGH, entry)


def add_address(ip: bytes, prefix: int, index: int) -> None:
    """Add *ip* to the interface *index*."""
    flags = 0
    attributes = encode_attribute(_IFA_LOCAL, ip)
    if family_of(ip) == socket.AF_INET6:
        # Duplicate address detection would keep servers from binding to it for over a second.
        flags = _IFA_F_NODAD
        # Unless its preferred lifetime is 0, it becomes the source of the node's own connections.
        attributes += encode_attribute(_IFA_CACHEINFO, struct.pack("=4I", 0, _FOREVER, 0, 0))
    header = _IFADDRMSG.pack(family_of(ip), prefix, flags, 0, index)
    request(_RTM_NEWADDR, header + attributes, NLM_F_ACK | NLM_F_CREATE)


def reset_connections(ip: bytes) -> int:
    """Reset the TCP connections whose local address is *ip*, and return their number."""
    spellings = {family_of(ip): ip}
    if family_of(ip) == socket.AF_INET:  # a server that listens on :: also accepts IPv4
        spellings[socket.AF_INET6] = bytes(10) + b"\xff\xff" + ip
    count = 0
    for family, local in spellings.items():
        query = (family, socket.IPPROTO_TCP, _CONNECTED_STATES)
        body = _INET_DIAG_REQ.pack(*query, b"")
        for message in request(_SOCK_DIAG_BY_FAMILY, body, NLM_F_DUMP, _NETLINK_SOCK_DIAG):
            socket_id = message[4:52]  # both ports, the local address, and more
            if socket_id[4:].startswith(local):
                body = _INET_DIAG_REQ.pack(*query, socket_id)
                try:
                    request(_SOCK_DESTROY, body, protocol=_NETLINK_SOCK_DIAG)
                except FileNotFoundError:  # it has been closed in the meantime
                    continue
                count += 1
    return count
