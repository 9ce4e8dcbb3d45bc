"""When a round of start checks begins."""

from unittest.mock import MagicMock

from pcsx.daemon.readiness.readiness_checks import QUICK_CHECK_INTERVAL_MS, ReadinessChecks
from pcsx.daemon.state.messages import OperationFinished
from pcsx.readiness.round_model import Activity, CheckCache, Examination


def build_checks() -> ReadinessChecks:
    state = MagicMock(config=MagicMock(level=8))
    return ReadinessChecks(state, *(MagicMock() for _ in range(4)), boot=1)


def test_round_yields_to_a_switchover_for_a_limited_time_unless_a_client_waits():
    checks = build_checks()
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


def test_proof_of_a_token_is_repeated_only_for_a_change_and_at_the_quick_interval(monkeypatch):
    monkeypatch.setattr(f"{ReadinessChecks.__module__}.readiness_basis", MagicMock())
    monkeypatch.setattr(ReadinessChecks, "_config_key", lambda _: b"key")
    monkeypatch.setattr(ReadinessChecks, "_list_watched", lambda _: frozenset())
    checks = build_checks()
    checks.runs = MagicMock(activity=Activity)
    checks.tick(MagicMock(ms=1))

    lasting = Examination((), (), "", (), (), is_validated=True)
    checks._check_cache = CheckCache(
        {"unit": lasting, "token": lasting._replace(is_perishable=True)}
    )
    precheck = checks.check_uncommitted(1, MagicMock(), tuple("abcdef"), MagicMock(ms=2))
    assert [*precheck.cache.recent_results] == ["unit"]

    for ms, cached in ((5000, ["unit", "token"]), (1 + QUICK_CHECK_INTERVAL_MS, ["unit"])):
        (effect,) = checks.tick(MagicMock(ms=ms))
        assert [*effect.cache.recent_results] == cached
