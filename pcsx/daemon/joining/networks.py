"""Chooses one address for each node of a new cluster, so that all are in one network."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from ipaddress import ip_address, ip_interface

from pcsx.ring.config import Address

type Choices = Mapping[str, Sequence[Address]]
"""The candidate addresses of each node by name, the best first."""


def choose_common_networks(
    choices: Choices, me: str, interfaces: Iterable[str], required_nodes: Collection[str]
) -> list[dict[str, Address]]:
    """Return one address per node for each network of *me* that has the most nodes, best first.

    *interfaces* are those of *me*, such as `192.0.2.1/24`. The nodes in *required_nodes* must have
    an address in the network. Any other node without one gets its first address, which may be
    routed.
    """
    networks = [ip_interface(candidate).network for candidate in interfaces]
    ranked = []
    for own_address in choices[me]:
        for network in networks:
            if ip_address(own_address.host) not in network:
                continue

            address_in_network = {
                name: next(
                    (candidate for candidate in addresses if ip_address(candidate.host) in network),
                    None,
                )
                for name, addresses in choices.items()
            } | {me: own_address}
            nodes_outside = [
                name for name, address in address_in_network.items() if address is None
            ]
            if not any(name in required_nodes for name in nodes_outside):
                chosen = {
                    name: address or choices[name][0]
                    for name, address in address_in_network.items()
                }
                ranked.append((len(nodes_outside), chosen))

    fewest = min((count for count, _ in ranked), default=0)
    return [chosen for count, chosen in ranked if count == fewest]


def drop_shared_addresses(choices: Choices, me: str, required_nodes: Collection[str]) -> Choices:
    """Drop addresses that several machines have from the choices of *me* and *required_nodes*.

    Such an address belongs to a network inside each machine, like Docker's 172.17.0.1. Daemons with
    different ports are on the same machine, and so may share its addresses.
    """
    all_addresses = [address for addresses in choices.values() for address in addresses]
    return {
        name: [candidate for candidate in addresses if all_addresses.count(candidate) == 1]
        if name == me or name in required_nodes
        else addresses
        for name, addresses in choices.items()
    }


def is_reachable(host: str) -> bool:
    """Return whether the numeric *host* can be a node's address for other machines."""
    ip = ip_address(host)
    is_local = ip.is_loopback or (ip.version == 6 and ip.is_link_local)
    return not (is_local or ip.is_unspecified or ip.is_multicast)
