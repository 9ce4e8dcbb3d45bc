"""The packet format: heartbeats round-trip, and garbage is rejected as malformed."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.ring.codec import Malformed
from pcsx.ring.transport.packets import (
    BEAT_SIZE,
    WIRE,
    Ask,
    Gossip,
    pack_beat_head,
    pack_beat_tail,
    unpack_beat,
)

U8, U16, U32, U64 = (st.integers(0, 2**bits - 1) for bits in (8, 16, 32, 64))
HEADS = st.tuples(U8, U8, U16, U32, U64, U64, U32)
TAILS = st.tuples(U32, U32, U64, U64, U64)


@given(HEADS, TAILS, st.integers(0, 50))
def test_a_heartbeat_in_two_halves_is_read_as_one_with_or_without_padding(
    head: tuple[int, ...], tail: tuple[int, ...], padding: int
) -> None:
    plain = pack_beat_head(*head) + pack_beat_tail(*tail)
    assert unpack_beat(plain + bytes(padding)) == (*head, *tail)


def test_truncated_heartbeat_is_malformed() -> None:
    with pytest.raises(Malformed):
        unpack_beat(bytes(BEAT_SIZE - 1))


@given(st.binary(max_size=80))
def test_garbage_in_place_of_a_message_is_malformed_or_spells_it(garbage: bytes) -> None:
    try:
        message = WIRE.decode(garbage)
    except Malformed:
        return
    assert WIRE.encode(message) == garbage


def test_a_cut_message_is_malformed() -> None:
    for message in (Ask(3), Gossip(())):
        with pytest.raises(Malformed):
            WIRE.decode(WIRE.encode(message)[:-1])
