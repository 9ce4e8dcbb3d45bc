"""Each dropped packet is counted once, under the reason for which it was dropped."""

import json
from dataclasses import replace
from itertools import count
from random import Random
from typing import Any

import pytest

from pcsx.ring.config import Address
from pcsx.ring.transport.fragments import MESSAGE_MAX
from pcsx.ring.transport.frames import (
    AskStats,
    Boot,
    ConfigureHeart,
    Farewell,
    HeartStats,
    PeerMessage,
    Transmit,
)
from pcsx.ring.transport.heart import Heart
from pcsx.ring.transport.heart_port import Datagram, FromBrain, ReportToBrain
from pcsx.ring.transport.message_queue import QUEUE_MAX
from pcsx.ring.transport.packets import (
    BEAT,
    COOKIE,
    DEATH_NOTICE,
    HEADER,
    INIT,
    MAGIC,
    PANIC,
    RESPONSE,
)
from pcsx.ring.transport.seal import PACKET_CIPHERS, WINDOW
from pcsx.ring.transport.session import Association, Gate, LocalIdentity
from pcsx.values import Tick
from tests.ring.network import PSK, Network, now_at, ring_of, secret_of


class Target:
    """The heart of node 2, and what is thrown at it: by a true node 1, and by anybody."""

    def __init__(self) -> None:
        self.network = Network(ring_of(2))
        self.network.record = True
        self.network.run(3000)
        self.heart = self.network.sites[2].heart
        self.source = self.network.config.node(1).addresses[0]
        self.before = self.drops()

    def drops(self) -> dict[str, int]:
        out = self.heart.step(FromBrain((AskStats(),)), now_at(self.network.now))
        (frame,) = [e.frame for e in out if isinstance(e, ReportToBrain)]
        assert isinstance(frame, HeartStats)
        return dict(json.loads(frame.text)["drop"])

    def new(self) -> dict[str, int]:
        """Return what was counted since."""
        return {
            reason: number - self.before.get(reason, 0)
            for reason, number in self.drops().items()
            if number != self.before.get(reason, 0)
        }

    def throw(self, data: bytes, *, link: int = 0, at_ms: int = 0) -> list[Any]:
        now = now_at(self.network.now + at_ms)
        return list(self.heart.step(Datagram(link, self.source, data), now))

    def heard(self, kind: int) -> bytes:
        """Return the last packet of *kind* that node 1 sent."""
        return [d for s, t, _, d in self.network.wire if (s, t) == (1, 2) and d[1] == kind][-1]

    def fresh(self, kind: int) -> bytes:
        """Return the next packet of *kind* that node 1 sends, which does not arrive."""
        self.network.cut(1, 2)
        self.network.wire.clear()
        self.network.run(500)
        self.network.heal()
        return self.heard(kind)

    def caller(self, **facts: Any) -> Association:
        """Return a life of node 1 that is about to call; *facts* are what is wrong with it."""
        local = LocalIdentity(
            1,
            Boot(5, 1),
            secret_of(1),
            (PSK,),
            self.network.config.cluster.encode(),
            self.network.config.lineage,
            Random(5).randbytes,
            PACKET_CIPHERS,
        )
        return Association(replace(local, **facts), self.network.config.node(2), {}, count(1))


def test_malformed_packet_is_counted() -> None:
    target = Target()
    for data in (b"", b"\xc1", bytes(40), bytes([MAGIC]) + bytes(30)):
        target.throw(data)
    assert target.new() == {"malformed": 4}


def test_node_outside_a_ring_drops_all_packets() -> None:
    heart = Heart(Random(1).randbytes)
    data = bytes([MAGIC, BEAT]) + bytes(60)
    assert heart.step(Datagram(0, Address("10.0.0.1", 5450), data), now_at(5)) == []
    (effect,) = heart.step(FromBrain((AskStats(),)), now_at(5))
    assert isinstance(effect, ReportToBrain) and isinstance(effect.frame, HeartStats)
    assert json.loads(effect.frame.text)["drop"] == {"lobby": 1}  # waiting to join


