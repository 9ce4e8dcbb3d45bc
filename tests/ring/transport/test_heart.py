"""Hearts on an in-memory network: which nodes are reported up or down, how soon, and why."""

import json
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest

from pcsx.ring.config import PROFILES, Address, RingConfig, next_lineage
from pcsx.ring.transport.death_notice import panic_key, seal_panic_notice
from pcsx.ring.transport.first_trust import public_of
from pcsx.ring.transport.frames import (
    Armed,
    AskStats,
    Boot,
    Doubt,
    Farewell,
    Guard,
    HeartStats,
    PeerMessage,
    PeerState,
    Pulse,
    Reach,
    ReachReason,
    RefusedByPeer,
    Rows,
    Transmit,
    Unconfigure,
    Watch,
)
from pcsx.ring.transport.heart_port import Datagram, SendDatagram
from pcsx.ring.transport.heartbeats import NEWS_BEATS
from pcsx.ring.transport.packets import BEAT, FLAGS_AT, INIT, MAGIC, QUIET, TYPE_AT
from tests.ring.network import PSK, Network, now_at, ring_of, secret_of, with_options


def settled(count: int, **options: Any) -> Network:
    """Return a network of *count* nodes that have all found one another."""
    links = options.pop("links", 1)
    profile = options.pop("profile", "standard")
    network = Network(ring_of(count, links=links, profile=profile), **options)
    network.run(3000)
    for node in network.sites:
        for peer in network.sites:
            if peer != node:
                state = network.state(node, peer)
                assert state is not None and state.reach is Reach.UP
    return network


def stats(network: Network, node: int) -> Any:
    network.tell(node, AskStats())
    return json.loads(network.reported(node, HeartStats)[-1][1].text)


def forget(network: Network) -> None:
    for site in network.sites.values():
        site.reported.clear()


# --- life and death -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("count", "profile"),
    [(2, "standard"), (3, "standard"), (5, "standard"), (16, "standard"), (3, "fast"), (3, "wan")],
)
def test_a_killed_node_is_down_at_all_others_within_the_times_of_the_profile(
    count: int, profile: str
) -> None:
    network = settled(count, profile=profile)
    timers = PROFILES[profile].scaled(count)
    network.kill(count)
    killed = network.now
    network.run(timers.down_ms + 2 * timers.beat_ms)
    for node in range(1, count):
        at, state = [(at, s) for at, s in network.reported(node, PeerState) if s.node == count][-1]
        assert (state.reach, state.why) == (Reach.DOWN, ReachReason.SILENCE)
        assert timers.down_ms - timers.beat_ms <= at - killed <= timers.down_ms + timers.beat_ms


def test_two_nodes_that_die_at_once_go_down_at_once() -> None:
    network = settled(5)
    network.kill(4)
    network.run(60)
    network.kill(5)
    network.run(3500)
    downs = [at for at, s in network.reported(1, PeerState) if s.reach is Reach.DOWN]
    assert len(downs) == 2 and len(set(downs)) == 1


def test_loss_of_a_fifth_of_packets_takes_no_node_down() -> None:
    network = Network(ring_of(3), loss=0.2, seed=3)
    network.run(600_000)
    for node in network.sites:
        assert all(s.reach is not Reach.DOWN for _, s in network.reported(node, PeerState))
        assert {s.node for _, s in network.reported(node, PeerState) if s.reach is Reach.UP} == (
            {1, 2, 3} - {node}
        )


def test_the_same_seed_gives_the_same_packets_and_frames() -> None:
    def run_once() -> Any:
        network = Network(ring_of(3), loss=0.1, seed=11, delay_ms=(0, 40))
        network.record = True
        network.run(4000)
        network.kill(2)
        network.run(4000)
        return network.wire, network.sites[1].reported

    assert run_once() == run_once()


def test_a_quiet_cluster_sends_no_frames_to_the_brain() -> None:
    network = settled(3)
    network.run(2000)
    forget(network)
    network.run(60_000)
    assert all(site.reported == [] for site in network.sites.values())


@pytest.mark.parametrize("node", [1, 3])
@pytest.mark.parametrize(("away_ms", "within_ms"), [(1100, 300), (0, 1300)])
def test_restarted_node_ends_its_earlier_boot_as_soon_as_that_is_silent(
    node: int, away_ms: int, within_ms: int
) -> None:
    network = settled(3)
    old = network.sites[node].boot
    network.kill(node)
    network.run(away_ms)
    forget(network)
    started = network.now
    new = network.boot(node, 2).boot
    network.run(2000)
    for peer in {1, 2, 3} - {node}:
        states = [s for s in network.states(peer, node) if s.reach is not Reach.SUSPECT]
        assert [(s.reach, s.why, s.boot) for s in states] == [
            (Reach.DOWN, ReachReason.REBOOTED, old),
            (Reach.UP, ReachReason.HEARD, new),
        ]
        assert network.reported(peer, PeerState)[-1][0] - started < within_ms


