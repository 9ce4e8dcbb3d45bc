"""Make a UDP server reply from the virtual IP to the clients that have used it.

A server that listens on all addresses usually leaves the source of its replies to the kernel, which
chooses the node's own address. Clients ignore such replies. DNAT would fix that too, but would hide
the virtual IP from the servers that do check where a request was sent.
"""

import re
import sys
from typing import Final

from pcsx.system.programs import run_program

_NFT_S: Final = 2

_RULES: Final = """
table {family} {table} {{
    set clients {{
        type {address_type} . inet_service; flags dynamic, timeout; timeout 3m; size 262144;
    }}
    chain requests {{
        type filter hook prerouting priority raw;
        {family} daddr {ip} udp dport {port} update @clients {{ {family} saddr . udp sport }};
    }}
    chain replies {{
        type filter hook output priority raw;
        udp sport {port} {family} daddr . udp dport @clients {family} saddr set {ip};
    }}
}}
"""


class UdpReplies:
    """The nftables table for the valid address *ip* and the UDP *port*."""

    def __init__(self, ip: str, port: int) -> None:
        self._ip = ip
        self._port = port
        self._family = "ip6" if ":" in ip else "ip"
        self._table = "pcsx_udp_" + re.sub(r"\W", "_", ip)

    def install(self) -> None:
        """Create the table unless it exists. A reload of the firewall may have deleted it."""
        if not _run_nft(f"list chain {self._family} {self._table} replies"):
            return

        rules = _RULES.format(
            family=self._family,
            table=self._table,
            address_type="ipv6_addr" if self._family == "ip6" else "ipv4_addr",
            ip=self._ip,
            port=self._port,
        )
        # Many servers work without it, so this must not fail the virtual IP.
        if error := _run_nft(rules):
            print(f"UDP replies may not come from {self._ip}: {error}", file=sys.stderr)

    def remove(self) -> None:
        """Delete the table, if there is one."""
        _run_nft(f"delete table {self._family} {self._table}")


def _run_nft(script: str) -> str:
    """Run *script*, and return why it has failed, or ""."""
    try:
        result = run_program(["nft", "-f", "-"], stdin=script, timeout_s=_NFT_S)
    except OSError as error:
        return str(error)
    return (result.stderr.partition("\n")[0] or "nft has failed") if result.returncode else ""
