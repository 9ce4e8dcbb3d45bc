"""Find a DRBD resource's connection in its configuration, and decide how far to protect it."""

import re
from collections.abc import Iterable
from enum import IntEnum

from pcsx.services.ocf.call import NOT_INSTALLED, ActionFailed
from pcsx.services.volume.agent.encryption import MirrorLink


class LinkStage(IntEnum):
    """How far one end has come. Each stage includes the earlier ones."""

    CLEAR = 0
    RECEIVES = 1
    """Encrypted packets have arrived from the peer."""
    SENDS = 2
    """It encrypts what it sends."""
    CLOSED = 3
    """It also drops clear text."""


def choose_stage(
    own: LinkStage, peer: LinkStage, *, has_received: bool, is_connected: bool
) -> LinkStage:
    """Return the next stage of this end. No step interrupts a connection in clear text."""
    if not is_connected:
        return LinkStage.CLOSED

    # The way there is proven only by the peer, since a firewall may block UDP in one direction.
    if not has_received:
        return own
    return max(own, LinkStage(min(peer + 1, LinkStage.CLOSED)))


def parse_link(dump: str, name: str, node: str, members: Iterable[str]) -> MirrorLink:
    """Return the link of *node* in the output of `drbdadm dump-xml`, or raise `ActionFailed`."""
    nodes = {member.lower(): member for member in members}
    ends = {}
    for host, content in re.findall(r'(?s)<host name="([^"]+)">(.*?)</host>', dump):
        address = re.search(r'<address family="ipv[46]" port="(\d+)">([^<]+)<', content)
        ends[nodes.get(host.lower(), "")] = (address[2], int(address[1])) if address else ("", 0)

    ports = {port for _, port in ends.values()}
    if len(ends) != 2 or "" in ends or node not in ends or len(ports) != 1 or 0 in ports:
        raise ActionFailed(
            "encryption needs a DRBD resource between two cluster nodes, each with an address and "
            "the same port; otherwise specify encryption=none",
            NOT_INSTALLED,
        )

    (peer,) = ends.keys() - {node}
    return MirrorLink(name, ports.pop(), node, ends[node][0], peer, ends[peer][0])