def test_farewell_counts_at_once_and_the_boot_may_return() -> None:
    network = settled(3)
    forget(network)
    network.tell(2, Farewell())
    network.run(10)
    state = network.state(1, 2)
    assert state is not None and (state.reach, state.why) == (Reach.DOWN, ReachReason.LEFT)
    network.run(5000)
    assert len(network.states(1, 2)) == 1
    network.tell(2, Unconfigure())
    network.configure(2, network.config)
    network.run(2000)
    state = network.state(1, 2)
    assert state is not None and (state.reach, state.boot) == (Reach.UP, network.sites[2].boot)
    assert network.state(2, 1) is not None


def test_a_farewell_comes_through_where_every_third_packet_is_lost() -> None:
    network = settled(3, loss=0.33, seed=5)
    network.tell(2, Farewell())
    network.run(1500)
    for node in (1, 3):
        state = network.state(node, 2)
        assert state is not None and state.why is ReachReason.LEFT


def test_farewell_is_complete_before_the_ring_is_left() -> None:
    network = settled(2)
    network.cut(2, 1)
    network.tell(2, Farewell(), Unconfigure())
    network.run(150)
    network.heal()
    network.run(1000)
    state = network.state(1, 2)
    assert state is not None and state.why is ReachReason.LEFT
    assert network.sites[2].bound == () and network.sites[2].heart.deadline_ms is None


def test_a_death_notice_ends_only_its_own_boot_at_once() -> None:
    network = settled(3)
    dead = network.kill(2)
    forget(network)
    network.send_will(2)
    network.run(5)
    assert [(s.reach, s.why, s.boot) for s in network.states(1, 2)] == [
        (Reach.DOWN, ReachReason.DIED, dead.boot)
    ]
    network.boot(2, 2)
    network.run(500)
    network.sites[2].notices = dead.notices
    now = network.sites[2]
    now.alive = False
    network.send_will(2)
    now.alive = True
    network.run(1000)
    state = network.state(1, 2)
    assert state is not None and (state.reach, state.boot) == (Reach.UP, now.boot)


def test_death_notice_is_stored_before_the_first_packet() -> None:
    network = Network(ring_of(2), delay_ms=(10, 10))
    while network.state(1, 2) is None:
        network.run(1)
    assert network.state(2, 1) is None
    network.kill(2)
    network.send_will(2)
    network.run(11)
    state = network.state(1, 2)
    assert state is not None and state.why is ReachReason.DIED


def test_a_boot_does_not_return_after_its_death_notice() -> None:
    network = settled(2)
    site = network.kill(2)
    network.send_will(2)
    network.run(50)
    forget(network)
    site.alive = True
    network.configure(2, network.config)
    network.run(5000)
    assert network.states(1, 2) == []


def test_panic_notice_counts_at_once_and_only_once() -> None:
    network = settled(3)
    dead = network.kill(2)
    forget(network)
    before = network.now
    reported = network.panic(2)
    network.run(5)
    for node in (1, 3):
        ((at, state),) = network.reported(node, PeerState)
        assert (state.reach, state.why, state.boot) == (Reach.DOWN, ReachReason.PANIC, dead.boot)
        assert at - before <= 2
    drops = stats(network, 1)["drop"].get("session", 0)
    for target, data in reported:
        network.deliver(2, target, 0, data)
    network.run(5)
    assert len(network.states(1, 2)) == 1, "a replay says nothing"
    assert stats(network, 1)["drop"]["session"] == drops + 1
    network.boot(2, 2)
    network.run(1000)
    for target, data in reported:
        network.deliver(2, target, 0, data)
    network.run(100)
    state = network.state(1, 2)
    assert state is not None and (state.reach, state.boot.counter) == (Reach.UP, 2)


def test_foreign_panic_notice_is_ignored() -> None:
    network = settled(3)
    forget(network)
    notices = network.sites[2].notices
    assert notices is not None
    boot = notices.boot
    for will in notices.notices:
        to = network.where[will.addresses[0]][0]
        other = Boot(boot.counter + 1, boot.nonce)
        key = panic_key(will.key)
        session = will.session
        for forged in (
            seal_panic_notice(key=key, session=session, boot=other),
            seal_panic_notice(key=key, session=session ^ 1, boot=boot),
            seal_panic_notice(key=will.key, session=session, boot=boot),
            seal_panic_notice(key=bytes(32), session=session, boot=boot),
        ):
            network.deliver(2, to, 0, forged)
    network.run(3000)
    assert network.reported(1, PeerState) == [] and network.reported(3, PeerState) == []
    drops = stats(network, 1)["drop"]
    assert drops["seal"] == 2 and drops["session"] == 2


