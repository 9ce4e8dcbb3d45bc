"""Fragments are reassembled in any order, and lost ones leak no memory."""

import random

from hypothesis import given, settings
from hypothesis import strategies as st

from pcsx.ring.transport.fragments import (
    MAX_REASSEMBLY_BYTES,
    MESSAGE_MAX,
    REASSEMBLY_TIMEOUT_MS,
    Reassembly,
    max_message_size,
    pack_messages,
    split_message,
    unpack_messages,
)
from pcsx.ring.transport.packets import OVERHEAD, PACKET_SIZES


@settings(max_examples=40)
@given(st.integers(1, 60_000), st.sampled_from(PACKET_SIZES), st.randoms(use_true_random=False))
def test_the_parts_of_a_message_join_in_any_order_even_twice(
    size: int, packet_size: int, chance: random.Random
) -> None:
    message = chance.randbytes(size)
    parts = split_message(message, 7, packet_size)
    assert all(len(part) + OVERHEAD <= packet_size for part in parts)
    arriving = parts[:-1] * 2 + parts[-1:]
    chance.shuffle(arriving)
    assembly = Reassembly()
    joined = [m for part in arriving if (m := assembly.take(part, 0)) is not None]
    assert joined[0] == message
    assembly.expire(REASSEMBLY_TIMEOUT_MS)
    assert assembly.size == 0


@settings(max_examples=40)
@given(st.lists(st.binary(max_size=max_message_size(1200)), max_size=40))
def test_packed_messages_come_out_in_order_and_every_packet_fits(messages: list[bytes]) -> None:
    packets = list(pack_messages(messages, 1200))
    assert all(len(packet) + OVERHEAD <= 1200 for packet in packets)
    out = []
    for packet in packets:
        found = unpack_messages(packet)
        assert found is not None
        out += found
    assert out == messages


@given(st.binary(max_size=200))
def test_garbage_is_refused_or_reencodes_equally(garbage: bytes) -> None:
    found = unpack_messages(garbage)
    assert found is None or b"".join(pack_messages(found, 65535)) == garbage


def test_packet_that_is_cut_off_is_refused_unless_it_ends_between_two_messages() -> None:
    messages = [b"one", b"", b"three"]
    [packet] = pack_messages(messages, 65535)
    results = (unpack_messages(packet[:length]) for length in range(len(packet) + 1))
    assert [found for found in results if found is not None] == [messages[:n] for n in range(4)]


@settings(max_examples=40)
@given(st.lists(st.tuples(st.binary(max_size=60), st.integers(0, 100)), max_size=60))
def test_garbage_parts_never_raise_and_never_outgrow_the_bound(
    parts: list[tuple[bytes, int]],
) -> None:
    assembly = Reassembly()
    for part, at in parts:
        assembly.take(part, at)
        assert 0 <= assembly.size <= MAX_REASSEMBLY_BYTES


def test_unfinished_messages_of_a_peer_are_bounded_in_bytes() -> None:
    assembly = Reassembly()
    for number in range(50):
        for part in split_message(bytes(MESSAGE_MAX), number, 8932)[:-1]:
            assembly.take(part, number)
            assert assembly.size <= MAX_REASSEMBLY_BYTES
    assert assembly.lost > 40


def test_unfinished_messages_are_given_up_in_time() -> None:
    assembly = Reassembly()
    first, *_ = split_message(bytes(5000), 1, 1200)
    assembly.take(first, 100)
    assembly.expire(100 + REASSEMBLY_TIMEOUT_MS - 1)
    assert assembly.size > 0
    assembly.expire(100 + REASSEMBLY_TIMEOUT_MS)
    assert assembly.size == 0 and assembly.lost == 1


def test_fragments_of_an_oversized_message_are_dropped() -> None:
    assembly = Reassembly()
    large = bytes(8932 - OVERHEAD - 8)
    for index in range(400):
        head = (3).to_bytes(4, "big") + index.to_bytes(2, "big") + (65535).to_bytes(2, "big")
        assembly.take(head + large, 0)
        assert assembly.size <= MESSAGE_MAX + len(large)
    assert assembly.lost > 0
