"""The fencer gives no order outside of its node's turn in a two-node fence race."""

from dataclasses import replace

import pytest

from pcsx.daemon.effects import Kill
from pcsx.daemon.fencing.fence_race import DeviceTiming, FenceTurn, RaceParticipant, turns_of
from pcsx.daemon.fencing.fencer import CancelFencing
from pcsx.daemon.fencing.turn_guard import DROPPED, NO_ANSWER, OVERRAN, TOO_LATE, TurnGuard
from pcsx.values import Tick
from tests.daemon.fencing.fencer_support import SAYS, Rig, device

SCHEDULE = turns_of(
    RaceParticipant(DeviceTiming(), True), RaceParticipant(DeviceTiming(), False)
).schedule
OPENING = next(SCHEDULE.turns(1000))
LATER = replace(OPENING, has_pause=True)


def start(turn=OPENING, *devices) -> Rig:
    rig = Rig(*(devices or [device("bmc")]), metadata=SAYS)
    rig.fence(case=-1, turn=turn)
    assert rig.options["action"] == "status"
    return rig


def wait_for_kill(rig: Rig) -> int:
    child = rig.child
    while Kill(child) not in rig.effects:
        rig.ms = rig.fencer.deadline_ms
        rig.step(Tick())
    return child


def test_silent_device_gets_no_order_in_the_opening_turn():
    rig = start()
    wait_for_kill(rig)
    assert not rig.spawned and NO_ANSWER in rig.done[0].reason


def test_device_whose_status_hangs_gets_its_order_in_a_turn_with_a_pause():
    rig = start(LATER)
    wait_for_kill(rig)
    assert rig.options["action"] == "off"


def test_agent_is_killed_at_the_end_of_the_turn_and_never_counts_as_success():
    rig = start()
    rig.end(0)
    child = wait_for_kill(rig)
    assert rig.ms == OPENING.end_ms
    rig.end(0, child=child)
    assert not rig.done[0].ok and OVERRAN in rig.done[0].reason


def test_failed_agent_is_not_retried_late_in_the_turn():
    rig = start()
    rig.end(0)
    rig.ms = OPENING.order_by_ms + 1
    rig.end(1)
    assert not rig.spawned and TOO_LATE in rig.done[0].reason


def test_withdrawal_during_the_status_call_voids_the_attempt():
    rig = start()
    child = rig.child
    rig.step(CancelFencing(-1))
    assert Kill(child) in rig.effects and rig.done[0].reason == "void"


def test_withdrawal_kills_an_agent_whose_device_has_not_answered():
    rig = start(LATER)
    wait_for_kill(rig)
    child = rig.child
    assert rig.step(CancelFencing(-1)) == [Kill(child)]
    rig.end(None, child=child, signal=9)
    assert DROPPED in rig.done[0].reason


def test_withdrawal_spares_an_agent_whose_device_answered_but_ends_its_retries():
    rig = start()
    rig.end(0)
    child = rig.child
    assert rig.step(CancelFencing(-1)) == []
    rig.end(1, child=child)
    assert not rig.spawned and not rig.done[0].ok


def test_device_that_used_up_a_turn_is_tried_last_in_the_next():
    rig = start(OPENING, device("bmc", ip="bmc"), device("pdu", ip="pdu"))
    rig.end(0)
    assert rig.options["ip"] == "bmc"
    rig.end(None, child=wait_for_kill(rig), signal=9)
    assert not rig.done[0].ok
    rig.ms = 41_000
    rig.fence(case=-2, turn=SCHEDULE.next_turn(1000, rig.ms))
    assert rig.options["ip"] == "pdu"


TURN = FenceTurn(1000, 3000, 9000, 20_000, 3500, has_pause=True)


@pytest.mark.parametrize(("is_first", "limit_ms"), [(True, 9000), (False, 19_999)])
def test_first_device_must_leave_time_for_the_cut_and_later_ones_start_in_the_turn(
    is_first: bool, limit_ms: int
):
    refusals = [
        bool(TurnGuard(TURN).refusal(order_ms, is_first_of_level=is_first))
        for order_ms in (limit_ms - 1, limit_ms, limit_ms + 1)
    ]
    assert refusals == [False, False, True]


def test_agent_is_watched_in_the_last_five_seconds_of_the_turn():
    guard = TurnGuard(TURN)
    assert not guard.is_watching and not guard.is_withdrawn
    checks = [(guard.next_check_ms(ms), guard.is_watching) for ms in (14_999, 15_000, 15_001)]
    assert checks == [(15_000, False), (20_000, True), (20_000, True)]


def test_status_call_is_checked_at_its_own_limit():
    assert TurnGuard(TURN, check_until_ms=4500).next_check_ms(1000) == 4500
