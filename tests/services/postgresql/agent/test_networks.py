"""A new database admits the private network of a node with a /32, and no other."""

import sys
from ipaddress import IPv4Address, IPv4Network

import pytest

from pcsx.services.postgresql.agent.networks import select_routed_networks


def table(*routes: tuple[str, str]) -> str:
    def word(address: IPv4Address) -> str:
        return f"{int.from_bytes(address.packed, sys.byteorder):08X}"

    lines = ["Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT"]
    for text, gateway in routes:
        network = IPv4Network(text)
        addresses = f"{word(network.network_address)} {word(IPv4Address(gateway or 0))}"
        lines.append(f"eth0 {addresses} 0003 0 0 0 {word(network.netmask)} 0 0 0")
    return "\n".join(lines)


@pytest.mark.parametrize(
    ("source", "routes", "networks"),
    [
        ("10.0.0.2", [("10.0.0.0/16", "10.0.0.1"), ("10.0.0.1/32", "")], ["10.0.0.0/16"]),
        ("10.0.0.2", [("10.0.0.0/8", "10.0.0.1"), ("10.0.0.0/24", "")], []),
        ("10.0.0.2", [("0.0.0.0/0", "10.0.0.1")], []),
        ("10.0.0.2", [("172.16.0.0/12", "10.0.0.1")], []),
        ("8.8.8.2", [("8.8.0.0/16", "8.8.8.1")], []),
        ("", [("10.0.0.0/16", "10.0.0.1")], []),
    ],
    ids=["host route", "subnet", "default route", "other network", "public", "no source"],
)
def test_only_the_own_private_network_is_selected(source, routes, networks):
    assert select_routed_networks(table(*routes), lambda _: source) == networks
