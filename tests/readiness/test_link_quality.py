"""Which counters of a link mean loss or a wrong MTU."""

import pytest

from pcsx.readiness.link_quality import LinkQuality
from pcsx.ring.config import PROFILES, Address
from pcsx.ring.transport.links import Link


def verdicts(losses=(), sizes=()) -> list[bool]:
    """Return whether a fault is reported after each look: by lost heartbeats, or by sizes."""
    quality = LinkQuality()
    received = 0
    reported = []
    for look, (lost, (size, route_size)) in enumerate(
        zip(losses or [0] * len(sizes), sizes or [(1432, 1472)] * len(losses), strict=True)
    ):
        received += 50 - lost
        counters = {"beats_expected": 50 * (look + 1), "beats_received": received}
        link = counters | {"size": size, "route_size": route_size}
        quality.observe(link, PROFILES["standard"], 5000 * look)
        reported.append(quality.is_lossy if losses else quality.drops_large_packets)
    return reported


def test_lasting_loss_is_reported_until_it_has_ended():
    assert verdicts([0, 25, 5, 25, 0, 0, 0]) == [False, False, False, True, True, True, False]


@pytest.mark.parametrize("losses", [[0, 0, 20, 20, 0, 0, 0], [1] * 10])
def test_short_outage_or_rare_loss_is_not_reported(losses):
    assert not any(verdicts(losses))


def test_heartbeats_that_are_read_out_of_order_are_not_lost():
    link = Link(0, Address("192.0.2.1", 5450), 0)
    for number in (7, 10, 8, 9, 11, 11, 13):
        link.record_heartbeat(
            number=number, sent_ms=0, echo_ms=0, held_ms=0, reaches=True, size=0, now_ms=0
        )
    assert link.beats_expected - link.beats_received == 1


def test_jumbo_frames_that_stop_arriving_are_reported_until_the_mtu_is_lowered():
    assert verdicts(sizes=[(8932, 8972), (1432, 8972), (1432, 1472)]) == [False, True, False]


def test_jumbo_frames_that_never_arrived_are_reported_after_three_probes():
    assert verdicts(sizes=[(1432, 8972)] * 7) == [False] * 6 + [True]


def test_small_mtu_that_the_kernel_knows_is_not_reported():
    relearned = [(1200, 1472)] * 2  # the kernel forgets a router's report after ten minutes
    assert not any(verdicts(sizes=[(1200, 1392)] * 8 + relearned + [(1200, 1392)]))


def test_size_probes_that_a_lossy_link_loses_are_no_mtu_fault():
    quality = LinkQuality()
    for look in range(10):
        link = {"beats_expected": 50 * look, "beats_received": 25 * look, "size": 1200}
        quality.observe(link | {"route_size": 1472}, PROFILES["standard"], 5000 * look)
    assert quality.is_lossy and not quality.drops_large_packets
