"""The fixed format says the same as the codec, and refuses what is not a whole message."""

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from pcsx.ring.codec import Malformed
from pcsx.ring.fixed_format import DATA, ORDERED, head_of, pack_data, pack_ordered
from pcsx.ring.messages import MESSAGES, Ack, Data, Ordered, decode, for_heart
from pcsx.ring.port import ViewId

NUMBER = st.integers(0, 2**64 - 1)
VIEW = st.builds(ViewId, NUMBER, NUMBER)
PAYLOAD = st.binary(max_size=40)
OFFERS = st.lists(st.tuples(st.just(False), PAYLOAD), max_size=4).map(tuple)
ITEMS = st.lists(st.tuples(NUMBER, NUMBER, st.just(False), PAYLOAD), max_size=4).map(tuple)
MESSAGE = st.builds(Data, VIEW, NUMBER, OFFERS) | st.builds(Ordered, VIEW, NUMBER, NUMBER, ITEMS)


def packed(message: Data | Ordered) -> bytes:
    if isinstance(message, Data):
        return pack_data(head_of(DATA, message.view), message.first, message.offers)
    head = head_of(ORDERED, message.view)
    return pack_ordered(head, message.first, message.stable, message.items)


@seed(1)
@given(MESSAGE)
def test_a_message_comes_back_also_through_the_heart(message):
    assert decode(packed(message)) == message
    assert MESSAGES.decode(for_heart(packed(message))) == message


@seed(1)
@given(MESSAGE)
def test_a_cut_message_is_refused_unless_it_ends_between_payloads(message):
    data = packed(message)
    for end in range(len(data)):
        try:
            shorter = decode(data[:end])
        except Malformed:
            continue
        assert packed(shorter) == data[:end]
    with pytest.raises(Malformed):
        decode(data + b"\x00")


def test_the_heart_gets_the_bytes_of_the_first_release():
    ordered = Ordered(ViewId(3, 1), 5, 4, ((2, 300, False, b"xy"),))
    assert for_heart(packed(ordered)) == b"\x01\x15\x03\x01\x05\x04\x01\x02\xe2\x01\x2c\x00\x02xy"
    data = Data(ViewId(3, 1), 7, ((False, b"xy"),))
    assert for_heart(packed(data)) == b"\x01\x14\x03\x01\x07\x01\x00\x02xy"
    ack = MESSAGES.encode(Ack(ViewId(3, 1), 9, False))
    assert for_heart(ack) == ack
