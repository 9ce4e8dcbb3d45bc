"""In a two-node fence race the nodes' turns never overlap, whatever their devices and releases."""

import json
from dataclasses import FrozenInstanceError, fields, replace
from itertools import islice, pairwise, product

import pytest

from pcsx.cib.nodes.fencing import Device
from pcsx.daemon.fencing.fence_race import (
    DeviceTiming,
    FenceTurn,
    RaceParticipant,
    Turns,
    timing_of,
    turns_of,
)
from pcsx.daemon.state.ledger import Fencing

BMC = Device("bmc", "fence_x")
TIMINGS = [DeviceTiming(*ms) for ms in product((0, 4000, 40_000), (0, 20_000), (10_000, 30_000))]


def orders(me: RaceParticipant, partner: RaceParticipant) -> list[tuple[int, int]]:
    """Return from when to when each of the first orders of *me* may be on its way."""
    turns = turns_of(me, partner)
    timing = me.timing
    if turns.schedule is None:
        return [(turns.delay_ms + timing.fixed_delay_ms, turns.delay_ms + timing.turn_ms)]
    return [
        (turn.start_ms + timing.fixed_delay_ms, turn.end_ms + timing.cut_ms * turn.has_pause)
        for turn in islice(turns.schedule.turns(0), 5)
    ]


def test_orders_of_the_two_nodes_never_overlap():
    for mine, theirs, priority_ms, leads in product(
        TIMINGS, TIMINGS, (0, 5000, -5000, 90_000, -90_000), (False, True)
    ):
        me = RaceParticipant(mine, leads, max(0, priority_ms))
        partner = RaceParticipant(theirs, not leads, max(0, -priority_ms))
        for (start, end), (other_start, other_end) in product(
            orders(me, partner), orders(partner, me)
        ):
            assert end <= other_start or other_end <= start, (me, partner)


def test_short_priority_delay_chooses_the_winner_but_does_not_shorten_the_wait():
    important = RaceParticipant(DeviceTiming(), False)
    leader = RaceParticipant(DeviceTiming(), True, 2000)
    assert turns_of(important, leader).delay_ms == 0
    assert turns_of(leader, important).delay_ms == 15_000


def test_sbd_yields_for_five_seconds():
    timing = timing_of([Device("sbd", "fence_sbd")], "n2", ())
    leader = RaceParticipant(timing, True)
    follower = RaceParticipant(timing, False)
    assert turns_of(follower, leader).delay_ms == 5000
    assert turns_of(leader, follower).delay_ms == 0


def test_agent_delay_and_each_power_supply_count():
    delayed = Device("pdu", "fence_x", (("delay", "7"), ("pcmk_delay_max", "2s")))
    assert timing_of([BMC, delayed], "n2", ()) == DeviceTiming(7000, 2000, 20_000)


def test_device_that_was_slower_gets_more_time():
    slow = Fencing(9, 2, 1, "reboot", 0, True, "", 0, "done", device="bmc", took_ms=20_000)
    assert timing_of([BMC], "n2", [slow]).cut_ms == 25_000
    assert timing_of([BMC], "n2", [replace(slow, device="other")]).cut_ms == 10_000
    assert timing_of([BMC], "n2", [replace(slow, took_ms=1000)] * 3 + [slow]).cut_ms == 10_000
    assert timing_of([BMC], "n2", (), status_ms=6000).cut_ms == 18_000


# The times differ, so that a sum shows which of them it contains.
QUICK = DeviceTiming(fixed_delay_ms=103, random_delay_ms=2010, cut_ms=11_007, check_ms=350)
SLOW = DeviceTiming(fixed_delay_ms=705, random_delay_ms=30, cut_ms=21_001, check_ms=4100)
SBD = DeviceTiming(cut_ms=0)


def first_turns(me: RaceParticipant, partner: RaceParticipant, count: int = 7) -> list[FenceTurn]:
    return [*islice(turns_of(me, partner, 90_000).schedule.turns(777), count)]


def test_turn_covers_every_delay_the_power_cut_and_a_margin_of_five_seconds():
    assert QUICK.lead_ms == 103 + 2010 + 350
    assert QUICK.turn_ms == QUICK.lead_ms + 11_007 + 5000
    assert DeviceTiming() == DeviceTiming(0, 0, 10_000, 0)


def test_second_node_sends_no_order_until_the_turn_of_the_first_is_over():
    first = RaceParticipant(QUICK, False)
    second = RaceParticipant(SLOW, True)
    assert turns_of(first, second).delay_ms == 0
    assert turns_of(second, first).delay_ms + SLOW.fixed_delay_ms == QUICK.turn_ms
    assert first_turns(first, second)[0].start_ms == 777
    assert first_turns(second, first)[0].start_ms == 777 + turns_of(second, first).delay_ms


def test_node_with_the_shorter_sum_of_delays_goes_first_and_else_the_leader():
    for priority_ms, leads in product((601, 602, 603), (False, True)):
        me = RaceParticipant(QUICK, leads, priority_ms)
        partner = RaceParticipant(SLOW, not leads)
        is_first = priority_ms < 602 or (priority_ms == 602 and leads)
        assert turns_of(me, partner).schedule.is_first == is_first
        assert turns_of(partner, me).schedule.is_first != is_first


def test_each_turn_leaves_time_for_the_status_call_the_delays_and_the_power_cut():
    first = RaceParticipant(QUICK, True)
    second = RaceParticipant(SLOW, False)
    for me, partner in ((first, second), (second, first)):
        for turn in first_turns(me, partner):
            assert turn.end_ms - turn.order_by_ms == me.timing.cut_ms
            assert turn.order_by_ms - turn.last_start_ms == me.timing.lead_ms + 1000
            assert turn.check_ms == me.timing.check_ms + 3500
            assert turn.start_ms < turn.last_start_ms


