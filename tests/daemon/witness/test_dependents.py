"""Which clusters could lose quorum if their witness were restarted."""

from dataclasses import replace

import pytest

from pcsx.daemon.witness.dependents import TcpPeer, dependent_clusters
from pcsx.ring.config import Address
from tests.daemon.witness.witness_support import PAIR, WITNESS_CONFIG, config

N1 = "192.0.2.1"
N2 = "192.0.2.2"
NAT = "198.51.100.7"
DB1 = "203.0.113.1"
DB2 = "203.0.113.2"
OTHER_PAIR = replace(
    PAIR,
    cluster="d" * 32,
    name="db",
    nodes=tuple(
        replace(node, addresses=(Address(host, 5450),))
        for node, host in zip(PAIR.nodes, (DB1, DB2), strict=True)
    ),
)


def peers(heard, silent=()):
    """Return the bytes received from each peer, at the two readings."""
    before = {TcpPeer(host, port): 500 for port, host in enumerate([*heard, *silent])}
    return before, {peer: 600 if peer.port < len(heard) else 500 for peer in before}


@pytest.mark.parametrize(
    ("heard", "silent", "expected"),
    [
        ([], [], []),
        ([N1, N2], [], []),
        ([N2], [], ["web"]),
        ([N2, N2], [], ["web"]),
        ([NAT], [], ["web"]),
        ([NAT, NAT], [], []),
        ([NAT, NAT, NAT], [], []),
        ([N2], [N1], ["web"]),  # a power cut
        ([N1, N2], [N1], []),  # and the node is back
        ([NAT], [NAT, NAT], ["web"]),
        ([], [N2], ["web"]),  # the survivor is stalled
    ],
)
def test_pair_depends_on_the_witness_unless_both_nodes_are_heard(heard, silent, expected):
    assert dependent_clusters([PAIR], *peers(heard, silent)) == expected


@pytest.mark.parametrize(
    ("heard", "expected"),
    [
        ([N1, N2], []),
        ([N1, N2, DB1], ["db"]),
        ([N1, N2, NAT, NAT], []),
        ([N1, N2, NAT], ["db"]),
        ([N1, NAT, NAT], ["db", "web"]),
        ([NAT, NAT, NAT], ["db", "web"]),
        ([NAT, NAT, NAT, NAT], []),
    ],
)
def test_node_of_one_cluster_does_not_stand_in_for_a_node_of_another(heard, expected):
    assert dependent_clusters([PAIR, OTHER_PAIR], *peers(heard)) == expected


def test_connection_counts_only_if_it_lasts_from_the_first_reading_to_the_second():
    before, after = peers([N1])
    brief = {TcpPeer(NAT, 40_000): 100}
    assert dependent_clusters([PAIR], before, after | brief) == ["web"]
    assert dependent_clusters([PAIR], before | brief, after) == ["web"]
    assert dependent_clusters([PAIR], before, {}) == ["web"]
    assert dependent_clusters([PAIR], {}, after) == ["web"]


def test_node_without_a_vote_does_not_stand_in_for_a_voter():
    three = config("n1", "n2", "n3", witness=WITNESS_CONFIG)
    three = replace(three, nodes=(*three.nodes[:2], replace(three.nodes[2], votes=0)))
    assert dependent_clusters([three], *peers([NAT, NAT])) == ["web"]
    assert dependent_clusters([three], *peers([N1, N2])) == []
