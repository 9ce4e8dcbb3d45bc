"""Details of the handshake that the in-memory network does not show: cookies, ciphers, numbers."""

from dataclasses import replace
from itertools import count
from random import Random
from typing import Any

import pytest

from pcsx.ring.config import Address
from pcsx.ring.feature_levels import FEATURES, Range
from pcsx.ring.transport.curves import X25519KeyPair
from pcsx.ring.transport.first_trust import public_of
from pcsx.ring.transport.frames import Boot
from pcsx.ring.transport.packets import (
    BEAT,
    COOKIE,
    HEADER,
    INIT,
    RESPONSE,
    Dropped,
)
from pcsx.ring.transport.seal import (
    AES_256_GCM,
    CHACHA20_POLY1305,
    COUNTER_MAX,
    PACKET_CIPHERS,
    REKEY_PACKETS,
    PacketCiphers,
    SealedChannel,
)
from pcsx.ring.transport.session import (
    EXPIRE_MS,
    OLDER_MAX,
    OVERLAP_MS,
    REKEY_MS,
    Association,
    Attempt,
    Directory,
    Gate,
    LocalIdentity,
)
from tests.ring.network import PSK, ring_of, secret_of
from tests.ring.transport.session_support import HERE, header, joined


def association(
    me: int,
    *,
    ciphers: PacketCiphers = PACKET_CIPHERS,
    psk: bytes = PSK,
    level: int = FEATURES[0],
    features: Range = FEATURES,
) -> Association:
    chance = Random(me)
    local = LocalIdentity(
        me,
        Boot(1, me),
        secret_of(me),
        (psk,),
        b"c",
        7,
        chance.randbytes,
        ciphers,
        level=level,
        features=features,
    )
    directory: Directory = {}
    return Association(local, ring_of(2).node(3 - me), directory, count(1))


def test_both_sides_have_the_same_keys_crosswise() -> None:
    here, there = joined(association(1), association(2))
    packet = here.seal(BEAT, b"there")
    assert there.open(packet, header(packet).counter) == b"there"
    packet = there.seal(BEAT, b"and back")
    assert here.open(packet, header(packet).counter) == b"and back"
    assert (here.notice_key_out, here.notice_key_in) == (there.notice_key_in, there.notice_key_out)
    assert len({here.notice_key_out, here.notice_key_in}) == 2


@pytest.mark.parametrize(
    ("one", "two"),
    [
        ((AES_256_GCM,), (CHACHA20_POLY1305, AES_256_GCM)),
        ((AES_256_GCM, CHACHA20_POLY1305), (CHACHA20_POLY1305,)),
    ],
)
def test_a_pair_agrees_on_a_suite_that_both_have(
    one: tuple[int, ...], two: tuple[int, ...]
) -> None:
    here, there = joined(
        association(1, ciphers={n: PACKET_CIPHERS[n] for n in one}),
        association(2, ciphers={n: PACKET_CIPHERS[n] for n in two}),
    )
    packet = here.seal(BEAT, b"x")
    assert there.open(packet, header(packet).counter) == b"x"


def test_peer_with_the_previous_key_is_called_with_that_key() -> None:
    old = b"o" * 32
    new = b"n" * 32
    one = association(1, psk=new)
    two = association(2, psk=old)
    one.local = replace(one.local, psks=(new, old))
    with pytest.raises(Dropped, match="mac"):
        two.answer(call := one.start_attempt(0)[0], header(call), 0)
    ask = two.start_attempt(200)[0]
    assert one.on_request(ask, 200, silent=True)
    joined(one, two)
    assert not one.uses_stale_key
    one.local = replace(one.local, psks=(new,))
    assert one.uses_stale_key
    one.renew()
    with pytest.raises(Dropped, match="mac"):
        two.answer(call := one.start_attempt(20_000)[0], header(call), 20_000)
    with pytest.raises(Dropped, match="mac"):
        one.on_request(two.start_attempt(20_000)[0], 20_000, silent=True)


def test_caller_renews_its_session_after_its_key_changed() -> None:
    one = association(1)
    two = association(2)
    former = one.local.identity
    coming = secret_of(9)
    one.local = replace(one.local, identity=coming, others=(former,))
    with pytest.raises(Dropped, match="handshake"):
        two.answer(call := one.start_attempt(0)[0], header(call), 0)
    joined(one, two)
    assert not one.uses_stale_key
    one.local = replace(one.local, others=())
    assert one.uses_stale_key
    one.renew()
    assert one.needs_handshake(300, silent=False) and not one.uses_stale_key


