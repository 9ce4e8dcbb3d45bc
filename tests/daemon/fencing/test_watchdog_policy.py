"""A node keeps its published watchdog guarantee until all other nodes know the new value."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from pcsx.common.fencing_hardware import WatchdogSearch
from pcsx.daemon.fencing.watchdog_policy import WatchdogPolicy
from pcsx.daemon.fencing.watchdog_promise import WatchdogPromise
from pcsx.daemon.state.watchdog_attribute import WatchdogAnnounced
from pcsx.ring.transport.frames import Armed, Guard, Watch
from pcsx.values import Now

NOW = Now(1000, datetime(2026, 1, 1, tzinfo=UTC))


def armed(wanted_ms: int = 0, promise: WatchdogPromise | None = None) -> WatchdogPolicy:
    policy = WatchdogPolicy(promise or WatchdogPromise(1, 1))
    policy.timeout_ms = 5000
    policy.fencing_wait_ms = wanted_ms
    policy.decide_promise(is_lease_fresh=True)
    return policy


def commands(policy: WatchdogPolicy, *, quorate: bool, now: Now = NOW) -> list[Guard]:
    return policy.next_commands(now, quorate=quorate, feed_until_ms=None)


def withdrawn() -> tuple[WatchdogPolicy, WatchdogPromise]:
    """Return a policy that has made its promise, and is sending the withdrawal."""
    promise = WatchdogPromise(1, 1)
    policy = armed(-1, promise)
    promise.on_sent(policy.attribute)
    assert commands(policy, quorate=True) == [Guard(Watch.PET)]

    policy.set_maintenance(True)
    policy.decide_promise(is_lease_fresh=True)
    promise.on_sent(policy.attribute)
    return policy, promise


def test_promise_binds_until_all_members_have_the_withdrawal():
    policy, promise = withdrawn()
    promise.recorded = WatchdogAnnounced(1, 1, 2, "paused")
    promise.on_delivered("5000:quorum")
    assert policy.needs_lease and commands(policy, quorate=True) == []

    promise.on_delivered("paused")
    assert not policy.needs_lease
    assert commands(policy, quorate=True) == [Guard(Watch.DISARM)]
    assert commands(policy, quorate=True) == []


def test_promise_that_the_log_may_have_binds_until_the_log_has_the_withdrawal():
    policy, promise = withdrawn()
    promise.on_delivered("paused")
    for recorded in (None, WatchdogAnnounced(1, 1, 1, "5000:quorum")):
        promise.recorded = recorded
        assert policy.needs_lease and commands(policy, quorate=True) == []

    promise.recorded = WatchdogAnnounced(1, 1, 2, "paused")
    assert not policy.needs_lease


def test_promise_of_the_previous_boot_binds_while_the_log_has_it():
    promise = WatchdogPromise(1, 2)
    promise.recorded = WatchdogAnnounced(1, 1, 7, "5000:quorum")
    assert armed(0, promise).needs_lease


def test_watchdog_stays_paused_after_maintenance_until_it_is_armed_again():
    policy, promise = withdrawn()
    promise.on_delivered("paused")
    promise.recorded = WatchdogAnnounced(1, 1, 2, "paused")
    commands(policy, quorate=True)

    policy.set_maintenance(False)
    assert commands(policy, quorate=True) == [Guard(Watch.PET)] and policy.attribute == "paused"

    policy.on_armed(Armed(5000))
    policy.decide_promise(is_lease_fresh=True)
    assert policy.attribute == "5000:quorum"


@pytest.mark.parametrize(
    ("wanted_ms", "is_relied_on"),
    [(-1, True), (-9000, True), (5001, True), (5000, False), (1, False), (0, False)],
)
def test_node_needs_a_lease_exactly_if_it_tells_the_others_so(wanted_ms, is_relied_on):
    policy = armed(wanted_ms)
    assert policy.attribute == ("5000:quorum" if is_relied_on else "5000")
    assert policy.needs_lease == is_relied_on


def test_node_makes_no_promise_on_an_old_lease():
    policy = armed()
    policy.fencing_wait_ms = -1
    policy.decide_promise(is_lease_fresh=False)
    assert policy.attribute == "5000" and policy.awaits_lease


def test_node_without_a_watchdog_promises_nothing():
    policy = armed(-1)
    policy.timeout_ms = 0
    policy.expect_stops(NOW.ms)
    assert policy.attribute == "" and commands(policy, quorate=False) == []


@pytest.mark.parametrize(("late_ms", "watch"), [(-1, Watch.PET), (0, Watch.BITE), (1, Watch.BITE)])
def test_feeding_ends_at_the_earliest_stop_deadline_even_with_quorum(late_ms: int, watch: Watch):
    policy = armed()
    policy.expect_stops(NOW.ms - late_ms)
    policy.expect_stops(NOW.ms + 60_000)
    assert commands(policy, quorate=True) == [Guard(watch)]
    assert (policy.stops_by_ms is None) == (watch is Watch.BITE)


def test_late_stop_that_succeeds_calls_off_the_reset():
    policy = armed()
    policy.expect_stops(NOW.ms)
    assert commands(policy, quorate=False) == [Guard(Watch.BITE)]
    assert policy.disarm() == []

    policy.on_stops_finished(has_failed=False)

    assert policy.disarm() == [Guard(Watch.DISARM)]


def test_failed_stop_keeps_the_watchdog_armed_and_fed_until_the_deadline():
    policy = armed()
    policy.expect_stops(NOW.ms + 1)
    policy.on_stops_finished(has_failed=True)

    assert commands(policy, quorate=True) == [Guard(Watch.PET)]
    assert policy.disarm() == []
    assert commands(policy, quorate=False, now=replace(NOW, ms=NOW.ms + 1)) == [Guard(Watch.BITE)]


def test_failed_stop_does_not_reset_a_node_that_has_rejoined():
    policy = armed()
    policy.expect_stops(NOW.ms)
    policy.on_stops_finished(has_failed=True)
    assert commands(policy, quorate=False) == [Guard(Watch.BITE)]

    policy.cancel_stop_deadline()

    assert commands(policy, quorate=True) == [Guard(Watch.PET)]


def test_timeout_changes_only_once_no_node_relies_on_the_former_one():
    promise = WatchdogPromise(1, 1)
    policy = armed(-1, promise)
    policy.wanted_timeout_s = 5
    assert commands(policy, quorate=True) == [Guard(Watch.PET, timeout_s=5)]
    promise.on_sent(policy.attribute)

    policy.wanted_timeout_s = 30
    assert policy.attribute == ""
    promise.on_sent("")
    assert commands(policy, quorate=True) == []

    promise.on_delivered("")
    promise.recorded = WatchdogAnnounced(1, 1, 2, "")
    rearming = commands(policy, quorate=True)
    assert rearming == [Guard(Watch.DISARM, timeout_s=30), Guard(Watch.PET, timeout_s=30)]


def test_watchdog_is_disarmed_only_after_it_was_fed_and_each_command_is_sent_once():
    policy = armed()
    assert policy.disarm() == []
    for _ in range(2):
        assert commands(policy, quorate=True) == [Guard(Watch.PET)]
        assert commands(policy, quorate=True) == []
        assert policy.disarm() == [Guard(Watch.DISARM)]
        assert policy.disarm() == []


def test_discovered_watchdog_is_disarmed_only_once_all_know_that():
    promise = WatchdogPromise(1, 1)
    policy = armed(0, promise)
    policy.is_discovered = True
    policy.search = WatchdogSearch.HARDWARE
    promise.on_sent(policy.attribute)
    policy.search = WatchdogSearch.NONE
    promise.on_sent(policy.attribute)
    assert commands(policy, quorate=True) == [Guard(Watch.PET)]
    promise.on_delivered(policy.attribute)
    assert commands(policy, quorate=False) == []
    assert commands(policy, quorate=True) == [Guard(Watch.DISARM), Guard(Watch.PET)]
