"""The failure detector: timeouts, agreement among peers, suspicion, and the peers' reports."""

from pcsx.ring.config import PROFILES, Profile
from pcsx.ring.transport.failure_detector import CALM_MS, DOUBT_MAX, Detector
from pcsx.ring.transport.frames import (
    Boot,
    Doubt,
    PeerState,
    Reach,
    Reachability,
    ReachReason,
    Rows,
    ToBrain,
)

TIMERS = PROFILES["standard"]
BOOT = Boot(1, 1)


def detector(*peers: int, timers: Profile = TIMERS, realtime: bool = True) -> Detector:
    """Return node 1's detector, which has heard all *peers* at 1000, and they each other."""
    failure_detector = Detector(1, BOOT, timers, realtime=realtime)
    for peer in peers:
        health = failure_detector.add(peer)
        failure_detector.record_session(health, Boot(1, peer), 1000)
    hear(failure_detector, 1000, *peers)
    failure_detector.tick(1000, 0)
    return failure_detector


def hear(
    failure_detector: Detector, now_ms: int, *peers: int, deaf_to: tuple[int, ...] = ()
) -> None:
    """Let *peers* beat, each health all nodes but those it is *deaf_to*."""
    everyone = {1, *failure_detector.health_of}
    for peer in peers:
        health = failure_detector.health_of[peer]
        if health.reach is not Reach.UP:
            failure_detector.record_packet(health, now_ms)
        health.heard_ms = health.recently_heard_ms = now_ms
        health.recently_heard = sum(1 << (n - 1) for n in everyone - {peer, *deaf_to})


def states(reported: list[ToBrain]) -> list[tuple[int, Reach]]:
    return [(frame.node, frame.reach) for frame in reported if isinstance(frame, PeerState)]


def run(
    failure_detector: Detector, start: int, end: int, *alive: int, deaf_to: tuple[int, ...] = ()
) -> list:  # type: ignore[type-arg]
    """Tick every beat from *start* to *end* and return (time, node, reach) of what was said."""
    reported = []
    for now_ms in range(start, end + 1, TIMERS.beat_ms):
        hear(failure_detector, now_ms, *alive, deaf_to=deaf_to)
        reported += [(now_ms, *state) for state in states(failure_detector.tick(now_ms, 0))]
    return reported


def test_silence_is_suspect_and_then_down() -> None:
    failure_detector = detector(2, 3)
    assert run(failure_detector, 1100, 5000, 3, deaf_to=(2,)) == [
        (2100, 2, Reach.SUSPECT),
        (4100, 2, Reach.DOWN),
    ]


def test_peer_heard_by_another_node_is_not_down() -> None:
    failure_detector = detector(2, 3)
    assert run(failure_detector, 1100, 9000, 3) == [(2100, 2, Reach.SUSPECT)]
    assert run(failure_detector, 9100, 9100, 3, deaf_to=(2,)) == [(9100, 2, Reach.DOWN)]


def test_the_row_of_a_doubtful_node_is_ignored() -> None:
    failure_detector = detector(2, 3)
    failure_detector.store_row(Reachability(3, Boot(1, 3), 5, 0b1110, True), 1000)
    assert (4100, 2, Reach.DOWN) in run(failure_detector, 1100, 5000, 3)


def test_vouch_of_another_node_delays_the_verdict() -> None:
    failure_detector = detector(2, 3)
    run(failure_detector, 1100, 4000, 3, deaf_to=(2,))
    failure_detector.record_indirect_ack(2, Boot(1, 2), 4000)
    assert run(failure_detector, 4100, 5000, 3, deaf_to=(2,)) == []
    assert run(failure_detector, 5100, 5100, 3, deaf_to=(2,)) == [(5100, 2, Reach.DOWN)]