def test_a_peer_is_called_at_once_with_the_key_by_which_it_asks() -> None:
    one = association(1)
    two = association(2)
    former = one.local.identity
    new = public_of(secret_of(9))
    one.local = replace(one.local, identity=secret_of(9), others=(former,))
    assert one.on_request(two.start_attempt(0)[0], 0, silent=True)
    joined(one, two)
    assert not one.on_request(two.start_attempt(1)[0], 1, silent=False)

    informed = Association(two.local, replace(two.peer, key=new), {}, count(1))
    informed.inherit_from(two)
    assert one.on_request(informed.start_attempt(2)[0], 2, silent=False)
    joined(one, informed)
    assert not one.on_request(informed.start_attempt(3)[0], 3, silent=False)


def test_a_call_from_before_the_session_holds_up_no_new_one() -> None:
    one = association(1)
    two = association(2)
    one.start_attempt(0)
    joined(one, two)
    assert one.on_request(two.start_attempt(10)[0], 10, silent=True)
    one.start_attempt(10)
    assert not one.on_request(two.start_attempt(11)[0], 11, silent=True)


def test_missing_common_suite_is_reported() -> None:
    one = association(1, ciphers={1: PACKET_CIPHERS[1]})
    two = association(2, ciphers={2: PACKET_CIPHERS[2]})
    call = one.start_attempt(0)[0]
    answer = two.answer(call, header(call), 0)
    attempt = one._directory[header(answer.packet).session]
    assert isinstance(attempt, Attempt)
    outcome = one.finish(attempt, answer.packet, 0)
    assert outcome.peer_refusal is not None and outcome.peer_refusal.verdict == "VERSION"


def met(one: Association, two: Association) -> tuple[str, str]:
    """Return what the caller *one* hears, and what *two* would hear, of a verdict."""
    call = one.start_attempt(0)[0]
    answer = two.answer(call, header(call), 0)
    attempt = one._directory[header(answer.packet).session]
    assert isinstance(attempt, Attempt)
    outcome = one.finish(attempt, answer.packet, 0)
    return tuple(
        f"{each.verdict} {each.reason}" if each is not None else ""
        for each in (outcome.peer_refusal, outcome.refuse)
    )  # type: ignore[return-value]


def test_old_and_new_programs_share_a_session_at_a_common_level() -> None:
    one = association(1, level=1, features=(1, 1))
    two = association(2, level=1, features=(1, 2))
    assert met(one, two) == ("", "")
    assert one.offer is not None and one.offer.features == (1, 2)
    assert two.offer is not None and two.offer.features == (1, 1)


@pytest.mark.parametrize("caller_is_old", [True, False])
def test_too_old_program_is_refused_by_caller_and_called(caller_is_old: bool) -> None:
    new = {"level": 2, "features": (1, 2)}
    old = {"level": 1, "features": (1, 1)}
    caller, called = (old, new) if caller_is_old else (new, old)
    refusal, refuse = met(association(1, **caller), association(2, **called))  # type: ignore[arg-type]
    verdict = refusal if caller_is_old else refuse
    assert verdict.startswith("VERSION it only supports feature levels up to 1")
    assert {refusal, refuse} == {verdict, ""}


@pytest.mark.parametrize("caller_is_new", [True, False])
def test_too_new_program_is_refused_by_caller_and_called(caller_is_new: bool) -> None:
    fit = {"level": 1, "features": (1, 2)}
    new = {"level": 1, "features": (2, 3)}
    caller, called = (new, fit) if caller_is_new else (fit, new)
    refusal, refuse = met(association(1, **caller), association(2, **called))  # type: ignore[arg-type]
    verdict = refusal if caller_is_new else refuse
    assert verdict.startswith("VERSION it requires feature level 2 or higher")
    assert {refusal, refuse} == {verdict, ""}


@pytest.mark.parametrize("caller_missed", [True, False])
def test_node_that_missed_a_level_step_is_admitted(caller_missed: bool) -> None:
    fit = {"level": 2, "features": (1, 2)}
    late = {"level": 1, "features": (2, 3)}
    caller, called = (late, fit) if caller_missed else (fit, late)
    one, two = association(1, **caller), association(2, **called)  # type: ignore[arg-type]
    assert met(one, two) == ("", "")


def test_outdated_node_refuses_no_peer() -> None:
    one = association(1, level=2, features=(1, 2))
    two = association(2, level=2, features=(1, 1))
    call = one.start_attempt(0)[0]
    with pytest.raises(Dropped, match="version"):
        two.answer(call, header(call), 0)


