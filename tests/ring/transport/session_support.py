"""Helpers that `test_session.py` shares with other tests."""

from pcsx.ring.config import Address
from pcsx.ring.transport.packets import (
    HEADER,
    Header,
)
from pcsx.ring.transport.seal import (
    SealedChannel,
)
from pcsx.ring.transport.session import (
    Association,
    Attempt,
)

HERE = Address("10.0.0.1", 5450)


def header(packet: bytes) -> Header:
    return Header(*HEADER.unpack_from(packet))


def joined(one: Association, two: Association) -> tuple[SealedChannel, SealedChannel]:
    call = one.start_attempt(0)[0]
    answer = two.answer(call, header(call), 0)
    attempt = one._directory[header(answer.packet).session]
    assert isinstance(attempt, Attempt)
    outcome = one.finish(attempt, answer.packet, 0)
    assert outcome.channel is not None
    there = two._directory[outcome.channel.theirs]
    assert isinstance(there, SealedChannel)
    return outcome.channel, there
