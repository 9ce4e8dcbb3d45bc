"""A failed stop is reported only after the units that a shutdown is stopping have finished."""

import asyncio
from types import SimpleNamespace

import pytest

from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.io import poweroff_wait
from pcsx.daemon.io.poweroff_wait import PoweroffWait

FOREVER = 1 << 30


def count_polls(busy_polls, task="stop", code=1, timeout_ms=60_000, is_urgent=False, kill_at=0):
    """Return how often systemd was asked before the exit was reported."""
    polls = 0

    async def run() -> None:
        reported = asyncio.Event()

        async def is_stopping_units() -> bool:
            nonlocal polls
            polls += 1
            if polls == kill_at:
                wait.release(1)
            return polls <= busy_polls

        wait = PoweroffWait(asyncio.create_task, lambda *_: reported.set(), is_stopping_units)
        recorded = SimpleNamespace(task=task)
        wait.watch(1, Invocation((), (), b"", timeout_ms, recorded=recorded, is_urgent=is_urgent))
        wait.on_exit(1, Exit(code=code))
        await asyncio.wait_for(reported.wait(), 30)

    asyncio.run(run())
    return polls


@pytest.fixture(autouse=True)
def quick_polls(monkeypatch):
    monkeypatch.setattr(poweroff_wait, "POLL_S", 0.001)


@pytest.mark.parametrize("busy_polls", [0, 5])
def test_failed_stop_waits_while_other_units_are_stopping(busy_polls):
    assert count_polls(busy_polls) == busy_polls + 1


@pytest.mark.parametrize("call", [{"code": 0}, {"task": "start"}, {"is_urgent": True}])
def test_other_exits_are_reported_at_once(call):
    assert count_polls(5, **call) == 0


def test_wait_ends_with_a_kill_or_the_timeout_of_the_stop():
    assert count_polls(FOREVER, kill_at=3) == 3
    assert count_polls(FOREVER, timeout_ms=50) <= 51
