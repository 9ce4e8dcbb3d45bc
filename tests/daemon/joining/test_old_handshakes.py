"""Nodes and witnesses accept the handshake of release 0.2 only for a cluster that may need it."""

from __future__ import annotations

from dataclasses import replace
from itertools import count

import pytest

from pcsx.daemon.witness.line import Enrolled, Enrolment
from pcsx.ring.feature_levels import NOISE
from pcsx.ring.transport.first_trust import TrustChannel
from tests.daemon.joining.town import Town
from tests.daemon.witness.test_witness import PAIR, TOKEN, Stand


@pytest.fixture(autouse=True)
def old_handshake(monkeypatch):
    """Have each opener use the old handshake, as it does after its first connection was cut."""
    start = TrustChannel.start
    monkeypatch.setattr(TrustChannel, "start", lambda self, **_: start(self, is_old=True))


@pytest.mark.parametrize("level", [1, NOISE])
def test_node_is_adopted_by_the_old_handshake_only_below_its_end(level):
    town = Town("n1", "n2")
    for house in town.houses.values():
        house.own.me = replace(house.own.me, features=(1, level))
    town.found()
    if level < NOISE:
        assert town.error is None and town.houses["n2"].stored
    else:
        assert (
            "handshake was downgraded to the pcsx 0.2 protocol" in str(town.error)
            and town.as_it_was()
        )


@pytest.mark.parametrize("level", [2, NOISE])
def test_witness_enrolls_by_the_old_handshake_only_below_its_end(level):
    stand, config = Stand(), replace(PAIR, witness=None, level=level)
    enrolment = Enrolment(TOKEN, stand.own("n1"), count(2, 2), config, 4)
    stand.do(enrolment, enrolment.begin(stand.now()))
    (end,) = stand.got[id(enrolment)]
    if level < NOISE:
        assert isinstance(end, Enrolled)
    else:
        assert (
            "handshake was downgraded to the pcsx 0.2 protocol" in str(end.error)
            and TOKEN.id in stand.tokens
        )
