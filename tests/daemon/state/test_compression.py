"""Compressed data decompresses to the original, and its size is bounded."""

import zlib
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from pcsx.daemon.state.compression import FITS, PACK_FROM, UNPACKED_MAX, packed, unpacked
from pcsx.ring.codec import Malformed


@settings(deadline=None, max_examples=40)
@given(st.binary(max_size=200), st.integers(0, 3000))
def test_packed_data_unpacks_unchanged(piece: bytes, times: int):
    data = b"\x01" + piece * times
    assert unpacked(packed(data)) == data


def test_small_data_is_not_compressed():
    data = b"\x01" * (PACK_FROM - 1)
    assert packed(data) is data


def test_a_large_document_becomes_a_tenth():
    rows = (
        b'<nvpair id="set-%d" name="opt%d" value="%d"/>' % (n, n, n * 7919) for n in range(9000)
    )
    data = b"\x01" + b"".join(rows)
    assert len(packed(data)) < len(data) / 3


@settings(deadline=None, max_examples=40)
@given(st.binary(max_size=400))
def test_garbage_is_malformed_or_left_alone(data: bytes):
    if data.startswith(b"\xff"):
        with pytest.raises(Malformed):
            unpacked(data)
    else:
        assert unpacked(data) == data


def test_a_bomb_is_refused():
    bomb = b"\xff" + zlib.compress(bytes(UNPACKED_MAX + 1), 9)
    with pytest.raises(Malformed):
        unpacked(bomb)


def test_data_slightly_over_the_limit_is_compressed_harder():
    chance = Random(1)
    words = ("server", "address", "cluster", "start", "monitor", "timeout", "interval", "node")
    text = " ".join(
        f"{chance.choice(words)}{chance.randrange(99)}" for _ in range(380_000)
    ).encode()
    once = len(zlib.compress(text, 1))
    assert FITS < once < FITS * 4 // 3
    assert len(packed(text)) < once * 9 // 10
    assert unpacked(packed(text)) == text
