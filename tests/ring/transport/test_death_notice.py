"""Only the holder of a node's key can create its death notice, and nobody can alter it."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.ring.config import Address
from pcsx.ring.transport.death_notice import (
    DEATH_NOTICES,
    open_death_notice,
    open_panic_notice,
    panic_key,
    seal_death_notice,
    seal_panic_notice,
)
from pcsx.ring.transport.frames import Boot
from pcsx.ring.transport.heart_port import DeathNotice, StoreDeathNotices
from pcsx.ring.transport.packets import Dropped

KEY = bytes(range(32))


@given(st.integers(0, 2**63), st.integers(0, 2**64 - 1), st.integers(-64, 255))
def test_a_death_notice_names_the_ended_boot(counter: int, nonce: int, status: int) -> None:
    boot = Boot(counter, nonce)
    data = seal_death_notice(key=KEY, session=9, boot=boot, status=status)
    assert open_death_notice(data, KEY) == (boot, status)


@given(st.integers(0, 51), st.integers(1, 255))
def test_a_changed_death_notice_is_rejected(at: int, change: int) -> None:
    data = bytearray(seal_death_notice(key=KEY, session=9, boot=Boot(1, 2), status=-9))
    assert len(data) == 52
    data[at] ^= change
    with pytest.raises(Dropped):
        open_death_notice(bytes(data), KEY)


def test_a_death_notice_under_another_key_is_rejected() -> None:
    data = seal_death_notice(key=KEY, session=9, boot=Boot(1, 2), status=-9)
    with pytest.raises(Dropped, match="seal"):
        open_death_notice(data, bytes(32))


def test_death_notices_survive_encoding() -> None:
    will = DeathNotice((Address("10.0.0.2", 5450), Address("fd00::2", 5451)), 77, KEY)
    notices = StoreDeathNotices(Boot(3, 4), (will,))
    assert DEATH_NOTICES.decode(DEATH_NOTICES.encode(notices)) == notices


@given(st.integers(0, 2**63), st.integers(0, 2**64 - 1))
def test_a_panic_notice_names_the_boot(counter: int, nonce: int) -> None:
    boot = Boot(counter, nonce)
    assert open_panic_notice(seal_panic_notice(key=KEY, session=9, boot=boot), KEY) == boot


@given(st.integers(0, 47), st.integers(1, 255))
def test_a_changed_panic_notice_is_rejected(at: int, change: int) -> None:
    data = bytearray(seal_panic_notice(key=KEY, session=9, boot=Boot(1, 2)))
    assert len(data) == 48
    data[at] ^= change
    with pytest.raises(Dropped):
        open_panic_notice(bytes(data), KEY)


def test_death_and_panic_notices_cannot_be_converted() -> None:
    will = seal_death_notice(key=KEY, session=9, boot=Boot(1, 2), status=0)
    panic = seal_panic_notice(key=panic_key(KEY), session=9, boot=Boot(1, 2))
    assert panic_key(KEY) != KEY
    for key in (KEY, panic_key(KEY)):
        with pytest.raises(Dropped):
            open_panic_notice(will, key)
        with pytest.raises(Dropped):
            open_death_notice(panic, key)
