"""Find mistyped IP addresses among the parameters of an agent."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.errors import Finding

_NAMES: Final = (
    "ip",
    "ipaddr",
    "ipaddress",
    "ipv6addr",
    "broadcast",
    "gateway",
    "secondary_private_ip",
)
"""Parameters that hold one address, or else a host name."""
_ONLY_ADDRESSES: Final = ("IPaddr", "IPaddr2", "IPv6addr")
"""Agents that take the length of the prefix in `cidr_netmask`, and no port."""
_DOTTED: Final = re.compile(r"\d+(?:[.,]+\d*){2,}", re.ASCII)


def address_findings(agent_type: str, given: Mapping[str, str]) -> Iterator[Finding]:
    """Yield an error for each value in *given* that is meant as an address, and is not one."""
    for name in (name for name in _NAMES if name in given):
        value = given[name]
        address, slash, prefix = value.partition("/")
        is_strict = agent_type in _ONLY_ADDRESSES
        if (_DOTTED.fullmatch(address) or (is_strict and ":" in address)) and not _is_ip(address):
            text, hint = f"{name}={value} is not a valid IP address", ""
        elif slash and is_strict:
            text = f"{name}={value} must be an address without the length of its prefix"
            hint = f"Write: {name}={address} cidr_netmask={prefix}"
        else:
            continue
        yield Finding.error("parameter-value", name, text, hint=hint, force="parameter-value")


def _is_ip(text: str) -> bool:
    from ipaddress import ip_address  # slow to load

    try:
        ip_address(re.sub(r"\b0+(?=\d)", "", text))
    except ValueError:
        return False
    return True
