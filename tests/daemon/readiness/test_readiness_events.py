"""When the history records that the cluster is ready for a failover."""

from unittest.mock import Mock

import pytest

from pcsx.daemon.readiness import readiness_events
from pcsx.ring.transport.frames import Reach
from pcsx.values import Now


@pytest.mark.parametrize(("reach", "is_recorded"), [(Reach.UP, True), (Reach.SUSPECT, False)])
def test_readiness_is_not_recorded_while_a_member_misses_heartbeats(
    monkeypatch, reach, is_recorded
):
    verdict = {"state": "whole", "text": "", "nodes": []}
    monkeypatch.setattr(readiness_events, "assess_readiness", lambda _: verdict)
    state = Mock(members=(1, 2), reaches={1: Reach.UP, 2: reach}.get)
    history = Mock()
    events = readiness_events.ReadinessEvents(state, history, dict, lambda: True)
    for at_ms in (0, readiness_events.CHECK_MS):
        events.tick(Now(at_ms, 0))
    assert history.record.called is is_recorded
