"""The values `ip` and `via` of a recipe: which addresses a service has, and what moves them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from ipaddress import ip_address, ip_network
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.discovery import import_from_services
from pcsx.services.virtual_ip.config import parse_via
from pcsx.shell.crm.lexer import quote
from pcsx.shell.services.recipes.template import (
    Values,
    invalid_value,
)
from pcsx.shell.services.virtual_ip.via import Provider

AGENT: Final = "ocf:pcsx:virtual-ip"
STOCK_AGENT: Final = "ocf:heartbeat:IPaddr2"
MOVING_AGENT: Final = "ocf:pcsx:move-address"
ARP: Final = "arp"
NONE: Final = "none"
LOOPBACK: Final = "lo"
MONITOR: Final = "op monitor interval=10s timeout=20s"
GUIDE: Final = "See 'Rented machines' in the manual."


def list_providers() -> dict[str, Provider]:
    """Return the built-in providers, by their value of `via`."""
    modules = import_from_services("via", "pcsx.shell.services")
    providers = (getattr(module, "VIA", None) for module in modules)
    return {provider.name: provider for provider in providers if provider is not None}


class PlannedAddress(NamedTuple):
    """One of a service's virtual IPs. *prefix* is empty for the agent's default."""

    ip: str
    prefix: str


def parse_addresses(name: str, text: str, prefix: str) -> list[PlannedAddress]:
    """Parse the value *name*, a list of `IP` or `IP/PREFIX`.

    *prefix* applies to the addresses of the first one's family.
    """
    addresses: list[PlannedAddress] = []
    for word in filter(None, text.split(",")):
        ip, slash, own_prefix = word.partition("/")
        if not ip or (slash and not own_prefix):
            raise invalid_value(name, f"{word} is not an IP address")
        if any(_normalize(ip) == _normalize(earlier.ip) for earlier in addresses):
            raise invalid_value(name, f"{name}={text} lists {ip} more than once")

        is_first_family = not addresses or (":" in ip) == (":" in addresses[0].ip)
        addresses.append(PlannedAddress(ip, own_prefix or (prefix if is_first_family else "")))
    return addresses


def _normalize(ip: str) -> str:
    try:
        return str(ip_address(ip))
    except ValueError:
        return ip


def numbered(id: str, index: int) -> str:
    """Return the id for the address with this *index*: `web-ip`, `web-ip-no2` and so on."""
    # An update removes these, so they must differ from the `web-ip2` that a user would add by hand.
    return f"{id}-no{index + 1}" if index else id


def is_moved(via: str) -> bool:
    """Return whether *via* needs a resource that moves the address."""
    return via not in ("", ARP, NONE)


def check_via(values: Values, name: str, *, has_ip: bool) -> None:
    """Refuse the value *name* unless it is a way to move an address."""
    via = values.get(name, "")
    providers = list_providers()
    if via == NONE and has_ip:
        raise invalid_value(name, f"{name}=none is for a service without a virtual IP", GUIDE)
    if via in (ARP, *providers) and not has_ip:
        raise invalid_value(name, f"{name}={via} needs an IP address to move", GUIDE)
    if not is_moved(via):
        return

    if via not in providers:
        try:
            parse_via(via)
        except ValueError as error:
            choices = ", ".join((ARP, NONE, *providers, "/path/to/command", "ocf:PROVIDER:TYPE"))
            raise invalid_value(name, str(error), f"The choices are {choices}. {GUIDE}") from None


def format_routes(
    id: str, via: str, ips: Sequence[str], values: Values, cib: Cib | None
) -> Iterator[str]:
    """Yield the resources that move the *ips*, or else a name. The first is called *id*."""
    provider = list_providers().get(via)
    for index, ip in enumerate(ips or [""]):
        if provider is None:
            agent = MOVING_AGENT
            parameters: Values = {"via": via, "ip": ip, "token": values.get("via_token", "")}
        else:
            agent = provider.agent
            parameters = provider.parameters(ip, values, cib)
        yield f"primitive {numbered(id, index)} {agent} {format_params(parameters)} {MONITOR}"


def format_params(parameters: Values) -> str:
    pairs = (f"{name}={quote(value)}" for name, value in parameters.items() if value)
    return " ".join(("params", *pairs))


def is_in_a_subnet(ip: str, nodes: Sequence[MachineFacts]) -> bool:
    """Return whether one of the *nodes* has another address in the same subnet as *ip*."""
    try:
        address = ip_address(ip)
    except ValueError:
        return True  # the nodes' checks report it
    return any(
        own.ip != address and address in ip_network((own.ip, own.prefix), strict=False)
        for node in nodes
        for addresses in node.interfaces().values()
        for own in addresses
    )
