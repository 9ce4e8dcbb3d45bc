"""Two new nodes trust each other by the same key or by a code that people compare, and only so."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.ring.transport.curves import X25519KeyPair
from pcsx.ring.transport.first_trust import (
    Token,
    TrustChannel,
    TrustMethod,
    fingerprint,
    public_of,
    token_id,
)
from tests.ring.network import secret_of
from tests.ring.transport.first_trust_support import talk

KEY = bytes(range(32))


def ends(
    seed: int = 1,
    *,
    way: TrustMethod = TrustMethod.KEY,
    ours: bytes | None = KEY,
    theirs: bytes | None = KEY,
) -> tuple[TrustChannel, TrustChannel]:
    chance = random.Random(seed)
    a = chance.randbytes(32)
    b = chance.randbytes(32)
    opener = TrustChannel(opener=True, identity=a, shared=ours, entropy=chance.randbytes, way=way)
    other = TrustChannel(opener=False, identity=b, shared=theirs, entropy=chance.randbytes)
    return opener, other


def test_equal_keys_open_a_channel_both_ways():
    opener, other = ends()
    talk(opener, other)
    assert opener.open and other.open
    assert other.take(opener.seal(b"survey")) == ([], b"survey")
    assert opener.take(other.seal(b"here")) == ([], b"here")


def test_each_end_knows_the_others_identity():
    opener, other = ends()
    talk(opener, other)
    chance = random.Random(1)
    assert other.peer_key == public_of(chance.randbytes(32))
    assert opener.peer_key == public_of(chance.randbytes(32))


def test_different_keys_fail_on_both_ends():
    opener, other = ends(theirs=bytes(32))
    talk(opener, other)
    assert not opener.open and not other.open
    assert "two nodes have different bootstrap keys" in opener.failure
    assert "two nodes have different bootstrap keys" in other.failure


def test_missing_key_is_reported():
    opener, other = ends(theirs=None)
    talk(opener, other)
    assert opener.failure == "this node has no bootstrap key"


def test_both_ends_show_the_same_six_digits():
    opener, other = ends(way=TrustMethod.CODE, ours=None, theirs=None)
    talk(opener, other)
    assert opener.digits == other.digits
    assert len(opener.digits) == 6 and opener.digits.isdigit()


def test_attacker_in_between_changes_the_digits():
    opener, middle_in = ends(2, way=TrustMethod.CODE, ours=None, theirs=None)
    middle_out, other = ends(3, way=TrustMethod.CODE, ours=None, theirs=None)
    talk(opener, middle_in)
    talk(middle_out, other)
    assert opener.digits != other.digits


def test_an_opener_that_changes_its_key_after_the_fact_is_refused():
    opener, other = ends(way=TrustMethod.CODE, ours=None, theirs=None)
    (answer,), _ = other.take(opener.start())
    (reveal,), _ = opener.take(answer)
    forged = random.Random(9).randbytes(32) + reveal[32:]
    (refusal,), _ = other.take(forged)
    assert not other.open
    assert refusal.startswith(b"pcsx-refused-2:")


def test_a_replayed_message_does_not_open():
    opener, other = ends()
    talk(opener, other)
    sealed = opener.seal(b"adopt")
    assert other.take(sealed)[1] == b"adopt"
    assert other.take(sealed)[1] is None
    assert other.failure


@given(st.binary(max_size=200), st.integers(0, 3))
def test_garbage_at_any_step_never_raises_and_never_opens(garbage: bytes, step: int):
    opener, other = ends()
    messages = [opener.start()]
    for _ in range(step):
        if not messages:
            break
        messages, _ = other.take(messages[0])
        if messages:
            messages, _ = opener.take(messages[0])
    was_open = other.open
    other.take(garbage)
    assert other.open == was_open


@pytest.mark.parametrize("public", [bytes(32), bytes(range(32))])
def test_a_fingerprint_is_eight_groups_of_four(public: bytes):
    assert [len(group) for group in fingerprint(public).split(":")] == [4] * 8


def test_no_chance_of_the_keys_looks_like_a_refusal():
    for seed in range(600):
        opener, other = ends(seed)
        talk(opener, other)
        assert (opener.open, opener.failure, other.failure) == (True, "", ""), seed


def test_token_survives_its_text_and_damage_is_reported() -> None:
    token = Token("ab" * 16, b"f" * 16, b"s" * 16, ("10.0.0.1 5450", "fe80::1 5450"))
    text = token.to_text()

    assert Token.from_text(text) == token
    assert Token.from_text(f" {text[:20].upper()}\n{text[20:]} ") == token
    for wrong in ("", "x", text[:-1], text[:10] + ("a" if text[10] != "a" else "b") + text[11:]):
        with pytest.raises(ValueError):
            Token.from_text(wrong)


def test_only_the_right_token_opens_a_channel() -> None:
    token = Token("ab" * 16, b"f" * 16, b"s" * 16, ())
    for shared, is_open in ((token.shared, True), (b"x" * 32, False), (None, False)):
        chance = random.Random(1).randbytes
        opener = TrustChannel(
            opener=True,
            identity=b"1" * 32,
            shared=token.shared,
            entropy=chance,
            way=TrustMethod.TOKEN,
            token=token.id,
        )
        other = TrustChannel(
            opener=False, identity=b"2" * 32, shared=shared, entropy=random.Random(2).randbytes
        )
        words = [opener.start()]
        assert token_id(words[0]) == token.id
        ends = [other, opener]
        while words and not (opener.failure or other.failure):
            words, _ = ends[0].take(words[0])
            ends.reverse()

        assert (opener.open and other.open) == is_open


def test_the_other_end_has_fixed_the_code_with_its_only_message():
    """Whatever it says after the opener's last message, it can change the code no more."""
    opener, other = ends(way=TrustMethod.CODE)
    (answer,), _ = other.take(opener.start())
    (reveal,), _ = opener.take(answer)
    fixed = opener._handshake.digits
    opener.take(other.take(reveal)[0][0])
    assert opener.digits == other.digits == fixed


@pytest.mark.parametrize("changed", ["identity", "salt"])
def test_an_opener_cannot_choose_the_code_after_the_answer(changed):
    opener, other = ends(way=TrustMethod.CODE)
    (answer,), _ = other.take(opener.start())
    if changed == "salt":
        opener._handshake._salt = bytes(32)
    else:
        opener._handshake._noise._own["s"] = X25519KeyPair(secret_of(9))
    other.take(opener.take(answer)[0][0])
    assert other.failure and not other.open


def test_a_refusal_after_the_code_is_known_earns_no_other_try():
    opener, other = ends(way=TrustMethod.CODE)
    opener.take(other.take(opener.start())[0][0])
    opener.take(other.refuse("n2 waits for a user: run there: pcsx cluster accept"))
    assert "accept" not in opener.failure.replace("intercepted", "")


@pytest.mark.parametrize("size", [0, 65_518, 65_519, 65_520, 2 * 65_519, 200_000])
def test_a_payload_of_any_size_passes_and_none_can_be_cut(size):
    opener, other = ends()
    talk(opener, other)
    payload = random.Random(size).randbytes(size)
    assert other.take(opener.seal(payload)) == ([], payload)
    sealed = opener.seal(payload)
    assert other.take(sealed[: (len(sealed) - 1) // 65_535 * 65_535])[1] is None
