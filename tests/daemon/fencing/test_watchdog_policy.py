"""A node keeps its published watchdog guarantee until all other nodes know the new value."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from pcsx.common.fencing_hardware import WatchdogSearch
from pcsx.daemon.fencing.watchdog_policy import WatchdogPolicy
from pcsx.ring.transport.frames import Guard, Watch
from pcsx.values import Now

NOW = Now(1000, datetime(2026, 1, 1, tzinfo=UTC))


def withdrawn(*, was_received: bool) -> WatchdogPolicy:
    """Return a policy that has promised a reset without quorum, and is sending the opposite."""
    policy = WatchdogPolicy()
    policy.timeout_ms = 5000
    policy.set_fencing_reliance(-1, pair=False)
    policy.on_attribute_sent(policy.attribute[1])
    if was_received:
        policy.on_attribute_delivered(policy.attribute[1])
    assert policy.next_commands(NOW, quorate=True) == [Guard(Watch.PET)]
    policy.set_fencing_reliance(0, pair=False)
    policy.on_attribute_sent(policy.attribute[1])
    return policy


@pytest.mark.parametrize("was_received", [False, True])
def test_loss_of_quorum_resets_a_node_while_others_may_rely_on_that(was_received: bool):
    policy = withdrawn(was_received=was_received)
    assert policy.next_commands(NOW, quorate=False) == [Guard(Watch.BITE)]


def test_loss_of_quorum_resets_no_node_once_all_know_that():
    policy = withdrawn(was_received=True)
    policy.on_attribute_delivered(policy.attribute[1])
    assert policy.next_commands(NOW, quorate=False) == []


def armed(wanted_ms: int = 0, *, pair: bool = False, timeout_ms: int = 5000) -> WatchdogPolicy:
    policy = WatchdogPolicy()
    policy.timeout_ms = timeout_ms
    policy.set_fencing_reliance(wanted_ms, pair=pair)
    return policy


@pytest.mark.parametrize(
    ("wanted_ms", "pair", "is_relied_on"),
    [
        (-1, False, True),
        (-9000, False, True),
        (5001, False, True),
        (5000, False, False),
        (1, False, False),
        (0, False, False),
        (5001, True, False),
    ],
)
def test_node_resets_without_quorum_exactly_if_it_tells_the_others_so(
    wanted_ms, pair, is_relied_on
):
    policy = armed(wanted_ms, pair=pair)
    assert policy.attribute[1] == ("5000:quorum" if is_relied_on else "5000")
    assert policy.next_commands(NOW, quorate=False) == [Guard(Watch.BITE)] * is_relied_on


def test_node_without_a_watchdog_promises_nothing():
    policy = WatchdogPolicy()
    policy.set_fencing_reliance(-1, pair=False)
    policy.expect_stops(NOW.ms)
    assert policy.attribute[1] == "" and policy.next_commands(NOW, quorate=False) == []


def test_nothing_relies_on_a_watchdog_before_the_configuration_is_known():
    policy = WatchdogPolicy()
    policy.timeout_ms = 5000
    assert policy.attribute[1] == "5000" and policy.next_commands(NOW, quorate=False) == []


@pytest.mark.parametrize(("late_ms", "watch"), [(-1, Watch.PET), (0, Watch.BITE), (1, Watch.BITE)])
def test_feeding_ends_at_the_earliest_stop_deadline_even_with_quorum(late_ms: int, watch: Watch):
    policy = armed()
    policy.expect_stops(NOW.ms - late_ms)
    policy.expect_stops(NOW.ms + 60_000)
    assert policy.next_commands(NOW, quorate=True) == [Guard(watch)]
    assert (policy.stops_by_ms is None) == (watch is Watch.BITE)


def test_late_stop_that_succeeds_calls_off_the_reset():
    policy = armed()
    policy.expect_stops(NOW.ms)
    assert policy.next_commands(NOW, quorate=False) == [Guard(Watch.BITE)]
    assert policy.disarm() == []

    policy.on_stops_finished(has_failed=False)

    assert policy.disarm() == [Guard(Watch.DISARM)]


def test_failed_stop_keeps_the_watchdog_armed_and_fed_until_the_deadline():
    policy = armed()
    policy.expect_stops(NOW.ms + 1)
    policy.on_stops_finished(has_failed=True)

    assert policy.next_commands(NOW, quorate=True) == [Guard(Watch.PET)]
    assert policy.disarm() == []
    assert policy.next_commands(replace(NOW, ms=NOW.ms + 1), quorate=False) == [Guard(Watch.BITE)]


def test_failed_stop_does_not_reset_a_node_that_has_rejoined():
    policy = armed()
    policy.expect_stops(NOW.ms)
    policy.on_stops_finished(has_failed=True)
    assert policy.next_commands(NOW, quorate=False) == [Guard(Watch.BITE)]

    policy.cancel_stop_deadline()

    assert policy.next_commands(NOW, quorate=True) == [Guard(Watch.PET)]


def test_timeout_changes_only_once_no_node_relies_on_the_former_one():
    policy = armed(-1)
    policy.wanted_timeout_s = 5
    assert policy.next_commands(NOW, quorate=True) == [Guard(Watch.PET, timeout_s=5)]
    policy.on_attribute_sent(policy.attribute[1])

    policy.wanted_timeout_s = 30
    assert policy.attribute[1] == ""
    policy.on_attribute_sent("")
    assert policy.next_commands(NOW, quorate=True) == []

    policy.on_attribute_delivered("")
    commands = policy.next_commands(NOW, quorate=True)
    assert commands == [Guard(Watch.DISARM, timeout_s=30), Guard(Watch.PET, timeout_s=30)]


def test_watchdog_is_disarmed_only_after_it_was_fed_and_each_command_is_sent_once():
    policy = armed()
    assert policy.disarm() == []
    for _ in range(2):
        assert policy.next_commands(NOW, quorate=True) == [Guard(Watch.PET)]
        assert policy.next_commands(NOW, quorate=True) == []
        assert policy.disarm() == [Guard(Watch.DISARM)]
        assert policy.disarm() == []


def test_discovered_watchdog_is_disarmed_only_once_all_know_that():
    policy = armed()
    policy.is_discovered = True
    policy.search = WatchdogSearch.HARDWARE
    policy.on_attribute_sent(policy.attribute[1])
    policy.search = WatchdogSearch.NONE
    policy.on_attribute_sent(policy.attribute[1])
    assert policy.next_commands(NOW, quorate=True) == [Guard(Watch.PET)]
    policy.on_attribute_delivered(policy.attribute[1])
    assert policy.next_commands(NOW, quorate=False) == []
    assert policy.next_commands(NOW, quorate=True) == [Guard(Watch.DISARM)]