def test_panic_notice_of_a_replaced_session_counts() -> None:
    network = settled(2)
    old = network.sites[2].notices
    network.configure(1, network.config, (bytes(reversed(PSK)), PSK))
    network.configure(2, network.config, (bytes(reversed(PSK)), PSK))
    network.run(500)
    assert network.sites[2].notices != old, "the session is another"
    network.kill(2)
    network.sites[2].notices = old  # the file on the disk may be that much older
    network.panic(2)
    network.run(5)
    state = network.state(1, 2)
    assert state is not None and state.why is ReachReason.PANIC


# --- stalls, links, brains ------------------------------------------------------------------------


def test_stalled_node_accuses_no_peer() -> None:
    network = settled(3)
    forget(network)
    network.stall(1, 2500)
    network.cut(2, 1)
    network.cut(3, 1)
    network.run(2500 + 2900)
    doubt = network.reported(1, Doubt)[0][1]
    assert doubt.score > 0 and doubt.silent_until_ms > 0
    assert network.reported(1, PeerState) == []
    assert any(
        row.doubtful for _, rows in network.reported(2, Rows) for row in rows.rows if row.node == 1
    )


def test_beats_that_were_missed_are_counted_with_their_time_and_delay() -> None:
    network = settled(3)
    assert stats(network, 1)["schedmiss"]["count"] == 0
    stalled = network.now
    network.stall(1, 1500)
    network.run(3000)
    missed = stats(network, 1)["schedmiss"]
    assert missed["count"] == len(missed["last"]) == 1
    (last,) = missed["last"]
    assert last["timestamp"] == stalled + 1500
    assert 1000 <= last["delay"] == missed["worst"] <= 1500
    assert stats(network, 2)["schedmiss"]["count"] == 0


def test_a_node_that_stalls_for_less_than_down_stays_in() -> None:
    network = settled(3)
    forget(network)
    network.stall(2, 2500)
    network.run(20_000)
    assert all(
        s.reach is not Reach.DOWN for n in network.sites for _, s in network.reported(n, PeerState)
    )
    assert network.sites[1].heart.deadline_ms is not None


def test_a_node_that_a_third_node_hears_is_not_down() -> None:
    network = settled(3)
    forget(network)
    network.cut(2, 1)
    network.run(20_000)
    assert [s.reach for s in network.states(1, 2)] == [Reach.SUSPECT]
    assert network.states(2, 1) == []
    rows = {row.node: row.hears for row in network.reported(3, Rows)[-1][1].rows}
    assert rows == {1: 1 << 3, 2: 1 << 1 | 1 << 3, 3: 1 << 1 | 1 << 2}
    network.heal()
    network.run(1000)
    assert network.states(1, 2)[-1].reach is Reach.UP
    network.kill(2)
    network.run(3300)
    assert network.states(1, 2)[-1].reach is Reach.DOWN


def test_a_pair_whose_path_is_cut_one_way_is_down_on_the_deaf_side_only() -> None:
    network = settled(2)
    forget(network)
    network.cut(2, 1)
    network.run(5000)
    assert network.states(1, 2)[-1].reach is Reach.DOWN
    assert network.states(2, 1) == []


def test_a_cut_of_the_network_is_one_cut_on_each_side() -> None:
    network = settled(5)
    forget(network)
    for a in (1, 2):
        for b in (3, 4, 5):
            network.cut(a, b)
            network.cut(b, a)
    network.run(4000)
    for node, others in ((1, {3, 4, 5}), (4, {1, 2})):
        downs = [
            (at, s.node) for at, s in network.reported(node, PeerState) if s.reach is Reach.DOWN
        ]
        assert {peer for _, peer in downs} == others
        assert len({at for at, _ in downs}) == 1
    network.heal()
    network.run(1500)
    assert all(network.states(1, peer)[-1].reach is Reach.UP for peer in (3, 4, 5))


def test_node_with_a_hung_brain_is_suspect_then_down() -> None:
    network = settled(3)
    forget(network)
    network.sites[3].brain_alive = False
    stopped = network.now
    network.run(40_000)
    frames = [(s.reach, s.why) for s in network.states(1, 3)]
    assert frames == [(Reach.SUSPECT, ReachReason.BRAIN), (Reach.DOWN, ReachReason.BRAIN)]
    times = [at - stopped for at, _ in network.reported(1, PeerState)]
    assert 4000 <= times[0] <= 5200 and 29_000 <= times[1] <= 30_300
    network.sites[3].brain_alive = True
    network.run(1000)
    assert network.states(1, 3)[-1].reach is Reach.UP