def test_the_called_side_uses_a_session_only_once_the_caller_has() -> None:
    one = association(1)
    two = association(2)
    _, there = joined(one, two)
    assert two.current is None
    assert two.confirm(there, 5)
    assert two.current is there


def test_a_call_is_answered_once() -> None:
    one = association(1)
    two = association(2)
    call = one.start_attempt(0)[0]
    two.answer(call, header(call), 0)
    with pytest.raises(Dropped, match="replay"):
        two.answer(call, header(call), 0)


def test_every_flipped_byte_of_a_call_and_of_an_answer_is_noticed() -> None:
    one = association(1)
    two = association(2)
    call = one.start_attempt(0)[0]
    for at in range(16, len(call) - 16):
        bad = bytearray(call)
        bad[at] ^= 1
        with pytest.raises(Dropped, match="mac"):
            two.answer(bytes(bad), header(call), 0)
    answer = two.answer(call, header(call), 0).packet
    attempt = one._directory[header(answer).session]
    assert isinstance(attempt, Attempt)
    for at in range(16, len(answer)):
        bad = bytearray(answer)
        bad[at] ^= 1
        with pytest.raises(Dropped, match="mac"):
            one.finish(attempt, bytes(bad), 0)
    assert one.finish(attempt, answer, 0).channel is not None


def test_the_key_of_the_cluster_alone_makes_no_session() -> None:
    one = association(1)
    two = association(2)
    thief = association(1)
    object.__setattr__(thief.local, "identity", secret_of(9))
    call = thief.start_attempt(0)[0]
    with pytest.raises(Dropped, match="handshake"):
        two.answer(call, header(call), 0)
    assert one.newest_boot is None and two.newest_boot is None


def test_a_caller_in_a_flood_gets_in_with_a_cookie_and_only_from_its_address() -> None:
    one = association(1)
    two = association(2)
    gate = Gate(Random(5).randbytes)
    call = one.start_attempt(0)[0]
    for _ in range(Gate.BUSY):
        assert gate.admits(call, HERE, 0)
    assert not gate.admits(call, HERE, 0)
    cookie = gate.cookie_for(call, header(call), HERE, two)
    assert header(cookie).type == COOKIE and len(cookie) <= len(call)
    one.take_cookie(cookie, 1)
    again = one.start_attempt(1)[0]
    assert gate.admits(again, HERE, 1)
    assert not gate.admits(again, Address("10.9.9.9", 5450), 1)
    assert header(two.answer(again, header(again), 1).packet).type == RESPONSE


def test_cookie_of_another_caller_is_dropped() -> None:
    one = association(1)
    one.start_attempt(0)
    forged = HEADER.pack(0xC1, COOKIE, 0, 0, 1, 0) + bytes(12 + 32)
    with pytest.raises(Dropped, match="cookie"):
        one.take_cookie(forged, 0)


def test_unanswered_calls_do_not_pile_up() -> None:
    one = association(1)
    for at in range(0, 60_000, 1000):
        assert header(one.start_attempt(at)[0]).type == INIT
    assert len(one._directory) == 4
    one.expire(80_000)
    assert one._directory == {}


class _Untouched(Exception):
    """Something dear was used."""


class _Key:
    """A private key that nobody may use."""

    def exchange(self, _public: object = None) -> bytes:
        raise _Untouched


def _no_chance(_size: int) -> bytes:
    raise _Untouched


def test_no_product_is_computed_before_the_clusters_key_is_proved(monkeypatch) -> None:
    one = association(1)
    two = association(2)
    call = one.start_attempt(0)[0]
    ask = two.start_attempt(0)[0]
    answer = two.answer(call, header(call), 0).packet
    attempt = one._directory[header(answer).session]
    assert isinstance(attempt, Attempt)
    key: Any = _Key()
    monkeypatch.setattr(X25519KeyPair, "exchange", _Key.exchange)
    for each in (one, two):
        each.local = replace(each.local, entropy=_no_chance)
    attempt.handshake._noise._own = {"e": key, "s": key}  # type: ignore[union-attr]
    for packet, take in (
        (call, lambda bad: two.answer(bad, header(bad), 5)),
        (ask, lambda bad: one.on_request(bad, 5, silent=True)),
        (answer, lambda bad: one.finish(attempt, bad, 5)),
    ):
        for at in range(16, len(packet) - (0 if packet is answer else 16)):
            bad = bytearray(packet)
            bad[at] ^= 1
            with pytest.raises(Dropped, match="mac"):
                take(bytes(bad))
    two._highest_handshake = (0, 0)
    with pytest.raises(_Untouched):
        two.answer(call, header(call), 5)
    with pytest.raises(_Untouched):
        one.finish(attempt, answer, 5)