def test_retries_alternate_with_a_pause_for_a_last_moment_order():
    first = RaceParticipant(QUICK, True)
    second = RaceParticipant(SLOW, False)
    turns = sorted(
        [(turn.start_ms, turn, QUICK) for turn in first_turns(first, second)[1:]]
        + [(turn.start_ms, turn, SLOW) for turn in first_turns(second, first)]
    )
    assert [timing for _, _, timing in turns] == [SLOW, QUICK] * 6 + [SLOW]
    for (_, turn, timing), (next_start_ms, _, _) in pairwise(turns):
        assert turn.has_pause and next_start_ms == turn.end_ms + timing.cut_ms + 1500


def test_retries_are_mostly_short_and_one_in_five_outlasts_the_timeout_of_the_agent():
    turns = first_turns(RaceParticipant(QUICK, True), RaceParticipant(SLOW, False))
    single = QUICK.turn_ms
    full = QUICK.check_ms + 90_000 + 5000
    lengths = [turn.end_ms + 1500 - turn.start_ms for turn in turns]
    assert lengths == [single, 2 * single, single, full, single, single, 2 * single]


@pytest.mark.parametrize("spare_ms", [-1, 0, 1])
def test_opening_turn_has_a_pause_only_if_the_priority_delay_leaves_room(spare_ms: int):
    room_ms = QUICK.turn_ms + QUICK.cut_ms + spare_ms
    second = RaceParticipant(SLOW, False, room_ms - SLOW.fixed_delay_ms)
    [turn] = first_turns(RaceParticipant(QUICK, True), second, 1)
    assert turn.has_pause == (spare_ms >= 0)
    assert turn.end_ms + 1500 + QUICK.cut_ms * turn.has_pause == 777 + room_ms


def test_attempt_that_is_too_late_for_a_turn_waits_for_the_next():
    me = RaceParticipant(QUICK, True)
    partner = RaceParticipant(SLOW, False)
    opening, retry = first_turns(me, partner, 2)
    schedule = turns_of(me, partner, 90_000).schedule
    turns = [schedule.next_turn(777, opening.last_start_ms + late_ms) for late_ms in (-1, 0, 1)]
    assert turns == [opening, opening, retry]


def test_node_that_gives_up_its_opening_turn_waits_for_its_second():
    me = RaceParticipant(QUICK, True)
    partner = RaceParticipant(SLOW, False)
    turns = turns_of(me, partner, 90_000)
    retry_ms = first_turns(me, partner)[1].start_ms - 777
    assert turns.without_first(4000) == Turns(retry_ms, turns.schedule)
    assert Turns().without_first(4000) == Turns(4000)


DELAYED = Device("bmc", "fence_x", (("pcmk_delay_base", "3s"), ("pcmk_delay_max", "10s")))
# Decoded, like a case from the log.
PAST = Fencing(*json.loads('[9, 2, 1, "reboot", 0, true, "", 0, "done", "", "bmc", 1, 20000]'))


def test_delays_of_a_level_add_up_and_only_sbd_needs_no_time_to_cut():
    agent_delay = Device("pdu", "fence_x", (*DELAYED.params, ("delay", "5")))
    assert timing_of([DELAYED, agent_delay], "n2", ()) == DeviceTiming(11_000, 14_000, 20_000)
    sbd = Device("sbd", "fence_sbd", DELAYED.params)
    assert timing_of([sbd], "n2", ()) == DeviceTiming(3000, 7000, 0)
    assert timing_of([sbd, BMC], "n2", ()).cut_ms == 20_000


def test_measured_time_excludes_delays_gets_a_quarter_more_and_is_at_most_a_minute():
    assert timing_of([DELAYED], "n2", [replace(PAST, delay_ms=1999)]).cut_ms == 18_751
    assert timing_of([BMC], "n2", [replace(PAST, took_ms=600_000)]).cut_ms == 60_000
    quick = replace(PAST, took_ms=1000)
    assert timing_of([BMC], "n2", [quick, quick, PAST]).cut_ms == 25_000


@pytest.mark.parametrize(
    "difference",
    [
        {"verdict": ""},
        {"verdict": "failed"},
        {"action": "on"},
        {"device": "apc"},
        {"device": "bmc,pdu"},
        {"reason": "the node had no power"},
    ],
)
def test_only_an_ordinary_power_off_by_the_same_devices_is_a_measurement(difference):
    assert timing_of([BMC], "n2", [replace(PAST, **difference)]).cut_ms == 10_000
    assert timing_of([BMC], "n2", [replace(PAST, action="off")]).cut_ms == 25_000


@pytest.mark.parametrize(("status_ms", "check_ms"), [(2000, 0), (4001, 2501), (900_000, 57_500)])
def test_slow_status_call_extends_the_turn_by_what_the_margin_lacks(status_ms, check_ms):
    assert timing_of([BMC], "n2", (), status_ms=status_ms).check_ms == check_ms


def test_facts_that_both_nodes_compute_their_turns_from_are_immutable():
    me = RaceParticipant(QUICK, True)
    turns = turns_of(me, RaceParticipant(SLOW, False))
    for value in (QUICK, me, turns, turns.schedule, next(turns.schedule.turns(0))):
        with pytest.raises(FrozenInstanceError):
            setattr(value, fields(value)[0].name, None)