def test_unknown_type_is_counted() -> None:
    target = Target()
    for kind in (0, 5, 15, PANIC + 1, 255):
        target.throw(bytes([MAGIC, kind]) + bytes(60))
    assert target.new() == {"type": 5}


def test_unknown_session_is_counted() -> None:
    target = Target()
    for kind in (BEAT, RESPONSE, COOKIE, DEATH_NOTICE, PANIC):
        target.throw(HEADER.pack(MAGIC, kind, 0, 0, 1, 1) + bytes(60))
    assert target.new() == {"session": 5}


def test_forged_repeated_and_old_packets_are_counted() -> None:
    target = Target()
    packet = target.heard(BEAT)
    target.throw(packet)
    assert target.new() == {"replay": 1}
    bad = bytearray(target.fresh(BEAT))
    bad[-1] ^= 1
    target.throw(bytes(bad))
    assert target.new() == {"replay": 1, "seal": 1}
    for _ in range(WINDOW + 1):
        target.network.tell(1, Transmit((2,), b"x"))
    target.network.run(10)
    overtaken = target.new().get("old", 0)
    target.throw(packet)
    assert target.new() == {"replay": 1, "seal": 1, "old": overtaken + 1}


def test_unknown_link_is_counted() -> None:
    target = Target()
    target.throw(target.fresh(BEAT), link=3)
    target.throw(target.caller().start_attempt(0)[0], link=3)
    assert target.new() == {"link": 2}


def test_call_from_or_to_an_unknown_node_is_counted() -> None:
    target = Target()
    call = bytearray(target.caller().start_attempt(0)[0])
    call[16] = 9
    target.throw(bytes(call))
    call[16:18] = 1, 7
    target.throw(bytes(call))
    assert target.new() == {"stranger": 2}


def test_call_without_the_cluster_key_is_counted() -> None:
    target = Target()
    target.throw(target.caller(psks=(bytes(32),)).start_attempt(0)[0])
    target.throw(bytes([MAGIC, INIT]) + bytes(14) + bytes([1, 2]) + bytes(120))
    assert target.new() == {"mac": 2}


def test_call_without_the_nodes_key_or_with_a_weak_point_is_counted() -> None:
    target = Target()
    target.throw(target.caller(identity=secret_of(9)).start_attempt(0)[0])
    assert target.new() == {"handshake": 1}

    caller = target.caller()
    call = bytearray(caller.start_attempt(0)[0][:-32])
    call[16 + 10 : 16 + 42] = bytes(32)
    target.throw(caller._append_macs(bytes(call), PSK))
    assert target.new() == {"handshake": 1, "key": 1}


def after_a_loss() -> Target:
    """Return a target that does not hear node 1 any more, so that another boot may call."""
    target = Target()
    target.network.kill(1)
    target.network.run(1100)
    target.before = target.drops()
    return target


def test_call_beside_a_boot_that_is_heard_is_counted() -> None:
    target = Target()
    assert not target.throw(target.caller().start_attempt(0)[0])
    assert target.new() == {"copy": 1}


def test_repeated_call_is_counted() -> None:
    target = after_a_loss()
    call = target.caller().start_attempt(0)[0]
    assert target.throw(call) and not target.throw(call)
    assert target.new() == {"replay": 1}


def test_refusals_are_sent_once_a_second() -> None:
    target = Target()
    caller = target.caller(lineage=9)
    assert target.throw(caller.start_attempt(0)[0])
    assert target.throw(caller.start_attempt(0)[0]) == []
    assert target.new() == {"refused": 1}


def test_call_of_an_ended_boot_is_counted() -> None:
    target = Target()
    site = target.network.kill(1)
    target.network.send_will(1)
    target.network.run(10)
    target.throw(target.caller(boot=site.boot).start_attempt(0)[0])
    assert target.new() == {"replay": 1}, "its handshakes have lower numbers"
    caller = target.caller(boot=site.boot)
    for _ in range(50):
        call = caller.start_attempt(0)[0]
    target.throw(call)
    assert target.new() == {"replay": 1, "dead": 1}