def established(one: Association, two: Association) -> tuple[SealedChannel, SealedChannel]:
    """Return both ends of a session that both have in use."""
    here, there = joined(one, two)
    two.confirm(there, 0)
    assert one.current is here and two.current is there
    return here, there


def test_only_the_caller_renews_old_or_worn_sessions() -> None:
    one = association(1)
    two = association(2)
    here, there = established(one, two)
    assert not one.needs_handshake(REKEY_MS, silent=False)
    assert one.needs_handshake(REKEY_MS + OVERLAP_MS + 1, silent=False)
    assert not two.needs_handshake(REKEY_MS * 9, silent=False)
    here.sent = REKEY_PACKETS
    assert not one.needs_handshake(REKEY_MS, silent=False)
    for side in ("sent", "highest_received"):
        here.sent = here.highest_received = 0
        setattr(here, side, REKEY_PACKETS + 1)
        assert one.needs_handshake(REKEY_MS, silent=False), "either direction wears it"
        setattr(there, side, REKEY_PACKETS + 1)
        assert not two.needs_handshake(REKEY_MS, silent=False)


def test_a_session_that_was_replaced_opens_for_ten_seconds_more() -> None:
    one = association(1)
    two = association(2)
    old, _ = established(one, two)
    call = one.start_attempt(5000)[0]
    answer = two.answer(call, header(call), 5000)
    attempt = one._directory[header(answer.packet).session]
    assert isinstance(attempt, Attempt)
    new = one.finish(attempt, answer.packet, 5000).channel
    assert new is one.current and new is not old
    one.expire(5000 + OVERLAP_MS - 1)
    assert one._directory.get(old.mine) is old
    one.expire(5000 + OVERLAP_MS)
    assert old.mine not in one._directory and one._directory[new.mine] is new


def test_replaced_sessions_do_not_pile_up() -> None:
    one = association(1)
    two = association(2)
    sessions = [established(one, two) for _ in range(30)]
    for end, made in zip((one, two), zip(*sessions, strict=True), strict=True):
        assert end.channels == (made[-1], *made[-1 - OLDER_MAX : -1])
        assert set(end._directory) == {channel.mine for channel in end.channels}


def test_no_counter_is_used_beyond_its_last() -> None:
    here, _ = joined(association(1), association(2))
    here.sent = COUNTER_MAX - 2
    here.seal(BEAT, b"the last one")
    with pytest.raises(AssertionError, match="packet counter is exhausted"):
        here.seal(BEAT, b"one too many")


def test_a_session_that_is_not_renewed_expires_on_both_ends() -> None:
    one = association(1)
    two = association(2)
    here, there = established(one, two)
    packet = here.seal(BEAT, b"late")
    for end, channel in ((one, here), (two, there)):
        assert not end.end_if_expired(EXPIRE_MS - 1)
        assert end.end_if_expired(EXPIRE_MS) and end.current is None
        assert end.needs_handshake(EXPIRE_MS, silent=False)
        assert end._directory[channel.mine] is channel, "a crash kernel's notice needs it"
    with pytest.raises(Dropped, match="expired"):
        there.open(packet, header(packet).counter)
    here, there = established(one, two)
    assert (list(one._directory), list(two._directory)) == ([here.mine], [there.mine])


@pytest.mark.parametrize("is_caller", [True, False])
@pytest.mark.parametrize(
    ("level", "peer_level", "peer_features", "refused"),
    [
        (7, 7, (6, 7), "this"),
        (7, 7, (7, 8), "this"),
        (1, 1, FEATURES, ""),
        (7, 8, (7, 8), ""),
        (8, 7, (7, 8), ""),
        (8, 7, FEATURES, ""),
        (8, 7, (6, 7), "peer"),
    ],
)
def test_only_the_node_that_does_not_fit_the_cluster_is_refused(
    is_caller: bool, level: int, peer_level: int, peer_features: Range, refused: str
) -> None:
    this = association(1 if is_caller else 2, level=level)
    peer = association(2 if is_caller else 1, level=peer_level, features=peer_features)
    verdicts = met(this, peer) if is_caller else met(peer, this)[::-1]
    assert [*map(bool, verdicts)] == [refused == "this", refused == "peer"]
