"""Keep this node's users and containers away from a mirror's TCP port, with an nftables table.

IPsec proves which node a packet comes from, but not which program: it would encrypt anyone's
connection to the peer, and it does not apply on loopback.
"""

import hashlib
import socket

from pcsx.system import nftables
from pcsx.system.nftables import Chain, FilterTable

from .key_exchange import LinkEnds


def close_port(ends: LinkEnds) -> None:
    """Have the kernel drop what others than root send on the link's port. Raise `OSError`."""
    table = FilterTable(_name_table(ends.volume), len(ends.local))

    # The chain is named after its rules, so one query shows that they are there and up to date.
    output = "output-" + hashlib.sha256(repr(ends).encode()).hexdigest()[:8]
    if table.has_rules(output):
        return

    ways = [_match(ends.local, ends.port), _match(ends.local, ends.port, is_source=True)]
    chains = []
    if ends.peer:
        to_peer = _match(ends.peer, ends.port)
        ways.append(to_peer)

        # A container's connection would leave with this node's address, and so be encrypted.
        chains.append(Chain("forward", nftables.FORWARD, [to_peer]))

    # DRBD's own packets come from kernel threads, which this does not match.
    not_root = nftables.match_other_user(0)
    chains.append(Chain(output, nftables.OUTPUT, [not_root + way for way in ways]))
    table.replace(chains)


def check_filter(address_bytes: int) -> None:
    """Raise `OSError` unless the kernel can filter packets with such addresses."""
    FilterTable("pcsx-trial", address_bytes).require_support()


def open_port(volume: str) -> None:
    """Undo `close_port`, as far as the kernel allows."""
    nftables.delete_tables(_name_table(volume))


def _name_table(volume: str) -> str:
    return f"pcsx-mirror-{volume}"


def _match(address: bytes, port: int, *, is_source: bool = False) -> bytes:
    """Return the conditions for TCP packets to, or from, the *port* of *address*."""
    has_port = nftables.match_port(socket.IPPROTO_TCP, port, is_source=is_source)
    return has_port + nftables.match_address(address, is_source=is_source)