def test_the_watchdog_is_petted_only_while_the_brain_moves() -> None:
    network = settled(2, watchdog_ms=5000)
    site = network.sites[1]
    assert not site.petted
    network.tell(1, Guard(Watch.PET))
    assert network.reported(1, Armed)[-1][1] == Armed(5000)
    network.run(1000)
    assert site.petted and network.now - site.petted[-1] <= 500
    site.brain_alive = False
    stopped = network.now
    network.run(20_000)
    assert site.petted[-1] - stopped <= 2500


def test_biting_watchdog_is_not_petted_and_only_the_brain_disarms_it() -> None:
    network = settled(2, watchdog_ms=5000)
    site = network.sites[1]
    network.tell(1, Guard(Watch.PET))
    network.run(1000)
    network.tell(1, Guard(Watch.BITE))
    stopped = network.now
    network.run(2000)
    assert site.petted[-1] <= stopped
    network.tell(1, Guard(Watch.PET))
    network.run(1000)
    assert site.petted[-1] > stopped + 2000
    network.tell(1, Unconfigure())
    assert not site.disarmed
    network.tell(1, Guard(Watch.DISARM))
    assert site.disarmed == [network.now]


def test_without_real_time_the_standard_timers_are_the_lower_bound() -> None:
    network = settled(3, profile="fast", realtime=False)
    network.kill(3)
    network.run(2800)
    assert network.states(1, 3)[-1].reach is Reach.SUSPECT
    network.run(400)
    assert network.states(1, 3)[-1].reach is Reach.DOWN


def test_the_loss_of_one_of_two_links_changes_nothing_and_messages_take_the_other() -> None:
    network = settled(2, links=2)
    forget(network)
    network.cut(1, 2, link=0)
    network.cut(2, 1, link=0)
    network.run(5000)
    assert network.reported(1, PeerState) == []
    network.tell(1, Transmit((2,), b"over there"))
    network.run(10)
    assert [frame.payload for _, frame in network.reported(2, PeerMessage)] == [b"over there"]


def test_of_eight_links_the_last_one_left_carries_all() -> None:
    network = settled(2, links=8)
    forget(network)
    for link in range(7):
        network.cut(1, 2, link=link)
        network.cut(2, 1, link=link)
    network.run(10_000)
    assert network.reported(1, PeerState) == []
    network.tell(1, Transmit((2,), b"over there"))
    network.run(10)
    assert [frame.payload for _, frame in network.reported(2, PeerMessage)] == [b"over there"]
    assert len(stats(network, 1)["peers"]["2"]["links"]) == 8


def test_a_link_that_carries_one_way_is_not_chosen() -> None:
    network = settled(2, links=2)
    network.cut(1, 2, link=0)
    network.run(3000)
    network.tell(1, Transmit((2,), b"x"))
    network.run(10)
    assert network.reported(2, PeerMessage) != []


def test_the_link_with_the_higher_priority_carries_the_messages() -> None:
    config = with_options(ring_of(2, links=2), link1_priority="10")
    network = Network(config)
    network.run(3000)
    network.record = True
    network.tell(1, Transmit((2,), b"x" * 300))
    assert {link for source, _, link, _ in network.wire if source == 1} == {1}


def test_each_link_counts_the_bytes_of_its_sessions() -> None:
    network = settled(2, links=2, delay_ms=(0, 0))
    before = stats(network, 1)["peers"]["2"]["links"]
    network.record = True
    network.cut(2, 1, link=1)
    network.tell(1, Transmit((2,), b"x" * 3000))
    network.run(1000)
    for number, link in enumerate(stats(network, 1)["peers"]["2"]["links"]):
        sent = sum(len(data) for source, _, at, data in network.wire if (source, at) == (1, number))
        came = sum(len(data) for source, _, at, data in network.wire if (source, at) == (2, number))
        assert sent > 0 and link["sent_bytes"] - before[number]["sent_bytes"] == sent
        received = link["received_bytes"] - before[number]["received_bytes"]
        assert received == (0 if number == 1 else came)


def test_link_with_a_new_address_keeps_its_counters() -> None:
    network = settled(2)
    before = stats(network, 1)["peers"]["2"]["links"][0]
    moved = replace(network.config.node(2), addresses=(Address("10.0.9.2", 5450),))
    network.configure(1, replace(network.config, nodes=(network.config.node(1), moved)))
    after = stats(network, 1)["peers"]["2"]["links"][0]
    assert after["address"] == "10.0.9.2 5450"
    assert after["sent_bytes"] >= before["sent_bytes"] > 0
    assert after["received_bytes"] >= before["received_bytes"] > 0


# --- messages -------------------------------------------------------------------------------------


