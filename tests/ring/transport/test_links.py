"""Link selection prefers links that work both ways, then priority, low loss and low latency."""

from functools import partial

from pcsx.ring.config import PROFILES, Address
from pcsx.ring.transport.links import SIZE_HELD_MS, SIZE_PROBE_BEATS, Link, PeerLinks
from pcsx.ring.transport.packets import PACKET_SIZES


def paths(*priorities: int) -> PeerLinks:
    addresses = tuple(Address(f"10.{n}.0.1", 5450) for n in range(len(priorities)))
    peer_links = PeerLinks(addresses, priorities)
    for link in peer_links.links:
        link.heard_ms = 1000
        link.reaches = True
    return peer_links


def beat(link: Link, number: int, now_ms: int, *, rtt_ms: int = 1) -> None:
    link.heard_ms = now_ms
    link.record_heartbeat(
        number=number,
        sent_ms=now_ms,
        echo_ms=now_ms - rtt_ms,
        held_ms=0,
        reaches=True,
        size=1200,
        now_ms=now_ms,
    )


def test_the_first_of_equal_links_is_the_best() -> None:
    assert paths(0, 0, 0).best(1000, 500).index == 0


def test_priority_outweighs_everything_but_silence() -> None:
    peer_links = paths(0, 5)
    for number in range(1, 40):
        beat(peer_links.links[1], 3 * number, 1000, rtt_ms=80)
        beat(peer_links.links[0], number, 1000)
    assert peer_links.best(1000, 500).index == 1
    assert peer_links.best(2000, 500).index == 1, "both are silent"
    peer_links.links[0].heard_ms = 2000
    assert peer_links.best(3000, 1500).index == 0


def test_link_without_reach_to_the_peer_is_not_the_best() -> None:
    peer_links = paths(9, 0)
    peer_links.links[0].reaches = False
    assert peer_links.best(1000, 500).index == 1


def test_of_equal_priorities_the_cleaner_link_is_the_best_then_the_quicker() -> None:
    peer_links = paths(0, 0)
    for number in range(1, 60):
        beat(peer_links.links[0], 2 * number, 1000)
        beat(peer_links.links[1], number, 1000, rtt_ms=30)
    assert peer_links.best(1000, 500).index == 1
    peer_links = paths(0, 0)
    for number in range(1, 60):
        beat(peer_links.links[0], number, 1000, rtt_ms=30)
        beat(peer_links.links[1], number, 1000)
    assert peer_links.best(1000, 500).index == 1


def test_the_measured_loss_approaches_the_true_one_and_returns_to_nothing() -> None:
    link = paths(0).links[0]
    for number in range(1, 400):
        beat(link, 2 * number, 1000)
    assert 0.4 < link.loss / 65536 < 0.6
    for number in range(1000, 1400):
        beat(link, number, 1000)
    assert link.loss / 65536 < 0.01


def test_round_trip_excludes_the_time_at_the_peer() -> None:
    link = paths(0).links[0]
    for number in range(1, 80):
        link.record_heartbeat(
            number=number, sent_ms=7, echo_ms=1000, held_ms=90, reaches=True, size=0, now_ms=1102
        )
    assert link.rtt_ms8 // 8 == 12


def test_a_late_heartbeat_does_not_turn_the_echo_back() -> None:
    link = paths(0).links[0]
    beat(link, 10, 1000)
    link.record_heartbeat(
        number=9, sent_ms=900, echo_ms=0, held_ms=0, reaches=True, size=0, now_ms=1001
    )
    assert (link.number, link.echo_ms) == (10, 1000)


def test_packet_size_follows_the_peers_report() -> None:
    link = paths(0).links[0]
    for reported, size in ((0, 1200), (1432, 1432), (8932, 8932), (1500, 1432), (0, 1200)):
        link.record_heartbeat(
            number=1, sent_ms=1, echo_ms=0, held_ms=0, reaches=True, size=reported, now_ms=1
        )
        assert link.size == size


def test_a_probe_comes_again_before_the_size_is_forgotten_in_every_profile() -> None:
    for profile in PROFILES.values():
        assert SIZE_PROBE_BEATS * profile.calm_ms < SIZE_HELD_MS


def test_one_lost_heartbeat_in_forty_marks_a_lossy_link() -> None:
    link = paths(0).links[0]
    hear = partial(
        link.record_heartbeat, sent_ms=1, echo_ms=0, held_ms=0, reaches=True, size=0, now_ms=1
    )
    hear(number=1)
    assert not link.is_lossy
    hear(number=3)
    assert link.is_lossy
    for number in range(4, 60):
        hear(number=number)
    assert not link.is_lossy


def test_the_largest_packet_is_remembered_for_a_while_only() -> None:
    link = paths(0).links[0]
    link.record_size(8932, 1000)
    link.record_size(1432, 1000 + SIZE_HELD_MS)
    assert link.size_heard == 8932
    link.record_size(1432, 1001 + SIZE_HELD_MS)
    assert link.size_heard == 1432


def test_every_larger_size_is_probed_now_and_then_and_the_first_never() -> None:
    sizes = [paths(0, 0).links[1].probe_size(number) for number in range(1000)]
    assert {size: sizes.count(size) for size in set(sizes)} == {
        0: 960,
        PACKET_SIZES[1]: 20,
        PACKET_SIZES[2]: 20,
    }
