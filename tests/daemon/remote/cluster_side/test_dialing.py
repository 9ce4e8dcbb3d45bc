"""What the failures of calls say about a remote node's machine."""

from datetime import UTC, datetime
from itertools import count

import pytest

from pcsx.daemon.remote.cluster_side.dialing import Dialer
from pcsx.values import Now


@pytest.mark.parametrize(
    ("fault", "is_refused"),
    [("ECONNREFUSED", True), ("ETIMEDOUT", False), ("the engine failed: ECONNREFUSED", False)],
)
def test_only_the_errno_counts_as_a_refused_connection(fault: str, is_refused: bool):
    dialer = Dialer(None, lambda _callback: count(2, 2), None, None)
    dialer.begin(Now(0, datetime(2030, 1, 1, tzinfo=UTC)), relays_ms=0, fault=fault)
    assert dialer.is_refused is is_refused
