"""The group with which a node would form a view."""

from pcsx.ring.messages import NO_VIEW, Join, LogState
from pcsx.ring.transport.frames import Boot, PeerState, Reach, ReachReason
from pcsx.ring.view.peers import Peers
from tests.ring.network import now_at, ring_of


def test_report_of_a_lost_node_excludes_no_other_node():
    peers = Peers(1, Boot(1, 1), ring_of(4), lambda _text: None)
    for node in (2, 3, 4):
        peers.take(PeerState(node, Reach.UP, ReachReason.HEARD, Boot(1, node), 0))
    peers.joins[4] = Join(1, NO_VIEW, 1, (4,), (2,), (), LogState(1, 1, 1, 1, False, False, False))
    assert peers.group(now_at(0)) == (1, 3, 4)
    peers.take(PeerState(4, Reach.DOWN, ReachReason.SILENCE, Boot(1, 4), 5))
    assert peers.group(now_at(0)) == (1, 2, 3)


def test_a_report_from_outside_displaces_a_member_only_when_no_view_can_be_formed_otherwise():
    """Another node from outside, or one of an earlier release, adopts the report at once."""
    peers = Peers(1, Boot(1, 1), ring_of(3), lambda _text: None)
    for node in (2, 3):
        peers.take(PeerState(node, Reach.UP, ReachReason.HEARD, Boot(1, node), 0))
    down_ms = peers.config.timers.down_ms
    peers.inside = (1, 3)
    peers.joins[2] = Join(1, NO_VIEW, 1, (2,), (3,), (), LogState(1, 1, 1, 1, False, False, False))
    assert peers.group(now_at(0), down_ms - 1) == (1, 2, 3)
    assert peers.group(now_at(0), down_ms) == (1, 2)
    peers.silent.add(3)
    assert peers.group(now_at(0)) == (1, 2)
