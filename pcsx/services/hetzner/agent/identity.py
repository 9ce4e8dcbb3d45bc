"""Decides which server of a project a machine is, from their addresses.

A private address alone identifies nothing, because other networks and projects often use the same
range. So this machine is recognised by a public address or a MAC address, and the private addresses
of other nodes count only in its networks. The metadata service is never asked.
"""

import socket
from collections.abc import Collection, Iterable
from contextlib import suppress
from ipaddress import ip_address, ip_network

from pcsx.services.hetzner.agent.api import HetznerError
from pcsx.services.hetzner.agent.project import CloudServer, HetznerProject
from pcsx.services.hetzner.config import ENABLE_COMMAND
from pcsx.system import interfaces


def is_in_range(address: str, ip_range: str) -> bool:
    """Return whether *address* is *ip_range*, or part of it. Invalid texts match nothing."""
    try:
        return ip_address(address) in ip_network(ip_range, strict=False)
    except ValueError:
        return False


def has_public_address(server: CloudServer, address: str) -> bool:
    public = (server["public_net"]["ipv4"], server["public_net"]["ipv6"])
    return any(is_in_range(address, entry["ip"]) for entry in public if entry)


class LocalMachine:
    """The IP and MAC addresses of this machine."""

    def __init__(self) -> None:
        families = (socket.AF_INET, socket.AF_INET6)
        assigned = [entry for family in families for entry in interfaces.list_addresses(family)]
        self._addresses = {str(ip_address(entry.ip)) for entry in assigned}

        self._macs = set()
        for index in {entry.index for entry in assigned}:
            with suppress(OSError):  # a container's interface may just have been removed
                self._macs.add(interfaces.Interface(index).mac.hex(":"))
        self._macs.discard("")

    def is_server(self, server: CloudServer) -> bool:
        """Return whether this machine is *server*."""
        if any(has_public_address(server, address) for address in self._addresses):
            return True
        macs = (card.get("mac_address", "").lower() for card in server["private_net"])
        return not self._macs.isdisjoint(macs)


def get_own_server(project: HetznerProject, server_id: int) -> CloudServer:
    """Return the server that is recorded for this node, after checking that this is it."""
    return require_own_server(project.get_server(server_id))


def require_own_server(server: CloudServer) -> CloudServer:
    """Return *server* if it is this machine.

    A configuration that was restored on new servers has the IDs of the old ones. Fencing those
    would hit the wrong machines, and report success while the lost node is running.
    """
    if not LocalMachine().is_server(server):
        raise HetznerError(
            f"this node is not the server {server['name']} ({server['id']}); run {ENABLE_COMMAND}"
        )
    return server


def match_servers(
    servers: Iterable[CloudServer], own: CloudServer, addresses: Collection[str]
) -> list[CloudServer]:
    """Return the *servers* that the server *own* reaches at one of *addresses*."""
    networks = {card["network"] for card in own["private_net"]}

    def has_address(server: CloudServer, address: str) -> bool:
        return has_public_address(server, address) or any(
            card["network"] in networks and card["ip"] == address for card in server["private_net"]
        )

    return [
        server for server in servers if any(has_address(server, address) for address in addresses)
    ]
