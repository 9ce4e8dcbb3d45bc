"""Determine where clients reach each service: at its virtual IPs, on which TCP ports.

A service counts as tested on a node only after another node has connected to these *endpoints*
(`daemon/readiness/reach_probes.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from typing import Final

from pcsx.readiness.start_checks import Endpoint, StartCheck

_DEFAULT_PORTS: Final = {
    "postgresql": 5432, "pgsql": 5432, "mysql": 3306, "mariadb": 3306, "galera": 3306,
    "redis": 6379, "nfsserver": 2049,
}  # fmt: skip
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
        id, params = vip.resource, dict(vip.params)
        try:
            address = str(ip_address(params.get("ip") or params.get("ipv6addr", "")))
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
    default = _DEFAULT_PORTS.get(check.agent[2])
    return named or ({default} if default else set())
