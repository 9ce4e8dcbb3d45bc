"""Find mistyped IP addresses among the parameters of an agent."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.errors import Finding

_ADDRESS_PARAMETERS: Final = (
    "ip",
    "ipaddr",
    "ipaddress",
    "ipv6addr",
    "broadcast",
    "gateway",
    "secondary_private_ip",
)
"""Parameters that hold one IP address or a host name."""
_VIP_AGENTS: Final = ("IPaddr", "IPaddr2", "IPv6addr")
"""Virtual IP agents: they take the prefix length in `cidr_netmask`, and no port."""
_DOTTED: Final = re.compile(r"\d+(?:[.,]+\d*){2,}", re.ASCII)


def address_findings(agent_type: str, params: Mapping[str, str]) -> Iterator[Finding]:
    """Yield a finding for each parameter that should be an IP address, and is not a valid one."""
    for name in (name for name in _ADDRESS_PARAMETERS if name in params):
        value = params[name]
        address, slash, prefix = value.partition("/")
        is_virtual_ip = agent_type in _VIP_AGENTS
        if (_DOTTED.fullmatch(address) or (is_virtual_ip and ":" in address)) and not _is_ip(
            address
        ):
            text, hint = f"{name}={value} is not a valid IP address", ""
        elif slash and is_virtual_ip:
            text = f"{name}={value} must be an address without a prefix length"
            hint = f"Use {name}={address} cidr_netmask={prefix}"
        elif is_virtual_ip and name in ("ip", "ipv6addr") and _is_never_virtual(address):
            text, hint = f"{name}={value} cannot be used as a virtual IP", ""
        else:
            continue
        yield Finding.error("parameter-value", name, text, hint=hint, force="parameter-value")
    ip = params.get("ip", "")
    if agent_type in _VIP_AGENTS and _DOTTED.fullmatch(ip) and re.search(r"\b0\d", ip):
        text = f"ip={ip} has a leading zero, which some programs read as octal"
        yield Finding.warning("parameter-value", "ip", text)
    if agent_type in _VIP_AGENTS and not _is_netmask(params):
        text = (
            f"cidr_netmask={params['cidr_netmask']} is not a valid prefix length (for example, 24)"
        )
        yield Finding.error("parameter-value", "cidr_netmask", text, force="parameter-value")


def _is_never_virtual(address: str) -> bool:
    """Return whether *address* is a loopback, unspecified, broadcast or multicast address."""
    is_multicast = re.match(r"(22[4-9]|23\d)\.|(?i:ff[\da-f]{2}:)", address) is not None
    return is_multicast or address in ("127.0.0.1", "::1", "0.0.0.0", "::", "255.255.255.255")


def _is_netmask(params: Mapping[str, str]) -> bool:
    """Return whether `cidr_netmask` is absent, a prefix length, or a dotted netmask."""
    netmask = params.get("cidr_netmask", "")
    if re.fullmatch(r"\d{1,3}", netmask, re.ASCII):
        return int(netmask) <= (32 if _DOTTED.fullmatch(params.get("ip", "")) else 128)
    return not netmask or _is_ip(netmask)


def _is_ip(text: str) -> bool:
    from ipaddress import ip_address  # slow to load

    try:
        ip_address(re.sub(r"\b0+(?=\d)", "", text))
    except ValueError:
        return False
    return True