def test_a_megabyte_arrives_whole_and_small_messages_share_a_packet() -> None:
    network = settled(3)
    large = network.random.randbytes(1 << 20)
    network.tell(1, Transmit((2, 3), large))
    network.run(2000)
    for node in (2, 3):
        heard = [frame for _, frame in network.reported(node, PeerMessage)]
        assert heard == [PeerMessage(1, network.sites[1].boot, large)]
    forget(network)
    network.record = True
    network.tell(1, *(Transmit((2,), b"%d" % number) for number in range(5)))
    assert len(network.wire) == 1
    network.run(10)
    assert [frame.payload for _, frame in network.reported(2, PeerMessage)] == [
        b"0",
        b"1",
        b"2",
        b"3",
        b"4",
    ]


def test_a_path_that_swallows_large_packets_still_carries_large_messages() -> None:
    network = Network(ring_of(2))
    network.size_max = 1300
    network.run(15_000)
    network.tell(1, Transmit((2,), bytes(100_000)))
    network.run(1000)
    assert [len(frame.payload) for _, frame in network.reported(2, PeerMessage)] == [100_000]


def test_lost_size_probes_do_not_make_a_link_lossy() -> None:
    network = settled(2)
    network.size_max = 1300
    network.run(60_000)
    assert stats(network, 1)["peers"]["2"]["links"][0]["loss_percent"] == 0


def test_new_limit_of_the_packet_size_is_found() -> None:
    network = settled(2)
    network.size_max = 1300
    network.run(40_000)
    network.tell(1, Transmit((2,), bytes(100_000)))
    network.run(1000)
    assert [len(frame.payload) for _, frame in network.reported(2, PeerMessage)] == [100_000]


def test_incomplete_large_messages_are_dropped_in_time() -> None:
    network = settled(2, loss=0.05)
    for _ in range(6):
        network.tell(1, Transmit((2,), bytes(400_000)))
    network.run(1000)
    peer = network.sites[2].heart.ring.peers[1]
    assert peer.assembly.size > 0
    network.run(10_000)
    assert peer.assembly.size == 0 and not peer.assembly


# --- strangers, replays, refusals -----------------------------------------------------------------


def test_packets_that_come_again_change_nothing() -> None:
    network = Network(ring_of(3))
    network.record = True
    network.run(3000)
    network.tell(1, Transmit((2, 3), b"once"))
    network.run(100)
    network.record = False
    forget(network)
    for source, target, link, data in network.wire:
        network.deliver(source, target, link, data)
    network.run(500)
    assert all(site.reported == [] for site in network.sites.values())
    assert stats(network, 2)["drop"]["replay"] > 40


def test_packets_of_an_earlier_boot_are_ignored() -> None:
    network = Network(ring_of(3))
    network.record = True
    network.run(3000)
    network.record = False
    for node in (1, 2, 3):
        network.kill(node)
        network.boot(node, 2)
    network.run(5000)
    forget(network)
    for source, target, link, data in network.wire:
        network.deliver(source, target, link, data)
    network.run(5000)
    assert all(site.reported == [] for site in network.sites.values())


def test_replayed_calls_do_not_revive_a_lost_peer() -> None:
    network = Network(ring_of(2))
    network.record = True
    network.run(3000)
    network.kill(1)
    network.kill(2)
    network.boot(2, 2)
    forget(network)
    for source, target, link, data in network.wire:
        if target == 2:
            network.deliver(source, target, link, data)
    network.run(10_000)
    assert network.reported(2, PeerState) == []


def test_garbled_packets_change_nothing_but_a_counter() -> None:
    network = Network(ring_of(3), seed=9)

    def garbled(effect: SendDatagram, source: int, target: int) -> Iterator[bytes]:
        yield effect.data
        bad = bytearray(effect.data)
        bad[network.random.randrange(len(bad))] ^= 1 << network.random.randrange(8)
        yield bytes(bad)
        yield effect.data[: network.random.randrange(len(effect.data))]

    network.run(10)
    network.tamper = garbled
    network.run(5000)
    for node in network.sites:
        assert [s.reach for _, s in network.reported(node, PeerState)] == [Reach.UP, Reach.UP]
        assert stats(network, node)["drop"]["seal"] > 10


def test_noise_never_raises_and_is_counted() -> None:
    network = settled(2)
    heart = network.sites[1].heart
    source = network.config.node(2).addresses[0]
    for size in (0, 1, 15, 31, 32, 40, 100, 200):
        for kind in range(40):
            noise = bytes([MAGIC, kind]) + network.random.randbytes(size)
            assert heart.step(Datagram(0, source, noise), now_at(network.now)) == []
    assert sum(stats(network, 1)["drop"].values()) == 8 * 40


@pytest.mark.parametrize("moved", [1, 2])
def test_a_node_that_does_not_know_its_new_address_yet_is_heard_and_answered(moved: int) -> None:
    network = Network(ring_of(2), start=False)
    nodes = tuple(
        replace(node, addresses=(Address("10.9.0.9", 5450),)) if node.id == moved else node
        for node in network.config.nodes
    )
    network.boot(3 - moved, 1, config=replace(network.config, nodes=nodes))
    network.boot(moved, 1)
    network.run(200_000)
    for node in (1, 2):
        states = network.states(node, 3 - node)
        assert [state.reach for state in states] == [Reach.UP]


