"""Fetches the membership, quorum and link state for Corosync's tools."""

from collections.abc import Mapping

from pcsx.client import Client
from pcsx.corosync.facts import ClusterFacts, read_facts
from pcsx.protocol import GetStatus, QuorumInfo, RingStats
from pcsx.replies import LinkStats

type Links = Mapping[str, list[LinkStats]]
"""The links to each other node, by that node's id."""


def ring_facts() -> tuple[ClusterFacts, Links]:
    """Ask the daemon for its nodes, quorum and links."""
    with Client(only_asks=True) as client:
        status = client.call(GetStatus())
        quorum = client.call(QuorumInfo())
        peers = client.call(RingStats())["stats"].get("peers", {})
    present = [node["name"] for node in quorum["nodes"] if node["present"]]
    now = {**quorum, "view": status["cluster"]["view"], "members": present}
    return read_facts(status, quorum, now), {id: peer["links"] for id, peer in peers.items()}
