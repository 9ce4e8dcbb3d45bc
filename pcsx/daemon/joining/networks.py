"""Chooses one address for each node of a new cluster, so that all are in one network."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from ipaddress import ip_address, ip_interface

from pcsx.ring.config import Address

Choices = Mapping[str, Sequence[Address]]
"""The possible addresses of each node by its name, the best first."""


def in_one_network(
    choices: Choices, me: str, interfaces: Iterable[str], needed: Collection[str]
) -> list[dict[str, Address]]:
    """Return an address of each node for each usable network of the node *me*, the best first.

    *interfaces* are those of *me*, such as `192.0.2.1/24`. The nodes *needed* must have an address
    in the network. Any other node without one gets its first address, which a router may reach.
    """
    networks = [ip_interface(each).network for each in interfaces]
    ranked = []
    for own in choices[me]:
        for network in (each for each in networks if ip_address(own.host) in each):
            inside = {
                name: next((each for each in addresses if ip_address(each.host) in network), None)
                for name, addresses in choices.items()
            } | {me: own}
            outside = [name for name, address in inside.items() if address is None]
            if not any(name in needed for name in outside):
                chosen = {name: address or choices[name][0] for name, address in inside.items()}
                ranked.append((len(outside), chosen))
    fewest = min((count for count, _ in ranked), default=0)
    return [chosen for count, chosen in ranked if count == fewest]


def without_shared(choices: Choices, me: str, needed: Collection[str]) -> Choices:
    """Return *choices* without the hosts that two machines have, for *me* and the nodes *needed*.

    Such an address is in a network inside of each machine, as Docker's 172.17.0.1 is. Daemons with
    different ports are on one machine, and share its addresses.
    """
    everything = [address for addresses in choices.values() for address in addresses]
    return {
        name: [each for each in addresses if everything.count(each) == 1]
        if name == me or name in needed
        else addresses
        for name, addresses in choices.items()
    }


def is_reachable(host: str) -> bool:
    """Return whether the numeric *host* can be a node's address for other machines."""
    ip = ip_address(host)
    is_local = ip.is_loopback or (ip.version == 6 and ip.is_link_local)
    return not (is_local or ip.is_unspecified or ip.is_multicast)