def test_without_the_key_there_is_no_session() -> None:
    network = Network(ring_of(2), start=False)
    network.boot(1, 1)
    network.boot(2, 1)
    network.configure(2, network.config)
    network.tell(2, Unconfigure())
    network.configure(2, network.config, psks=(b"another key that is 32 bytes lon",))
    network.run(5000)
    assert network.reported(1, PeerState) == [] and network.reported(2, PeerState) == []
    assert stats(network, 1)["drop"]["mac"] > 0


def test_new_cluster_key_loses_no_heartbeat() -> None:
    network = settled(3)
    old = bytes(range(32))
    new = bytes(range(32, 64))
    forget(network)
    for psks in ((old, new), (new, old), (new,)):
        for node in network.sites:
            network.configure(node, network.config, psks)
            network.run(300)
        network.run(2000)
    network.run(20_000)
    assert all(network.reported(node, PeerState) == [] for node in network.sites)
    network.kill(3)
    network.boot(3, 2)
    network.configure(3, network.config, (new,))
    network.run(1000)
    assert network.states(1, 3)[-1].reach is Reach.UP


@pytest.mark.parametrize("seed", range(8))
def test_a_new_session_may_begin_with_a_beat_that_was_read_late(seed: int) -> None:
    network = settled(3, seed=seed)
    forget(network)
    for number in range(20):
        network.quiet_late_ms = 200
        for node in network.sites:
            network.configure(
                node, network.config, (bytes([number]) * 32, bytes([number + 1]) * 32)
            )
            network.tell(node, Pulse())
            network.run(20)
        network.run(500)
        for node in network.sites:
            network.configure(node, network.config, (bytes([number + 1]) * 32,))
        network.run(1500)
    assert all(network.reported(node, PeerState) == [] for node in network.sites)


def test_renewed_sessions_cause_no_report() -> None:
    network = settled(2, loss=0.1)
    forget(network)
    first = network.sites[1].heart.ring.peers[2].association.current
    network.run(400_000)
    association = network.sites[1].heart.ring.peers[2].association
    assert association.current is not first
    assert len(association.channels) <= 2
    assert len(network.sites[1].heart.ring.directory) <= 4
    assert network.reported(1, PeerState) == []


def test_clone_of_a_node_gets_the_verdict_cloned() -> None:
    network = settled(3)
    running = network.sites[1]
    for counter, text in ((0, "run ID is 0, but at least"), (1, "another daemon is already")):
        network.kill(1)
        copy = network.boot(1, counter)
        network.run(3000)
        frames = [frame for _, frame in network.reported(1, RefusedByPeer)]
        assert {(t.node, t.verdict) for t in frames} == {(2, "CLONED"), (3, "CLONED")}
        assert all(text in t.reason for t in frames)
        assert copy.reported and network.reported(1, PeerState) == []
    state = network.state(2, 1)
    assert state is not None and state.boot == running.boot


def test_a_restored_node_that_is_called_is_refused_as_well() -> None:
    network = settled(2)
    network.kill(2)
    network.boot(2, 0)
    network.run(3000)
    assert [(t.node, t.verdict) for _, t in network.reported(2, RefusedByPeer)] == [(1, "CLONED")]
    assert network.reported(2, PeerState) == []


def test_a_boot_admitted_before_it_calls_is_no_clone_of_the_one_before() -> None:
    network = settled(2)
    network.kill(2)
    config = network.config
    nodes = (config.nodes[0], replace(config.nodes[1], boot=2))
    network.configure(1, replace(config, nodes=nodes))
    network.boot(2, 2)
    network.run(3000)
    assert network.reported(2, RefusedByPeer) == []
    state = network.state(1, 2)
    assert state is not None and state.boot.counter == 2


def test_boot_below_the_admitted_one_is_refused() -> None:
    config = ring_of(2)
    nodes = (config.nodes[0], replace(config.nodes[1], boot=7))
    network = Network(replace(config, nodes=nodes), start=False)
    network.boot(1, 1)
    network.boot(2, 6)
    network.run(2000)
    assert network.reported(1, PeerState) == []
    assert [t.verdict for _, t in network.reported(2, RefusedByPeer)] == ["CLONED"]


def with_boot_over(network: Network, node: int, boot: int) -> RingConfig:
    """Return the ring as it is once lives of *node* up to *boot* are on record as over."""
    nodes = tuple(replace(n, over=boot) if n.id == node else n for n in network.config.nodes)
    return replace(network.config, nodes=nodes)


