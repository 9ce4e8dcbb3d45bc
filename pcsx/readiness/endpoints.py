"""Determine where clients reach each service: at its virtual IPs, on which TCP ports.

A service counts as tested on a node only after another node has connected to these *endpoints*
(`daemon/readiness/reach_probes.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from ipaddress import ip_address
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.resources.agents import virtual_ip_in
from pcsx.cib.resources.health_checks import Check
from pcsx.pe.read.working_set import working_set
from pcsx.readiness.start_checks import Endpoint, StartCheck, start_checks
from pcsx.services.catalog import ADDRESS_AGENTS, DEFAULT_PORTS, WEB_SERVERS

_WILDCARDS: Final = ("", "*", "0.0.0.0", "::")

Listeners = Sequence[tuple[str, int]]


def find_endpoints(
    checks: Sequence[StartCheck], listeners: Mapping[str, Listeners]
) -> dict[str, Endpoint]:
    """Return the endpoint of each virtual IP that has a known port, by its resource.

    *listeners* are the addresses and ports in the configuration of each known server.
    """
    users: dict[str, list[StartCheck]] = {}
    for check in checks:
        for id in check.virtual_ips:
            users.setdefault(id, []).append(check)
    endpoints = {}
    for vip in (check for check in checks if check.resource in users):
        id = vip.resource
        params = dict(vip.params)
        try:
            address = str(ip_address(virtual_ip_in(params)))
        except ValueError:
            continue
        ports = {p for user in users[id] for p in _ports(user, address, listeners[user.resource])}
        if ports and "ports" not in vip.skipped:
            resources = frozenset(user.resource for user in users[id])
            endpoints[id] = Endpoint(address, tuple(sorted(ports)), resources)
    return endpoints


def _ports(check: StartCheck, address: str, listeners: Listeners) -> set[int]:
    """Return the ports on which the resource of *check* serves clients at *address*."""
    named = set(check.probable_ports)
    if listeners:
        public = {port for host, port in listeners if host in (*_WILDCARDS, address)}
        # Prefer the ports that its parameters or health checks name too, if there are any.
        return named & public or public
    default = DEFAULT_PORTS.get(check.agent[2])
    return named or ({default} if default else set())


class ClientPort(NamedTuple):
    """The *check* of a TCP port at a virtual IP, and the top-level *services* that provide it."""

    check: Check
    services: frozenset[str]


def client_ports(cib: Cib, wall: datetime) -> dict[ClientPort, list[str]]:
    """Return the known ports whose resources are all running, with the nodes of their address."""
    work = working_set(cib, wall)
    ports = dict[ClientPort, list[str]]()
    hosts = {
        id: sorted({node.name for rsc in instances for node in rsc.active})
        for id, instances in work.by_base_id.items()
    }
    addresses = (id for id, (rsc, *_) in work.by_base_id.items() if rsc.agent[2] in ADDRESS_AGENTS)
    for host in sorted({host for id in addresses for host in hosts[id]}):
        checks = start_checks(cib, wall, host)
        # The servers' files are not available here. A wrong guess is unreachable from the start.
        web = {c.resource for c in checks if c.agent[2] in WEB_SERVERS and not c.probable_ports}
        listeners = {c.resource: [("*", 80), ("*", 443)] * (c.resource in web) for c in checks}
        for id, (ip, numbers, members, _) in find_endpoints(checks, listeners).items():
            if host in hosts[id] and all(hosts[member] for member in members):
                services = frozenset(work.by_base_id[member][0].topmost.id for member in members)
                url = f"tcp://[{ip}]" if ":" in ip else f"tcp://{ip}"
                probes = (Check(f"{url}:{port}", options=(("timeout", "2s"),)) for port in numbers)
                ports |= {ClientPort(probe, services): hosts[id] for probe in probes}
    return ports
