"""Tell the neighbours which MAC address now has a virtual IP."""

import socket
import struct

from pcsx.system.interfaces import Interface, family_of

_ETHERNET = 1
_ETH_P_IP = 0x0800
_ETH_P_ARP = 0x0806
_ARP_REQUEST = 1
_ARP_REPLY = 2
_BROADCAST = b"\xff" * 6
_NEIGHBOUR_ADVERTISEMENT = 136
_TARGET_MAC_OPTION = 2
_ROUTER = 0x80
_OVERRIDE = 0x20
_ALL_NODES = "ff02::1"


def announce(ip: bytes, interface: Interface) -> None:
    """Announce *ip* once on *interface*. Raise `OSError`."""
    if not interface.has_neighbours:
        return
    if family_of(ip) == socket.AF_INET:
        _send_gratuitous_arp(ip, interface)
    else:
        _send_advertisement(ip, interface)


def _send_gratuitous_arp(ip: bytes, interface: Interface) -> None:
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as sender:
        # Some devices learn only from requests, and others only from replies.
        for operation, target in ((_ARP_REQUEST, bytes(6)), (_ARP_REPLY, interface.mac)):
            header = struct.pack("!HHBBH", _ETHERNET, _ETH_P_IP, 6, 4, operation)
            destination = (interface.name, _ETH_P_ARP, 0, 0, _BROADCAST)
            sender.sendto(header + interface.mac + ip + target + ip, destination)


def _send_advertisement(ip: bytes, interface: Interface) -> None:
    # Without the router flag, hosts would stop using a virtual IP that is their gateway.
    with open(f"/proc/sys/net/ipv6/conf/{interface.name}/forwarding", "rb") as forwarding:
        flags = _OVERRIDE | _ROUTER if int(forwarding.read()) else _OVERRIDE
    header = struct.pack("!B3xB3x", _NEIGHBOUR_ADVERTISEMENT, flags)  # the kernel adds the checksum
    packet = header + ip + bytes((_TARGET_MAC_OPTION, 1)) + interface.mac
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sender:
        # Neighbours ignore an advertisement with another hop limit.
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
        sender.bind((socket.inet_ntop(socket.AF_INET6, ip), 0, 0, interface.index))
        sender.sendto(packet, (_ALL_NODES, 0, 0, interface.index))
