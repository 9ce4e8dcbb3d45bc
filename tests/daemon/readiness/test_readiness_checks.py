"""When a round of start checks begins."""

from __future__ import annotations

from unittest.mock import MagicMock

from pcsx.daemon.readiness.readiness_checks import ReadinessChecks
from pcsx.daemon.state.messages import OperationFinished


def test_round_yields_to_a_switchover_for_a_limited_time_unless_a_client_waits():
    checks = ReadinessChecks(*(MagicMock() for _ in range(6)))
    checks.check_soon(MagicMock(ms=0))
    for ms, task, deadline_ms in (
        (100, "monitor", 500),
        (200, "demote", 1200),
        (3000, "promote", 3500),
    ):
        finished = MagicMock(record=MagicMock(task=task))
        checks.message_handlers()[OperationFinished](2, finished, MagicMock(ms=ms))
        assert checks.deadline_ms == deadline_ms
    checks.request_round(MagicMock(), MagicMock(ms=3100))
    assert checks.deadline_ms == 3100
