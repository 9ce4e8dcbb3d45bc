"""Polling tries at once, and a last time when its limit has passed."""

import time

import pytest

from pcsx.system.polling import poll, wait_until


@pytest.fixture
def pauses(monkeypatch) -> list[float]:
    pauses: list[float] = []
    monkeypatch.setattr(time, "sleep", pauses.append)
    monkeypatch.setattr(time, "monotonic", lambda: sum(pauses))
    return pauses


@pytest.mark.parametrize(("limit_s", "times"), [(-1, [0]), (0, [0]), (3, [0, 2, 4])])
def test_poll_yields_until_the_limit_has_passed(pauses, limit_s, times):
    assert [time.monotonic() for _ in poll(limit_s, 2)] == times


def test_default_pauses_grow_up_to_a_maximum(pauses):
    assert not wait_until(lambda: False, 10)
    assert (pauses[0], pauses[-1]) == (0.005, 0.2)


def test_wait_ends_as_soon_as_the_condition_holds(pauses):
    assert wait_until(lambda: len(pauses) == 2, 10, 1)
    assert pauses == [1, 1]