@pytest.mark.parametrize("gone", [1, 2])
def test_an_ended_boot_is_always_refused_as_fenced(gone: int) -> None:
    other = 3 - gone
    network = Network(ring_of(2), start=False)
    network.boot(other, 1, config=with_boot_over(network, gone, 4))
    network.boot(gone, 4)
    network.run(3000)
    assert network.reported(other, PeerState) == []
    assert {(t.node, t.verdict) for _, t in network.reported(gone, RefusedByPeer)} == {
        (other, "FENCED")
    }
    network.kill(gone)
    network.boot(gone, 5)
    network.run(1000)
    state = network.state(other, gone)
    assert state is not None and (state.reach, state.boot.counter) == (Reach.UP, 5)


def test_ended_boot_that_is_heard_is_refused_and_down() -> None:
    network = settled(3)
    forget(network)
    for node in (1, 2):
        network.configure(node, with_boot_over(network, 3, 1))
    network.run(3000)
    for node in (1, 2):
        assert [state.reach for state in network.states(node, 3)] == [Reach.DOWN]
    frames = [t for _, t in network.reported(3, RefusedByPeer)]
    assert {(t.node, t.verdict) for t in frames} == {(1, "FENCED"), (2, "FENCED")}


def test_both_sides_report_another_lineage() -> None:
    network = Network(ring_of(2), start=False)
    network.boot(1, 1)
    network.boot(2, 1, config=replace(network.config, lineage=8))
    network.run(3000)
    for node in (1, 2):
        assert [t.verdict for _, t in network.reported(node, RefusedByPeer)] == ["LINEAGE"]
        assert network.reported(node, PeerState) == []


@pytest.mark.parametrize(("older", "newer"), [(1, 2), (2, 1)])
def test_older_generation_gets_the_verdict_superseded(older: int, newer: int) -> None:
    network = Network(ring_of(2), start=False)
    anew = next_lineage(network.config.lineage, bytes(7))
    network.boot(older, 1)
    network.boot(newer, 1, config=replace(network.config, lineage=anew))
    network.run(3000)
    assert {t.verdict for _, t in network.reported(older, RefusedByPeer)} == {"SUPERSEDED"}
    assert {t.verdict for _, t in network.reported(newer, RefusedByPeer)} == {"LINEAGE"}


def test_row_numbers_continue_in_a_new_lineage() -> None:
    network = settled(2)
    reported = max(
        row.seq for _, rows in network.reported(1, Rows) for row in rows.rows if row.node == 1
    )
    forget(network)
    anew = replace(network.config, lineage=next_lineage(network.config.lineage, bytes(7)))
    for node in (1, 2):
        network.configure(node, anew)
    network.run(3000)
    later = [row.seq for _, rows in network.reported(1, Rows) for row in rows.rows if row.node == 1]
    assert later and min(later) > reported


@pytest.mark.parametrize("gone", [1, 3])
def test_removed_node_gets_the_verdict_and_stays_out(gone: int) -> None:
    network = settled(3)
    forget(network)
    config = network.config
    rest = replace(config, nodes=tuple(node for node in config.nodes if node.id != gone))
    for node in {1, 2, 3} - {gone}:
        network.configure(node, rest)
    network.run(100)
    assert network.states(2, gone)[-1].why is ReachReason.REMOVED
    assert {t.verdict for _, t in network.reported(gone, RefusedByPeer)} == {"REMOVED"}
    forget(network)
    network.kill(gone)
    network.boot(gone, 2)
    network.run(3000)
    assert {t.verdict for _, t in network.reported(gone, RefusedByPeer)} == {"REMOVED"}
    assert network.states(2, gone) == []


def test_a_node_that_is_missing_in_an_old_configuration_is_not_told_that_it_was_removed() -> None:
    network = settled(3)
    forget(network)
    older = replace(network.config, nodes=network.config.nodes[:2])
    network.configure(1, older, behind=True)
    network.run(3000)
    assert network.reported(3, RefusedByPeer) == []
    network.configure(1, network.config)
    network.run(3000)
    assert network.states(1, 3)[-1].reach is Reach.UP


def test_the_profile_can_be_changed_while_it_runs() -> None:
    network = settled(3)
    forget(network)
    for node in network.sites:
        network.configure(node, replace(network.config, profile="fast"))
    network.run(5000)
    assert all(network.reported(node, PeerState) == [] for node in network.sites)
    network.kill(3)
    network.run(700)
    assert network.states(1, 3)[-1].reach is Reach.DOWN


def test_node_with_a_changed_key_stays_up() -> None:
    network = settled(3)
    forget(network)
    nodes = list(network.config.nodes)
    nodes[1] = replace(nodes[1], key=public_of(secret_of(9)))
    config = replace(network.config, nodes=tuple(nodes))
    network.sites[2].private = secret_of(9)
    for node in (1, 2, 3):
        network.configure(node, config)
        network.run(200)
    network.run(5000)
    assert all(network.reported(node, PeerState) == [] for node in network.sites)
    network.kill(2)
    network.run(3300)
    assert network.states(1, 2)[-1].reach is Reach.DOWN


