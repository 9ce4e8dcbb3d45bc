"""A witness that would cost a cluster its quorum is refused before it is asked for its vote."""

import os

from pcsx.protocol import WitnessAdd
from pcsx.ring.transport.first_trust import Token
from tests.sim.cluster import Cluster


def test_one_node_takes_no_witness_and_lives_on():
    cluster = Cluster(1, 1)
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)
    token = Token("0" * 32, bytes(16), os.urandom(16), ("127.0.0.9 5451",))
    call = cluster.ask(1, WitnessAdd(token.to_text()))
    cluster.run(1000)
    assert "would lose quorum" in call.replies[-1]["error"]["message"]
    assert cluster.at_rest()
