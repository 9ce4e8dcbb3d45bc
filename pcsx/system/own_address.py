"""Checks whether a host name or address belongs to this machine, and validates the setting."""

import re
import socket
from typing import Final

from pcsx.errors import Failed

_INTERFACE: Final = r"(eth|en[ops]|wlan|bond|br|team|vlan)\d+([a-z.]\d+)*"
"""Common interface names. They are recognised even if this machine has no such interface."""


def own_address(host: str) -> str:
    """Return the numeric address of *host* if it is assigned to this machine, and otherwise ""."""
    try:
        family, kind, _, _, socket_address = socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM)[0]
        with socket.socket(family, kind) as probe:
            probe.bind(socket_address)
    except OSError, UnicodeError:
        return ""
    return str(socket_address[0])


def require_possible_address(host: str) -> None:
    """Raise `Failed` if the setting *host* can never be an address, so waiting is pointless."""
    if not host or _is_numeric(host):
        return
    is_interface = re.fullmatch(_INTERFACE, host) or host in dict(socket.if_nameindex()).values()
    is_malformed = re.fullmatch(r"[\d.]+", host) or not re.fullmatch(r"[\w.-]+", host)
    if is_interface and not own_address(host):  # a host may be named like an interface
        fault = "is a network interface, not an IP address"
    elif is_malformed:
        fault = "is neither an IP address nor a host name"
    else:
        return
    hint = (
        "Set it to one of this machine's addresses, without a prefix length or port. To list "
        "them, run: ip -br address"
    )
    raise Failed(f'the setting address = "{host}" {fault}', hint)


def _is_numeric(host: str) -> bool:
    """Return whether *host* is an IP address. The interface in its zone may appear later."""
    try:
        socket.getaddrinfo(host.partition("%")[0], 0, flags=socket.AI_NUMERICHOST)
    except OSError, UnicodeError:
        return False
    return True
