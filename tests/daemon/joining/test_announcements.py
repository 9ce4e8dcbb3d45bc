"""Whom a returning node asks, and which of their addresses it accepts."""

from datetime import UTC, datetime

import pytest

from pcsx.daemon.joining.announcements import VALID_MS, AnnouncedPeers
from pcsx.daemon.joining.key_recovery import PeerConfig, ReportedAddresses
from pcsx.errors import Failed
from pcsx.ring.config import Address
from pcsx.ring.config_changes import with_link_moved, without_node
from pcsx.values import Now
from tests.ring.admission_proofs_support import FIRST, admit, key

ELSEWHERE = (Address("192.0.2.3", 5450),)
QUESTION = {"addresses": {"3": ["192.0.2.3 5450"]}}


def at(ms: int) -> Now:
    return Now(ms, datetime(2026, 1, 1, tzinfo=UTC))


def test_announced_peer_is_asked_until_it_stops_calling():
    peers = AnnouncedPeers()
    assert peers.record(key(3), 1, QUESTION, at(0)) and not peers.record(key(3), 1, QUESTION, at(0))
    assert [(node.key, node.addresses) for node in peers.missing_from(FIRST, at(0))] == [
        (key(3), ELSEWHERE)
    ]
    assert not peers.missing_from(FIRST, at(VALID_MS))


@pytest.mark.parametrize("serial", [0, 1])
def test_announced_peer_is_not_trusted_once_its_removal_is_known(serial: int):
    peers = AnnouncedPeers()
    peers.record(key(3), serial, QUESTION, at(0))
    assert not peers.missing_from(without_node(admit(FIRST, 3, by=1), "n3"), at(0))


@pytest.mark.parametrize("addresses", [None, {}, {"3": []}, {"3": ["name 5450"]}, {"3": 7}])
def test_announcement_without_a_numeric_address_is_ignored(addresses):
    assert not AnnouncedPeers().record(key(3), 1, {"addresses": addresses}, at(0))


def test_member_that_missed_a_move_does_not_hand_out_the_old_addresses():
    addresses = {1: FIRST.node(1).addresses, 2: ELSEWHERE}
    answer = ReportedAddresses(addresses, PeerConfig(5, FIRST))
    assert answer.newer_than(5) == addresses
    assert answer.newer_than(6) == {2: ELSEWHERE}


def test_nodes_can_swap_addresses_but_not_share_one():
    (first,), (second,) = (node.addresses for node in FIRST.nodes)
    assert with_link_moved(FIRST, 0, {"n1": second, "n2": first}).node(1).addresses == (second,)
    with pytest.raises(Failed, match="is already used by n2"):
        with_link_moved(FIRST, 0, {"n1": second})