def test_a_vouch_for_another_boot_is_ignored() -> None:
    failure_detector = detector(2, 3)
    run(failure_detector, 1100, 4000, 3, deaf_to=(2,))
    failure_detector.record_indirect_ack(2, Boot(0, 9), 4000)
    assert run(failure_detector, 4100, 4100, 3, deaf_to=(2,)) == [(4100, 2, Reach.DOWN)]


def test_silent_peer_without_power_is_down_a_heartbeat_later() -> None:
    failure_detector = detector(2, 3)
    run(failure_detector, 1100, 2300, 3, deaf_to=(2,))
    failure_detector.record_power_off(2, Boot(1, 2), 2300)
    assert run(failure_detector, 2400, 4000, 3, deaf_to=(2,)) == [(2500, 2, Reach.DOWN)]


def test_a_peer_that_is_heard_is_not_down_whatever_its_device_reports() -> None:
    failure_detector = detector(2, 3)
    run(failure_detector, 1100, 2300, 3)
    failure_detector.record_power_off(2, Boot(1, 2), 2300)
    assert run(failure_detector, 2400, 9000, 3) == []  # the third node hears it
    hear(failure_detector, 9100, 2, 3)
    assert run(failure_detector, 9200, 11_900, 3, deaf_to=(2,)) == [(10_200, 2, Reach.SUSPECT)]


def test_no_power_counts_for_one_boot_and_without_doubt_alone() -> None:
    failure_detector = detector(2, 3)
    run(failure_detector, 1100, 2300, 3, deaf_to=(2,))
    failure_detector.record_power_off(2, Boot(0, 9), 2300)
    assert run(failure_detector, 2400, 4000, 3, deaf_to=(2,)) == []
    failure_detector = detector(2, 3)
    run(failure_detector, 1100, 2300, 3, deaf_to=(2,))
    failure_detector.record_power_off(2, Boot(1, 2), 2300)
    failure_detector.tick(2350, TIMERS.beat_ms + 1)
    assert (2500, 2, Reach.DOWN) not in run(failure_detector, 2400, 2600, 3, deaf_to=(2,))


def test_first_silent_peer_waits_two_beats_for_others() -> None:
    failure_detector = detector(2, 3, 4)
    run(failure_detector, 1100, 1200, 3, 4, deaf_to=(2,))
    assert run(failure_detector, 1300, 4400, 4, deaf_to=(2, 3))[-2:] == [
        (4300, 2, Reach.DOWN),
        (4300, 3, Reach.DOWN),
    ]
    failure_detector = detector(2, 3, 4)
    run(failure_detector, 1100, 3000, 3, 4, deaf_to=(2,))
    downs = [s for s in run(failure_detector, 3100, 7000, 4, deaf_to=(2, 3)) if s[2] is Reach.DOWN]
    assert downs == [(4300, 2, Reach.DOWN), (6100, 3, Reach.DOWN)]


def test_late_heartbeats_lengthen_the_timers_until_calm() -> None:
    failure_detector = detector(2, 3)
    for late in range(DOUBT_MAX + 3):
        failure_detector.tick(1100 + late, TIMERS.beat_ms + 1)
    assert failure_detector.score == DOUBT_MAX
    hear(failure_detector, 1200, 2, 3)
    for second in range(1, DOUBT_MAX + 1):
        now_ms = 1200 + second * (CALM_MS + 1)
        hear(failure_detector, now_ms, 2, 3)
        reported = failure_detector.tick(now_ms, 0)
        assert Doubt(DOUBT_MAX - second, 0) in reported


def test_a_doubtful_node_suspects_later() -> None:
    failure_detector = detector(2, 3)
    failure_detector.tick(1050, TIMERS.beat_ms + 1)
    assert failure_detector.score == 1
    hear(failure_detector, 1060, 3)
    assert states(failure_detector.tick(2040, 0)) == []


def test_node_unheard_by_most_doubts_itself() -> None:
    failure_detector = detector(2, 3, 4)
    hear(failure_detector, 1100, 2, 3, 4, deaf_to=(1,))
    failure_detector.tick(1100, 0)
    assert failure_detector.score == 1
    pair = detector(2)
    hear(pair, 1100, 2, deaf_to=(1,))
    pair.tick(1100, 0)
    assert pair.score == 0