def test_flood_of_calls_and_forged_cookie_are_counted() -> None:
    target = after_a_loss()
    caller = target.caller()
    for _ in range(Gate.BUSY):
        target.throw(caller.start_attempt(0)[0])
    assert target.new() == {}
    (answer,) = target.throw(caller.start_attempt(0)[0])
    assert answer.data[1] == COOKIE and target.new() == {"busy": 1}

    network = Network(ring_of(2), start=False)
    network.boot(1, 1)
    network.record = True
    heart = network.sites[1].heart
    session = next(iter(heart.ring.directory), 0)
    if not session:
        network.run(300)
        session = next(iter(heart.ring.directory))
    forged = HEADER.pack(MAGIC, COOKIE, 0, 0, session, 0) + bytes(44)
    heart.step(Datagram(0, network.config.node(2).addresses[0], forged), now_at(network.now))
    out = heart.step(FromBrain((AskStats(),)), now_at(network.now))
    noted = [
        e.frame for e in out if isinstance(e, ReportToBrain) and isinstance(e.frame, HeartStats)
    ]
    assert json.loads(noted[0].text)["drop"] == {"cookie": 1}


def test_leaving_node_answers_no_calls() -> None:
    target = Target()
    target.network.tell(2, Farewell())
    target.throw(target.caller().start_attempt(0)[0])
    assert target.new() == {"leaving": 1}


def test_messages_that_cannot_be_sent_are_counted() -> None:
    target = Target()
    target.network.tell(2, Transmit((1, 7), b"x"))
    assert target.new() == {"nosession": 1}
    big = Transmit((1,), bytes(MESSAGE_MAX))
    now = now_at(target.network.now)
    target.heart.step(FromBrain((big,) * (QUEUE_MAX // MESSAGE_MAX + 2)), now)
    assert target.new() == {"nosession": 1, "queue": 2}


def test_queue_size_counts_only_waiting_fragments() -> None:
    target = Target()
    big = Transmit((1,), bytes(MESSAGE_MAX))
    now_ms = target.network.now
    most = QUEUE_MAX
    target.heart.step(FromBrain((big,) * (most // MESSAGE_MAX)), now_at(now_ms))
    parts = len(target.heart.ring.messages.parts)
    while 2 * len(target.heart.ring.messages.parts) > parts:
        now_ms += 1
        target.heart.step(Tick(), now_at(now_ms))
    target.heart.step(FromBrain((big,) * (most // MESSAGE_MAX // 2 + 1)), now_at(now_ms))
    assert target.new() == {"queue": 1}
    while target.heart.ring.messages.parts:
        now_ms += 1
        target.heart.step(Tick(), now_at(now_ms))
    assert target.heart.ring.messages.size == 0


@pytest.mark.parametrize("size", [1, 5000])
def test_message_to_a_node_removed_in_the_same_step_is_dropped(size: int) -> None:
    network = Network(ring_of(3))
    network.run(3000)
    site = network.sites[1]
    smaller = replace(network.config, nodes=network.config.nodes[:2])
    configure = ConfigureHeart(1, site.boot, smaller.to_bytes(), site.private, (PSK,))
    network.tell(1, Transmit((2, 3), b"x" * size), configure)
    network.run(100)
    assert [frame.payload for _, frame in network.reported(2, PeerMessage)] == [b"x" * size]
    assert network.reported(3, PeerMessage) == []


def test_answer_to_an_earlier_call_is_dropped() -> None:
    network = Network(ring_of(2), start=False)
    network.boot(1, 1)
    network.boot(2, 1)
    network.record = True
    network.cut(2, 1)
    network.run(700)
    network.heal()
    answers = [d for s, t, _, d in network.wire if (s, t) == (2, 1) and d[1] == RESPONSE]
    assert len(answers) > 1
    heart = network.sites[1].heart
    source = network.config.node(2).addresses[0]
    for answer in (answers[-1], answers[0]):
        heart.step(Datagram(0, source, answer), now_at(network.now))
    out = heart.step(FromBrain((AskStats(),)), now_at(network.now))
    noted = [
        e.frame for e in out if isinstance(e, ReportToBrain) and isinstance(e.frame, HeartStats)
    ]
    assert json.loads(noted[0].text)["drop"] == {"late": 1}
