"""Finds the private network of a machine whose own address is a /32, as at some providers."""

import socket
import sys
from collections.abc import Callable
from ipaddress import IPv4Address, IPv4Network

from pcsx.services.ocf.files import read


def find_routed_networks() -> list[str]:
    """Return the private IPv4 networks that this machine belongs to, but has no subnet in."""
    return select_routed_networks(read("/proc/net/route"), _find_source)


def select_routed_networks(table: str, find_source: Callable[[str], str]) -> list[str]:
    """Return those networks from the routing *table*. *find_source* has the address of a route."""
    subnets = []
    routed = []
    for line in table.splitlines()[1:]:
        _, destination, gateway, _, _, _, _, mask, *_ = line.split()
        prefix = int(mask, 16).bit_count()
        network = IPv4Network((int(destination, 16).to_bytes(4, sys.byteorder), prefix))
        if int(gateway, 16):
            routed.append(network)
        else:
            subnets.append(network)

    networks = []
    for network in routed:
        # The default route and public networks lead to strangers.
        if not network.prefixlen or not network.is_private:
            continue

        source = IPv4Address(find_source(str(network.network_address)) or "0.0.0.0")
        # With a subnet of its own, a wider route leads to the rest of the site.
        has_subnet = any(source in subnet and subnet.prefixlen < 32 for subnet in subnets)
        if source in network and not has_subnet:
            networks.append(str(network))
    return sorted(set(networks))


def _find_source(host: str) -> str:
    """Return the address from which this machine would send to *host*, or "". Nothing is sent."""
    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((host, 9))
            return str(probe.getsockname()[0])
    except OSError:
        return ""
