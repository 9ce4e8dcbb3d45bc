"""The direct path carries each message whole, once, and only between the two ends of a session."""

import json
from dataclasses import replace

from hypothesis import given, seed
from hypothesis import strategies as st

from pcsx.ring.transport.direct import DIRECT_MAX
from pcsx.ring.transport.frames import (
    Boot,
    DirectKeys,
    DirectSession,
    DirectSessions,
    HeartStats,
    PeerMessage,
    Transmit,
)
from pcsx.ring.transport.packets import HEADER
from tests.ring.transport.direct_support import TO_2, A, B, packets_of, path_with

TO_1 = DirectSession(1, Boot(1, 1), 20, 10, DirectKeys(1, B, A), True, 0, "10.0.0.1", 5450, 1200)


@seed(1)
@given(st.integers(1, DIRECT_MAX) | st.integers(1160, 1176), st.randoms(use_true_random=True))
def test_a_message_arrives_once_in_any_order_of_its_packets(size, chance):
    payload = chance.randbytes(size)
    receiver = path_with(TO_1)
    packets = packets_of(path_with(TO_2), payload) * 2
    chance.shuffle(packets)
    assert max(map(len, packets)) <= TO_2.size
    arrived = [receiver.receive(0, data, 0) for data in packets]
    assert [each for each in arrived if each] == [PeerMessage(1, Boot(1, 1), payload)]


def test_a_damaged_or_reflected_packet_is_dropped():
    sender = path_with(TO_2)
    receiver = path_with(TO_1)
    (data,) = packets_of(sender)
    for at in range(len(data)):
        assert receiver.receive(0, data[:at], 0) is None
        assert receiver.receive(0, data[:at] + bytes([data[at] ^ 2]) + data[at + 1 :], 0) is None
    assert sender.receive(0, data, 0) is None
    assert receiver.receive(0, data, 0) is not None


def test_another_link_keeps_the_replay_window_and_an_ended_session_opens_nothing():
    sender = path_with(TO_2)
    receiver = path_with(TO_1)
    first, second = packets_of(sender) + packets_of(sender)
    assert receiver.receive(0, first, 0) is not None
    receiver.use(DirectSessions((replace(TO_1, link=1),)))
    assert receiver.receive(0, first, 0) is None
    receiver.use(DirectSessions(()))
    assert receiver.receive(0, second, 0) is None


def test_no_nonce_repeats_if_a_session_is_reported_again():
    sender = path_with(TO_2)
    packets = packets_of(sender, bytes(5000))
    sender.use(DirectSessions(()))
    sender.use(DirectSessions((TO_2,)))
    packets += packets_of(sender, bytes(5000))
    assert len({HEADER.unpack_from(data)[5] for data in packets}) == len(packets)


def test_the_heart_gets_large_messages_and_those_for_nodes_that_do_not_read_the_path():
    sender = path_with(TO_2)
    large = bytes(DIRECT_MAX + 1)
    assert sender.send((2,), large) == ([], [Transmit((2,), large)])
    assert sender.send((2, 3), b"x")[1] == [Transmit((3,), b"x")]
    sender.use(DirectSessions((replace(TO_2, is_read=False),)))
    assert sender.send((2,), b"x") == ([], [Transmit((2,), b"x")])


def test_its_bytes_count_for_their_link():
    sender = path_with(TO_2)
    (data,) = packets_of(sender)
    stats = {"peers": {"2": {"links": [{"sent_bytes": 100, "received_bytes": 7}]}}}
    counted = json.loads(sender.add_stats(HeartStats(json.dumps(stats).encode())).text)
    assert counted["peers"]["2"]["links"] == [{"sent_bytes": 100 + len(data), "received_bytes": 7}]


def test_keys_are_not_shown():
    assert "aaaa" not in repr(TO_2)
