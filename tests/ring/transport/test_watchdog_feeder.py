"""A watchdog that fails or hangs is reported, and the machine is reset in time without it."""

import pytest

from pcsx.common.fencing_hardware import WatchdogFault, WatchdogSearch
from pcsx.ring.transport.frames import Guard, Watch
from pcsx.ring.transport.heart_port import (
    ArmWatchdog,
    DisarmWatchdog,
    PetWatchdog,
    ReportToBrain,
    ResetWithoutWatchdog,
    WatchdogArmed,
    WatchdogPetted,
)
from pcsx.ring.transport.watchdog_feeder import WatchdogFeeder

TIMEOUT_MS = 5000


class Bench:
    """A feeder, and a driver that carries out one call after the other."""

    def __init__(self) -> None:
        self.feeder = WatchdogFeeder()
        self.now_ms = 0
        self.brain_hangs_since_ms: int | None = None
        self.arming = WatchdogArmed(TIMEOUT_MS)
        self.error = ""
        self.latency_ms = 0
        self.log: list[tuple[int, object]] = []
        self._calls: list[tuple[int, object]] = []

    @property
    def _brain_heard_ms(self) -> int:
        return self.brain_hangs_since_ms or self.now_ms

    def command(self, watch: Watch, search: WatchdogSearch = WatchdogSearch.NONE) -> None:
        command = Guard(watch, search)
        self._record(self.feeder.on_command(command, self.now_ms, self._brain_heard_ms))

    def renew(self, feed_until_ms: int) -> None:
        command = Guard(Watch.PET, feed_until_ms=feed_until_ms)
        self._record(self.feeder.on_command(command, self.now_ms, self._brain_heard_ms))

    def run(self, duration_ms: int) -> None:
        for _ in range(duration_ms // 10):
            self.now_ms += 10
            if self._calls and self.now_ms >= self._calls[0][0] + self.latency_ms:
                self._finish(self._calls.pop(0)[1])
            if self.feeder.deadline_ms is not None and self.now_ms >= self.feeder.deadline_ms:
                self._record(self.feeder.tick(self.now_ms, self._brain_heard_ms))

    def times_of(self, kind: type) -> list[int]:
        return [at_ms for at_ms, effect in self.log if isinstance(effect, kind)]

    @property
    def reports(self) -> list[tuple[int, WatchdogFault]]:
        frames = (effect.frame for _, effect in self.log if isinstance(effect, ReportToBrain))
        return [(frame.timeout_ms, frame.fault) for frame in frames]

    def _finish(self, call: object) -> None:
        if isinstance(call, ArmWatchdog):
            self._record(self.feeder.on_armed(self.arming, self.now_ms))
        else:
            self._record(self.feeder.on_petted(WatchdogPetted(self.error), self.now_ms))

    def _record(self, effects: list) -> None:
        for effect in effects:
            self.log.append((self.now_ms, effect))
            if isinstance(effect, ArmWatchdog | PetWatchdog):
                self._calls.append((self.now_ms, effect))


@pytest.fixture
def bench() -> Bench:
    """Return a bench whose watchdog has been armed and fed for a while."""
    bench = Bench()
    bench.command(Watch.PET)
    bench.run(2200)
    assert bench.reports == [(TIMEOUT_MS, WatchdogFault.NONE)]
    bench.log.clear()
    return bench


def test_working_watchdog_is_fed_ten_times_in_its_timeout(bench):
    bench.run(TIMEOUT_MS)
    assert [effect for _, effect in bench.log] == [PetWatchdog()] * 10


def test_failed_feed_is_reported_until_feeds_have_worked_for_a_whole_timeout(bench):
    for error in ("Invalid argument", "", "Invalid argument", ""):
        bench.error = error
        bench.run(TIMEOUT_MS - 1000)
        assert bench.reports == [(TIMEOUT_MS, WatchdogFault.FAILING)]

    bench.run(2000)
    assert bench.reports[1:] == [(TIMEOUT_MS, WatchdogFault.NONE)]


def test_blocked_feed_is_reported_and_no_others_queue_up_behind_it(bench):
    bench.latency_ms = 60_000
    bench.run(TIMEOUT_MS // 2)
    assert bench.reports == [(TIMEOUT_MS, WatchdogFault.HANGING)]

    bench.run(40_000)
    assert len(bench.times_of(PetWatchdog)) == 1
    assert not bench.times_of(ResetWithoutWatchdog)


@pytest.mark.parametrize(("latency_ms", "is_reported"), [(1200, False), (1300, True)])
def test_feed_may_take_a_quarter_of_the_timeout(bench, latency_ms, is_reported):
    bench.latency_ms = latency_ms
    bench.run(4 * TIMEOUT_MS)
    assert bench.reports == ([(TIMEOUT_MS, WatchdogFault.HANGING)] if is_reported else [])


@pytest.mark.parametrize("latency_ms", [0, 60_000])
@pytest.mark.parametrize("cause", ["lost quorum", "hung brain"])
def test_machine_that_outlives_its_watchdog_is_reset_before_others_take_over(
    bench, cause, latency_ms
):
    bench.latency_ms = latency_ms
    began_ms = bench.now_ms
    if cause == "lost quorum":
        bench.command(Watch.BITE)
    else:
        bench.brain_hangs_since_ms = began_ms

    bench.run(2 * TIMEOUT_MS - 500)
    (reset_ms,) = bench.times_of(ResetWithoutWatchdog)
    last_feed_ms = max(bench.times_of(PetWatchdog), default=began_ms)
    assert reset_ms > last_feed_ms + TIMEOUT_MS, "a working watchdog has fired by then"


def test_node_that_leaves_the_ring_without_disarming_is_reset(bench):
    assert bench.feeder.tick(bench.now_ms + 1000, None) == []
    assert bench.feeder.tick(bench.now_ms + 2 * TIMEOUT_MS, None) == [ResetWithoutWatchdog()]


@pytest.mark.parametrize("watch", [Watch.PET, Watch.DISARM])
def test_reset_is_called_off_by_a_later_command(bench, watch):
    bench.command(Watch.BITE)
    bench.run(TIMEOUT_MS - 1000)
    bench.command(watch)
    bench.run(3 * TIMEOUT_MS)
    assert not bench.times_of(ResetWithoutWatchdog)


def test_watchdog_under_test_is_fed_once_and_gets_no_help(bench):
    bench.command(Watch.TEST)
    began_ms = bench.now_ms
    bench.run(3 * TIMEOUT_MS)
    assert bench.log == [(began_ms, PetWatchdog())]


def test_arming_that_returns_after_a_disarming_is_repeated():
    bench = Bench()
    bench.latency_ms = 500
    bench.command(Watch.PET)
    bench.command(Watch.DISARM)
    bench.command(Watch.PET)
    bench.run(1000)
    assert bench.times_of(DisarmWatchdog) and not bench.reports

    bench.run(3000)
    assert len(bench.times_of(ArmWatchdog)) == 2
    assert bench.reports == [(TIMEOUT_MS, WatchdogFault.NONE)]


def test_arming_that_hangs_is_reported():
    bench = Bench()
    bench.latency_ms = 60_000
    bench.command(Watch.PET)
    bench.run(15_000)
    assert bench.reports == [(0, WatchdogFault.HANGING)]


@pytest.mark.parametrize(
    ("search", "has_failed", "attempts"),
    [("NONE", False, 1), ("NONE", True, 3), ("HARDWARE", False, 3)],
)
def test_arming_is_retried_if_a_watchdog_is_wanted(search, has_failed, attempts):
    bench = Bench()
    bench.arming = WatchdogArmed(0, has_failed=has_failed)
    bench.command(Watch.PET, WatchdogSearch[search])
    bench.run(5000)
    assert len(bench.times_of(ArmWatchdog)) == attempts


def test_last_feed_is_at_the_end_of_the_lease_and_the_reset_counts_from_there():
    bench = Bench()
    bench.renew(2800)

    bench.run(9500)

    assert max(bench.times_of(PetWatchdog)) == 2780
    assert bench.times_of(ResetWithoutWatchdog)[0] == 2800 + 6250


def test_late_renewal_resumes_feeding_at_once():
    bench = Bench()
    bench.renew(2800)
    bench.run(6000)

    bench.renew(20_000)
    assert max(bench.times_of(PetWatchdog)) == 6000

    bench.run(10_000)
    assert not bench.times_of(ResetWithoutWatchdog)


def test_watchdog_is_not_armed_on_an_expired_lease():
    bench = Bench()
    bench.run(3000)

    bench.renew(2800)
    bench.run(10_000)

    assert not bench.log


def test_machine_that_was_paused_gets_a_moment_to_kill_its_services():
    bench = Bench()
    bench.renew(2800)
    bench.run(1000)

    bench.now_ms = 60_000
    bench.run(3000)

    assert max(bench.times_of(PetWatchdog)) <= 1000
    assert bench.times_of(ResetWithoutWatchdog) == [60_010 + 2500]
