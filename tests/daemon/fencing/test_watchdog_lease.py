"""The lease is renewed only in time, and every wait outlasts it."""

import pytest

from pcsx.common.fencing_hardware import LATEST_RESET
from pcsx.daemon.fencing.watchdog_lease import LeaseState, WatchdogLease
from pcsx.daemon.state.lease_times import LeaseTimes

TIMES = LeaseTimes(keep_ms=6000, timeout_ms=5000)


def advance(lease, confirmed_ms, now_ms, *, is_quorate=True, times=TIMES):
    lease.advance(times, confirmed_ms=confirmed_ms, now_ms=now_ms, is_quorate=is_quorate)
    return lease.state


def held():
    lease = WatchdogLease()
    advance(lease, 1000, 2000)
    return lease


def test_services_stop_and_are_killed_before_the_watchdog_fires():
    lease = held()
    assert (lease.feed_until_ms, lease.ends_ms, lease.kill_at_ms) == (3500, 6250, 6750)
    assert advance(lease, 1000, 6249) is LeaseState.HELD
    assert advance(lease, 1000, 6250) is LeaseState.LOST


def test_longer_timeout_leaves_more_time_for_the_kills():
    lease = WatchdogLease()
    advance(lease, 1000, 2000, times=LeaseTimes(keep_ms=16_000, timeout_ms=10_000))
    assert lease.feed_until_ms + 10_000 - lease.kill_at_ms == 3000


def test_feeding_resumes_only_once_the_services_have_stopped():
    lease = held()
    lease.on_services_stopped()
    lease.give_up()
    assert lease.feed_until_ms == 3500

    lease.on_services_stopped()
    assert lease.feed_until_ms is None and lease.is_lost


def test_confirmation_that_is_too_old_for_a_feed_renews_nothing():
    assert advance(held(), 3700, 6250) is LeaseState.LOST
    assert advance(held(), 3800, 6250) is LeaseState.HELD


def test_lost_lease_is_regained_only_with_quorum_and_has_a_deadline_again():
    lease = held()
    lease.give_up()
    lease.on_services_stopped()

    assert advance(lease, 20_000, 20_100, is_quorate=False) is LeaseState.CLEARED
    assert advance(lease, 20_000, 20_200) is LeaseState.HELD
    assert lease.feed_until_ms == 22_500


def test_shorter_timers_do_not_shorten_the_lease_that_was_granted():
    lease = WatchdogLease()
    advance(lease, 1000, 2000, times=LeaseTimes(keep_ms=60_000, timeout_ms=5000))
    advance(lease, 2000, 3000)
    assert lease.feed_until_ms == 1000 + 56_500


@pytest.mark.parametrize("keep_ms", [5000, 6000, 16_000, 120_000])
@pytest.mark.parametrize("timeout_ms", [1000, 2000, 5000, 10_000, 60_000, 600_000])
def test_waits_of_this_and_the_previous_release_outlast_the_latest_reset(keep_ms, timeout_ms):
    times = LeaseTimes(keep_ms, timeout_ms)
    latest_reset_ms = times.feed_ms + LATEST_RESET * timeout_ms

    assert latest_reset_ms < times.wait_ms <= keep_ms + 2 * timeout_ms
    assert times.wait_ms <= LeaseTimes(keep_ms + 500, timeout_ms).wait_ms
    assert times.wait_ms <= LeaseTimes(keep_ms, timeout_ms + 500).wait_ms
