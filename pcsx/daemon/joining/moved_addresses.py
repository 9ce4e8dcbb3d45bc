"""Detects that a node's IP address has changed, so that the cluster can switch to the new one.

An isolated node connects to its peers with its node key (`key_recovery`). If its machine has lost
the configured address, the peer learns the new one from the connection or from the node's settings.
Unless the machine may be a clone (`original`, `contacts/move_check`), both ends use the new address
at once, and the leader later commits it to the configuration.
"""

from collections.abc import Iterable, Mapping
from ipaddress import ip_address
from typing import Final

from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.joining.survey import is_numeric
from pcsx.replies import TransportStats
from pcsx.ring.config import Address, RingConfig, RingNode
from pcsx.text.typed_json import decode

PROPOSE_MS: Final = 5_000
"""Interval in ms at which a new address is proposed until it is committed."""

Addresses = dict[int, tuple[Address, ...]]
"""The addresses of nodes by id, one for each link."""


_PROBE_SCRIPT: Final = """
import socket, sys
hosts, *peers = sys.argv[1:]
for host in hosts.split(","):
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        place = socket.getaddrinfo(host, 0, family)[0][4]  # with the zone of a link-local address
        socket.socket(family, socket.SOCK_DGRAM).bind(place)
    except OSError:
        print("lost", host)
        continue
    for peer in peers:
        there, port = peer.split()
        try:
            socket.create_connection((there, int(port)), 2, place).close()
        except OSError:
            print("silent", there)
"""
"""Prints the addresses that this machine has lost, and the peers that cannot be reached."""


def has_socket_errors(stats: TransportStats) -> bool:
    """Return whether the heartbeat process failed to bind or send, according to its *stats*."""
    return any(name.startswith(("bind.", "send.")) for name in stats.get("io", {}))


def probe_command(python: str, hosts: Iterable[str], peers: Iterable[Address] = ()) -> Invocation:
    """Return the command that tries to bind to each of *hosts*, and to reach *peers* from it."""
    argv = (python, "-I", "-S", "-c", _PROBE_SCRIPT, ",".join(hosts))
    peer_arguments = tuple(f"{peer.host} {peer.port}" for peer in peers)
    return Invocation((*argv, *peer_arguments), (("PATH", "/usr/bin:/bin"),), b"", 30_000)


def parse_probe_output(exit: Exit) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Parse the output of `probe_command`; return the lost addresses and the unreachable peers."""
    lines = [line.split() for line in exit.stdout.decode(errors="replace").splitlines()]
    lost = tuple(line[1] for line in lines if line[:1] == ["lost"])
    return lost, tuple(line[1] for line in lines if line[:1] == ["silent"])


def moved(
    config: RingConfig, node: RingNode, question: Mapping[str, object], host: str
) -> Addresses:
    """Return the new addresses of *node*, which reports in *question* that it lost one.

    *host* is where its connection comes from. Return nothing if no address was lost, if it is back,
    or if the new one belongs to another node or link.
    """
    link = question.get("link")
    lost = question.get("lost")
    configured_host = question.get("address")
    if not isinstance(lost, list) or not isinstance(link, int) or link not in lost:
        return {}
    if not 0 <= link < len(node.addresses):
        return {}

    old = node.addresses[link]
    zone = old.host.partition("%")[2]
    own_address = (
        _normalize_host(configured_host, zone)
        if isinstance(configured_host, str) and link == 0
        else ""
    )

    # Prefer the address in the node's settings (first link only), unless that is the lost one.
    new_host = own_address if own_address not in ("", old.host) else _normalize_host(host, zone)
    new = Address(new_host, old.port)

    addresses_in_use = {
        _without_zone(address) for other in config.nodes for address in other.addresses
    }
    if not new.host or _without_zone(new) in addresses_in_use:
        return {}
    return {node.id: (*node.addresses[:link], new, *node.addresses[link + 1 :])}


def _normalize_host(host: str, zone: str) -> str:
    """Return *host* as a node's address, or "". A link-local one without a zone gets *zone*."""
    bare, _, given_zone = host.partition("%")
    if not is_numeric(bare) or (address := ip_address(bare)).is_unspecified:
        return ""
    if address.version == 4 or not address.is_link_local:
        return bare
    return f"{bare}%{given_zone or zone}" if given_zone or zone else ""


def _without_zone(address: Address) -> Address:
    return Address(address.host.partition("%")[0], address.port)


def addresses_as_json(addresses: Addresses) -> dict[str, list[str]]:
    """Return *addresses* as plain JSON."""
    return {
        str(id): [f"{link.host} {link.port}" for link in links] for id, links in addresses.items()
    }


def addresses_from_json(plain: object) -> Addresses:
    """Return the addresses that `addresses_as_json` wrote; empty if they are invalid."""
    addresses: Addresses = {}
    try:
        for id, texts in decode(dict[str, list[str]], plain).items():
            pairs = [text.split() for text in texts]
            addresses[int(id)] = tuple(Address(host, int(port)) for host, port in pairs)
    except ValueError:
        return {}
    if not all(is_numeric(address.host) for links in addresses.values() for address in links):
        return {}
    return addresses
