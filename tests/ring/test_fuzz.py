"""Arbitrary network input raises only decoding errors, and never changes a heart's state.

Bytes are drawn at random, and real ones are damaged: cut, lengthened, changed in a few places.
"""

import random
from collections.abc import Callable, Iterator
from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from pcsx.daemon.services.services import CODEC
from pcsx.daemon.state import ledger, messages, tokens
from pcsx.ring import codec
from pcsx.ring.messages import decode as decode_message
from pcsx.ring.transport import packets
from pcsx.ring.transport.death_notice import open_death_notice
from pcsx.ring.transport.first_trust import Token, TrustChannel, token_id
from pcsx.ring.transport.fragments import Reassembly, unpack_messages
from pcsx.ring.transport.frames import PeerState
from pcsx.ring.transport.heart_port import Datagram, SendDatagram
from tests.ring.network import Network, now_at, ring_of

DECODERS: dict[str, Callable[[bytes], object]] = {
    "brains": decode_message,
    "heart and brain": codec.decode,
    "view plane": messages.decode,
    "log": ledger.decode,
    "services": CODEC.decode,
}


def damaged(data: bytes, chance: random.Random) -> bytes:
    """Return *data* with a few bytes changed, cut short or made longer."""
    raw = bytearray(data)
    for _ in range(chance.randint(0, 4)):
        if raw:
            raw[chance.randrange(len(raw))] = chance.randrange(256)
    if chance.random() < 0.3:
        del raw[chance.randint(0, len(raw)) :]
    if chance.random() < 0.2:
        raw += chance.randbytes(chance.randint(1, 40))
    return bytes(raw)


@pytest.mark.parametrize("name", DECODERS)
@given(st.binary(max_size=200))
@settings(max_examples=60, deadline=None)
def test_bytes_are_a_message_or_malformed(name: str, data: bytes) -> None:
    for head in (b"", b"\x01", b"\x02"):
        with suppress(codec.Malformed):
            DECODERS[name](head + data)


@given(st.binary(max_size=120))
@settings(max_examples=60, deadline=None)
def test_invalid_death_notice_is_dropped(data: bytes) -> None:
    with pytest.raises(packets.Dropped):
        open_death_notice(data, bytes(32))


@given(st.lists(st.binary(max_size=60), max_size=12))
@settings(max_examples=60, deadline=None)
def test_invalid_fragments_make_no_message_and_use_little_memory(parts: list[bytes]) -> None:
    assembly = Reassembly()
    for part in parts:
        assembly.take(part, 0)
        unpack_messages(part)

    assert assembly.size <= sum(map(len, parts))


@given(st.binary(max_size=200), st.booleans())
@settings(max_examples=60, deadline=None)
def test_acceptor_accepts_no_invalid_handshake(data: bytes, honest_head: bool) -> None:
    other = TrustChannel(
        opener=False, identity=b"2" * 32, shared=b"k" * 32, entropy=random.Random(1).randbytes
    )
    first = b"pcsx-join-1\x01" + bytes(32) if honest_head else data
    token_id(first)
    for word in (first, data, data):
        other.take(word)

    assert not other.open


@given(st.text(max_size=200))
@settings(max_examples=60, deadline=None)
def test_random_text_is_no_token(text: str) -> None:
    with pytest.raises(ValueError):
        Token.from_text(text)


def test_damaged_token_is_refused_or_reads_as_the_original() -> None:
    token = Token("ab" * 16, b"f" * 16, b"s" * 16, ("10.0.0.1 5450",))
    chance = random.Random(1)
    accepted = []
    for _ in range(200):
        with suppress(ValueError):
            text = damaged(token.to_text().encode(), chance).decode("latin-1")
            accepted.append(Token.from_text(text))
    assert set(accepted) == {token}


def test_trust_fact_survives_encoding() -> None:
    for fact in (
        tokens.TokenMade(b"i" * 16, b"s" * 32, 9, "root"),
        tokens.TokenUsed(b"i" * 16, "n1"),
        tokens.KeyPrepared(b"k" * 32, "asked"),
        tokens.KeyActive(b"k" * 32),
        tokens.KeyRetired(b"k" * 32),
    ):
        assert ledger.decode(ledger.encode(fact)) == fact


def test_damaged_packets_beside_the_real_ones_change_nothing_but_counters() -> None:
    calm = Network(ring_of(3), seed=3)
    stormy = Network(ring_of(3), seed=3)
    chance = random.Random(7)

    def tamper(effect: SendDatagram, _source: int, _target: int) -> Iterator[bytes]:
        yield effect.data
        for _ in range(3):
            if (data := damaged(effect.data, chance)) != effect.data:
                yield data

    stormy.tamper = tamper
    for network in (calm, stormy):
        network.run(8000)

    for node in (1, 2, 3):
        assert [s.reach for _, s in stormy.reported(node, PeerState)] == [
            s.reach for _, s in calm.reported(node, PeerState)
        ]
        assert stormy.sites[node].heart.counters.drops


def test_replayed_packets_of_an_earlier_boot_are_refused() -> None:
    network = Network(ring_of(3), seed=5)
    network.record = True
    network.run(3000)
    capture = [packet for packet in network.wire if packet[1] == 1]
    network.record = False
    network.kill(1)
    network.boot(1, 2)
    network.run(6000)
    before = [frame for _, frame in network.reported(1, PeerState)]

    for _ in range(2):
        for source, _, link, data in capture:
            site = network.sites[1]
            address = network.config.node(source).addresses[link]
            for effect in site.heart.step(Datagram(link, address, data), now_at(network.now)):
                network._perform(site, effect)
    network.run(3000)

    assert [frame for _, frame in network.reported(1, PeerState)] == before
