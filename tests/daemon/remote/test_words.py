"""What a cluster node and a remote node say to each other comes through whole, or is refused."""

from __future__ import annotations

import pytest

from pcsx.daemon.remote.seat import RemoteCredentials
from pcsx.daemon.remote.wire_format import RemoteRules, claim_of, decode_message, encode_message
from pcsx.daemon.state.messages import RemoteBack
from pcsx.ring.codec import Malformed
from tests.sim.cluster import configuration


def test_messages_and_rules_come_through():
    assert decode_message(encode_message(RemoteBack(7))) == RemoteBack(7)
    rules = RemoteRules(
        False, False, (("ocf", "x", "y"),), (("a", "b"),), (("a", 5),), (("a", "b"),)
    )
    assert RemoteRules.from_json(rules.to_json()) == rules


@pytest.mark.parametrize("text", ["", "?", 7, None, "AAAA"])
def test_what_is_not_a_message_is_refused(text: object):
    with pytest.raises(Malformed):
        decode_message(text)


def test_what_is_not_a_claim_is_refused():
    assert claim_of([1, 2, 3]) == (1, 2, 3)
    with pytest.raises(ValueError):
        claim_of([1, 2])


def test_a_seat_counts_boots():
    seat = RemoteCredentials("w1", configuration(3), 9)
    assert RemoteCredentials.from_bytes(seat.next_boot.to_bytes()).boot == 1