def test_pressure_raises_self_doubt() -> None:
    failure_detector = detector(2, 3)
    failure_detector.record_pressure(95)
    failure_detector.tick(1100, 0)
    assert failure_detector.score == 1


def test_long_stall_delays_all_verdicts() -> None:
    failure_detector = detector(2, 3)
    reported = failure_detector.tick(6000, 2000)
    assert states(reported) == []
    assert Doubt(1, 6000 + TIMERS.down_ms) in reported
    assert failure_detector.row.doubtful
    assert run(failure_detector, 6100, 8900) == []
    later = run(failure_detector, 9000, 12_000)
    assert (9000, 2, Reach.SUSPECT) in later
    assert not failure_detector.row.doubtful


def test_without_real_time_the_times_of_standard_hold_at_least() -> None:
    failure_detector = detector(2, timers=PROFILES["fast"], realtime=False)
    assert (failure_detector.timers.suspect_ms, failure_detector.timers.down_ms) == (1000, 3000)
    failure_detector = detector(2, timers=PROFILES["wan"], realtime=False)
    assert failure_detector.timers.down_ms == 10_000


def test_changed_rows_are_reported_together_and_sorted() -> None:
    failure_detector = detector(2, 3)
    failure_detector.rows_due(5000)
    failure_detector.store_row(Reachability(3, Boot(1, 3), 2, 0b0110, False), 5000)
    failure_detector.store_row(Reachability(2, Boot(1, 2), 2, 0b1010, False), 5004)
    assert failure_detector.rows_due(5009) == []
    (frame,) = failure_detector.rows_due(5010)
    assert isinstance(frame, Rows)
    assert [row.node for row in frame.rows] == [1, 2, 3]
    assert failure_detector.rows_due(9000) == []


def test_old_or_equal_row_is_not_reported() -> None:
    failure_detector = detector(2, 3)
    failure_detector.store_row(Reachability(3, Boot(1, 3), 9, 0b0110, False), 5000)
    failure_detector.rows_due(5010)
    failure_detector.store_row(Reachability(3, Boot(1, 3), 8, 0b0010, False), 5020)
    failure_detector.store_row(Reachability(3, Boot(0, 9), 99, 0b0010, False), 5020)
    failure_detector.store_row(Reachability(3, Boot(1, 3), 10, 0b0110, False), 5020)
    failure_detector.store_row(Reachability(9, Boot(1, 9), 10, 0b0110, False), 5020)
    assert failure_detector.rows_due(9000) == []
    assert failure_detector.health_of[3].row == Reachability(3, Boot(1, 3), 10, 0b0110, False)


def test_own_row_drops_a_silent_or_ended_node() -> None:
    failure_detector = detector(2, 3)
    assert failure_detector.row.hears == 0b1100
    run(failure_detector, 1100, 4000, 3)
    assert failure_detector.row.hears == 0b1100
    run(failure_detector, 4100, 4100, 3)
    assert failure_detector.row.hears == 0b1000
    reported = failure_detector.record_exit(failure_detector.health_of[3], ReachReason.LEFT, 4150)
    assert failure_detector.row.hears == 0
    assert [type(frame) for frame in reported] == [Rows, PeerState]


def test_known_death_is_reported_after_silence() -> None:
    failure_detector = detector(2, 3)
    run(failure_detector, 1100, 5000, 3, deaf_to=(2,))
    reported = failure_detector.record_exit(failure_detector.health_of[2], ReachReason.DIED, 5000)
    assert [(f.reach, f.why) for f in reported if isinstance(f, PeerState)] == [
        (Reach.DOWN, ReachReason.DIED)
    ]
    assert failure_detector.record_exit(failure_detector.health_of[2], ReachReason.DIED, 5001) == []
