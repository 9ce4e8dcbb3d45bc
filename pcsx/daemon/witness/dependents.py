"""Finds the clusters that could lose quorum if the witness were restarted now.

A witness of any release can be judged this way, from its files and its connections alone. An open
connection does not show that a node is running: after a power cut, it stays open for minutes. A
running node pings the witness, so only the connections that carry data count.
"""

from collections.abc import Collection, Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.witness.line import PING_MS
from pcsx.ring.config import RingConfig, RingNode
from pcsx.ring.quorum import has_quorum

LISTEN_MS: Final = 3 * PING_MS
"""The time between the two readings of the connections."""


@dataclass(frozen=True, slots=True)
class TcpPeer:
    """The other end of a connection to the witness."""

    host: str
    port: int


def dependent_clusters(
    configs: Collection[RingConfig], before: Mapping[TcpPeer, int], after: Mapping[TcpPeer, int]
) -> list[str]:
    """Return the names of those of *configs* that may need the vote of the witness.

    *before* and *after* are the bytes received from each peer, `LISTEN_MS` apart.
    """
    known = {host for config in configs for node in config.nodes for host in _hosts(node)}
    connected = {peer.host for peer in (*before, *after)}
    # A connection that is new may be a monitoring probe, or a node that is being turned away.
    heard = [peer.host for peer in before if after.get(peer, 0) > before[peer]]
    unheard = [[node for node in c.nodes if _hosts(node).isdisjoint(heard)] for c in configs]
    # A node can connect through NAT, or from an address that its cluster does not use. Assume the
    # worst for each cluster: such connections are from the other clusters' nodes first, and then
    # from its own nodes with the fewest votes.
    down_count = max(0, sum(map(len, unheard)) - sum(host not in known for host in heard))
    names = []
    for config, nodes in zip(configs, unheard, strict=True):
        down = sorted(nodes, key=lambda node: node.votes, reverse=True)[:down_count]
        running = [node.id for node in config.nodes if node not in down]
        may_be_up = connected - known or any(_hosts(node) & connected for node in config.nodes)
        if may_be_up and not has_quorum(config, running):
            names.append(str(config.name))
    return sorted(names)


def _hosts(node: RingNode) -> set[str]:
    return {address.host for address in node.addresses}