def test_single_node_ring_works() -> None:
    network = Network(ring_of(1))
    network.run(10_000)
    assert network.reported(1, PeerState) == []
    network.tell(1, Transmit((1, 2), b"to nobody"))
    assert stats(network, 1)["drop"] == {"nosession": 2}


def test_a_flood_of_recorded_calls_does_not_keep_a_new_peer_out() -> None:
    network = Network(ring_of(2), seed=4)
    network.record = True
    network.run(1000)
    calls = [entry for entry in network.wire if entry[3][1] == INIT]
    network.record = False
    network.kill(1)
    network.boot(1, 2)
    for _ in range(2000):
        network.deliver(*calls[0])
    network.run(2000)
    state = network.state(2, 1)
    assert state is not None
    assert (state.reach, state.boot) == (Reach.UP, network.sites[1].boot)
    assert network.sites[1].boot > Boot(1, 2**64)


# --- who is woken ---------------------------------------------------------------------------------


def beats(network: Network, source: int) -> list[int]:
    """Return the header's flags of the beats that *source* has sent since the wire was cleared."""
    sent = [data for node, _, _, data in network.wire if node == source]
    return [data[FLAGS_AT] for data in sent if data[TYPE_AT] == BEAT]


def test_only_beats_without_news_are_marked_quiet() -> None:
    network = settled(3)
    network.run(2000)
    network.record = True
    network.run(1000)
    assert set(beats(network, 1)) == {QUIET}
    network.sites[1].heart.ring.beats._last_content = None  # the next heartbeat differs
    network.wire.clear()
    network.run(1000)
    frames = beats(network, 1)
    assert frames[: 2 * NEWS_BEATS] == [0] * 2 * NEWS_BEATS
    assert set(frames[2 * NEWS_BEATS :]) == {QUIET}


def times_of_beats(network: Network, source: int, target: int, ms: int) -> list[int]:
    """Return how far apart the beats from *source* to *target* are in the next *ms*."""
    at: list[int] = []
    for _ in range(ms):
        network.wire.clear()
        network.run(1)
        if any((a, b) == (source, target) and d[TYPE_AT] == BEAT for a, b, _, d in network.wire):
            at.append(network.now)
    return [later - earlier for earlier, later in pairwise(at)]


@pytest.mark.parametrize(("profile", "calm"), [("standard", 2), ("fast", 1), ("vm", 2), ("wan", 1)])
def test_a_calm_heart_beats_half_as_often_where_that_leaves_five_beats_to_suspect(
    profile: str, calm: int
) -> None:
    network = settled(3, profile=profile)
    network.run(5000)
    network.record = True
    timers = PROFILES[profile].scaled(3)
    assert set(times_of_beats(network, 1, 2, 10_000)) == {calm * timers.beat_ms}
    assert timers.suspect_ms >= 5 * timers.calm_ms


def test_news_ends_the_calm_at_once() -> None:
    network = settled(3)
    network.run(5000)
    network.record = True
    network.wire.clear()
    heart = network.sites[1].heart
    assert heart.deadline_ms is not None
    network.run(heart.deadline_ms + 20 - network.now)
    heart.ring.detector.gossip_beats = 3
    network.tell(1, Pulse())
    assert heart.deadline_ms - network.now == 80
    assert times_of_beats(network, 1, 2, 350)[:2] == [100, 100]


def test_a_path_that_loses_ends_the_calm() -> None:
    network = settled(3)
    network.run(5000)
    network.loss = 0.1
    network.run(5000)
    network.record = True
    gaps = times_of_beats(network, 1, 2, 5000)
    assert gaps.count(100) > 0.9 * len(gaps)


def test_beats_to_a_peer_that_does_not_hear_us_are_read_at_once() -> None:
    network = settled(3)
    network.run(2000)
    network.cut(1, 2)
    network.run(1000)
    network.record = True
    network.run(500)
    to_the_deaf = [data for node, to, _, data in network.wire if (node, to) == (1, 2)]
    assert {data[FLAGS_AT] for data in to_the_deaf if data[TYPE_AT] == BEAT} == {0}


def test_a_heart_that_is_awake_anyhow_beats_a_little_early() -> None:
    network = settled(2)
    network.run(2000)
    heart = network.sites[1].heart
    due = heart.deadline_ms
    assert due is not None
    network.run(due - 5 - network.now)
    network.tell(1, Pulse())
    assert heart.deadline_ms == network.now
    network.run(50)
    network.tell(1, Pulse())
    assert heart.deadline_ms is not None and heart.deadline_ms > network.now
