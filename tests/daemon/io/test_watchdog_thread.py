"""The thread that calls the watchdog's driver. Regular files stand in for the devices."""

import gc
import select
import threading
from pathlib import Path

import pytest

from pcsx.common.fencing_hardware import WatchdogSearch
from pcsx.daemon.io.watchdog_thread import WatchdogThread
from pcsx.ring.port import Note
from pcsx.ring.transport.heart_port import (
    ArmWatchdog,
    DisarmWatchdog,
    PetWatchdog,
    WatchdogArmed,
    WatchdogPetted,
)
from pcsx.system.fencing_hardware import WatchdogFinder
from pcsx.system.watchdog import Watchdog

ARM = ArmWatchdog(WatchdogSearch.HARDWARE)


@pytest.fixture
def thread(tmp_path: Path):
    """Return a thread for a machine that lists two watchdogs, and has no device file yet."""
    (tmp_path / "dev").mkdir()
    for number in (0, 1):
        entry = tmp_path / f"sys/class/watchdog/watchdog{number}"
        entry.mkdir(parents=True)
        (entry / "identity").write_text("board")

    thread = WatchdogThread(WatchdogFinder(tmp_path), 7, untimed=True)
    yield thread
    thread.submit(DisarmWatchdog())
    thread.finish(60)


def results_of(thread: WatchdogThread, call=None) -> list:
    if call is not None:
        thread.submit(call)

    results: list = []
    while not results or isinstance(results[-1], Note):
        assert select.select([thread], [], [], 60)[0]
        results += thread.take_results()
    return results


def test_devices_are_tried_in_turn_and_each_refusal_is_logged_once(thread, tmp_path):
    *notes, result = results_of(thread, ARM)
    assert len(notes) == 2 and result == WatchdogArmed(0, True, has_failed=True)

    (tmp_path / "dev/watchdog1").touch()
    assert results_of(thread, ARM) == [WatchdogArmed(7000, True)]


def test_blocked_feed_delays_no_caller_and_the_disarming_follows_it(thread, tmp_path, monkeypatch):
    (tmp_path / "dev/watchdog0").touch()
    results_of(thread, ARM)
    has_answered = threading.Event()
    monkeypatch.setattr(Watchdog, "pet", lambda _: has_answered.wait() and "Timer expired")

    thread.submit(PetWatchdog())
    thread.submit(DisarmWatchdog())
    (note,) = thread.finish(0)
    assert "not responding" in note.text

    has_answered.set()
    assert results_of(thread) == [WatchdogPetted("Timer expired")]
    assert thread.finish(60) == []
    assert (tmp_path / "dev/watchdog0").read_bytes().endswith(b"V")


def test_bug_in_the_thread_is_raised_in_the_heart(thread, monkeypatch):
    monkeypatch.setattr(Watchdog, "pet", lambda _: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        results_of(thread, PetWatchdog())


def test_retries_leave_no_garbage_because_the_heart_never_collects_any(thread):
    results_of(thread, ARM)
    gc.collect()
    gc.disable()
    try:
        for _ in range(50):
            results_of(thread, ARM)
        assert gc.collect() < 50
    finally:
        gc.enable()


@pytest.mark.parametrize(
    ("node_s", "cluster_s", "timeout_ms"),
    [(0, 0, 10_000), (0, 5, 5000), (10, 5, 10_000), (3, 5, 3000)],
)
def test_timeout_of_the_node_overrides_that_of_the_cluster(
    tmp_path: Path, node_s: int, cluster_s: int, timeout_ms: int
):
    device = tmp_path / "watchdog"
    device.touch()
    thread = WatchdogThread(WatchdogFinder(None, str(device)), node_s, untimed=True)

    thread.submit(ArmWatchdog(timeout_s=cluster_s))
    select.select([thread], [], [], 60)
    (armed,) = thread.take_results()
    thread.submit(DisarmWatchdog())
    thread.finish(60)

    assert armed.timeout_ms == timeout_ms
