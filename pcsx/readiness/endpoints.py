"""Determine where clients reach each service: at its virtual IPs, on which TCP ports.

Each node lists these *endpoints* in its readiness report, because only it can read the servers'
configuration files. All members then probe them (`reachability.py`).
"""

from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_address
from typing import Final

from pcsx.catalog.tables import (
    ADDRESS_AGENTS,
    ADDRESS_MOVERS,
    DATABASE_AGENTS,
    DEFAULT_PORTS,
    VOLUME_AGENTS,
)
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.resources.agents import virtual_ip_in
from pcsx.common.checksums import checksum_of
from pcsx.common.readiness_model import Endpoint, StartReport
from pcsx.readiness.start_checks import StartCheck

CLIENTS_ONLY: Final = "pcsx-clients-only"
"""The meta attribute with the ports of a virtual IP that other nodes may not use, or `all`."""
ENDPOINTS_MAX: Final = 1000
"""The maximum number of endpoints in a report, which must fit into a node's status."""
_WILDCARDS: Final = ("", "*", "0.0.0.0", "::")

type Listeners = Sequence[tuple[str, int]]


def find_endpoints(
    checks: Sequence[StartCheck],
    listeners: Mapping[str, Listeners],
    optional_ports: Mapping[str, Sequence[int]] | None = None,
) -> dict[str, Endpoint]:
    """Return the endpoint of each virtual IP, by its resource.

    *listeners* are the addresses and ports in the configuration of each known server.
    """
    users: dict[str, list[StartCheck]] = {}
    for check in checks:
        for id in check.virtual_ips:
            if id == check.resource or check.agent[2] not in ADDRESS_AGENTS:
                users.setdefault(id, []).append(check)

    endpoints = {}
    for vip in [check for check in checks if check.resource in users][:ENDPOINTS_MAX]:
        address = _normalized(virtual_ip_in(dict(vip.params)))
        # A cloned address is on several nodes, so it is unknown which of them would answer.
        if not address or vip.is_clone or "ports" in vip.skipped:
            continue

        ports: set[int] = set()
        optional: set[int] = set()
        for user in users[vip.resource]:
            ports |= _ports(user, address, listeners[user.resource])
            optional.update((optional_ports or {}).get(user.resource, ()))
        endpoints[vip.resource] = _build_endpoint(
            vip, address, users[vip.resource], ports, optional
        )
    return endpoints


def _build_endpoint(
    vip: StartCheck, address: str, users: list[StartCheck], ports: set[int], optional: set[int]
) -> Endpoint:
    declared = dict(vip.meta).get(CLIENTS_ONLY, "").replace(",", " ").split()
    shared_ports = {port for port in ports if str(port) not in declared}
    is_clients_only = "all" in declared or bool(ports and not shared_ports)
    if not is_clients_only:  # otherwise the holder still tries them all
        ports = shared_ports
    optional = {port for port in optional - ports if str(port) not in declared}

    movers = sorted(user.agent for user in users if user.agent in ADDRESS_MOVERS)
    # An address on the loopback interface is announced by a routing daemon.
    is_routed = dict(vip.params).get("nic") == "lo"
    return Endpoint(
        address,
        tuple(sorted(ports)),
        tuple(sorted(user.resource for user in users)),
        tuple(sorted(optional)),
        route=checksum_of([repr((vip.params, movers)).encode()]),
        is_slow=bool(movers) or is_routed,
        is_clients_only=is_clients_only,
        is_port_certain=len(ports) == 1 and any(user.agent in DATABASE_AGENTS for user in users),
    )


def _normalized(text: str) -> str:
    """Return the IP address *text* in its usual spelling, or "" if it is none."""
    try:
        return str(ip_address(text))
    except ValueError:
        return ""


def _ports(check: StartCheck, address: str, listeners: Listeners) -> set[int]:
    """Return the ports on which the resource of *check* serves clients at *address*."""
    # A volume's port is for its mirror. It never answers here, so the address would seem dead.
    if check.agent in VOLUME_AGENTS:
        return set()

    named = set(check.probable_ports)
    if listeners:
        public = {port for host, port in listeners if host in (*_WILDCARDS, address)}
        # Prefer the ports that its parameters or health checks name too, if there are any.
        return named & public or public
    default = DEFAULT_PORTS.get(check.agent[2])
    return named or ({default} if default else set())


def merge_endpoints(reports: Iterable[StartReport], basis: str) -> dict[str, Endpoint]:
    """Return the endpoints of all *reports*. Those for the configuration *basis* take precedence.

    The ports are those of any node, or a standby whose server lacks one would seem to work.
    """
    endpoints: dict[str, Endpoint] = {}
    bases: dict[str, str] = {}
    for report in sorted(reports, key=lambda report: report["basis"] != basis):
        for id, endpoint in report.get("endpoints", {}).items():
            first = endpoints.setdefault(id, endpoint)
            is_same_basis = bases.setdefault(id, report["basis"]) == report["basis"]
            if is_same_basis and endpoint != first and endpoint.address == first.address:
                ports = {*first.ports, *endpoint.ports}
                optional = {*first.optional_ports, *endpoint.optional_ports} - ports
                endpoints[id] = first._replace(
                    ports=tuple(sorted(ports)), optional_ports=tuple(sorted(optional))
                )
    return endpoints


@by_sections("resources")
def configured_addresses(cib: Cib) -> frozenset[str]:
    """Return the addresses that any resource, even a disabled one, might use as a virtual IP."""
    names = set(ADDRESS_AGENTS.values())
    pairs = cib.tree.iterfind("configuration/resources//nvpair")
    values = (pair.get("value", "") for pair in pairs if pair.get("name") in names)
    return frozenset(filter(None, map(_normalized, values)))
