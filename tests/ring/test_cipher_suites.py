"""Sessions and TCP channels work in either cipher suite, and no peer can force the other one."""

from dataclasses import replace
from itertools import count
from random import Random

import pytest

from pcsx.ring.cipher_suites import ALL_SUITES, CipherSuite
from pcsx.ring.config import RingConfig
from pcsx.ring.transport import direct
from pcsx.ring.transport.first_trust import (
    Token,
    TrustChannel,
    TrustMethod,
    UnusableToken,
    public_of,
)
from pcsx.ring.transport.frames import Boot, ConfigureHeart
from pcsx.ring.transport.packets import BEAT, FIPS_FLAG, FLAGS_AT, Dropped
from pcsx.ring.transport.seal import AES_256_GCM, CHACHA20_POLY1305, EXPIRE_PACKETS, PACKET_CIPHERS
from pcsx.ring.transport.session import Association, Gate, LocalIdentity, _cookie_cipher, _mac
from tests.ring.cipher_suites_support import AFTER, BEFORE, DEFAULT, FIPS, OVERLAP, PREPARE
from tests.ring.network import PSK, secret_of
from tests.ring.transport.direct_support import TO_2, packets_of, path_with
from tests.ring.transport.first_trust_support import talk
from tests.ring.transport.session_support import HERE, header, joined

STAGES = (BEFORE, PREPARE, OVERLAP, AFTER)


def identity_in(config, me, usable=ALL_SUITES, ciphers=PACKET_CIPHERS):
    frame = ConfigureHeart(me, Boot(1, me), b"", secret_of(me), (PSK,), usable_suites=usable)
    return LocalIdentity.of(frame, config, Random(me).randbytes, ciphers)


def node_in(config, me, **more):
    return Association(identity_in(config, me, **more), config.node(3 - me), {}, count(1))


def reconfigure(association, config):
    me = association.local.me
    association.local = replace(identity_in(config, me), entropy=association.local.entropy)
    association.peer = config.node(3 - me)


def connect(caller, called):
    """Return the suite of the session that two calls produce, or None."""
    for _ in range(2):
        try:
            return joined(caller, called)[0].suite
        except Dropped as dropped:
            assert dropped.reason == "suite"
    return None


def test_every_stage_survives_encoding_and_defaults_are_left_out():
    assert all(RingConfig.from_bytes(config.to_bytes()) == config for config in STAGES)
    assert b"suite" not in BEFORE.to_bytes() and b"other_key" not in BEFORE.to_bytes()


@pytest.mark.parametrize("called", range(4))
@pytest.mark.parametrize("caller", range(4))
def test_nodes_connect_exactly_in_the_suites_that_both_accept(caller, called):
    common = [suite for suite in STAGES[caller].suites if suite in STAGES[called].suites]
    suite = connect(node_in(STAGES[caller], 1), node_in(STAGES[called], 2))
    assert suite is next(iter(common), None)


@pytest.mark.parametrize(("here", "there"), [(BEFORE, OVERLAP), (AFTER, PREPARE)])
def test_request_for_a_call_in_the_other_suite_is_dropped(here, there):
    with pytest.raises(Dropped, match="suite"):
        node_in(here, 1).on_request(node_in(there, 2).start_attempt(0)[0], 0, silent=True)


def test_node_in_fips_mode_uses_only_the_new_suite_during_a_change():
    assert connect(node_in(PREPARE, 1), node_in(PREPARE, 2, usable=(FIPS,))) is FIPS
    assert not node_in(BEFORE, 1, usable=(FIPS,)).needs_handshake(0, silent=True)


def test_fips_session_never_uses_chacha20():
    prefers_chacha = {n: PACKET_CIPHERS[n] for n in (CHACHA20_POLY1305, AES_256_GCM)}
    ends = [node_in(AFTER, me, ciphers=prefers_chacha) for me in (1, 2)]
    assert [channel.direct_keys.cipher for channel in joined(*ends)] == [AES_256_GCM] * 2


def test_fips_call_without_the_noise_flag_is_dropped():
    call = bytearray(node_in(AFTER, 1).start_attempt(0)[0][:-32])
    call[FLAGS_AT] = FIPS_FLAG
    call = bytes(call) + _mac(PSK, AFTER.node(2).key, bytes(call)) + bytes(16)
    called = node_in(AFTER, 2)
    with pytest.raises(Dropped, match="handshake"):
        called.answer(call, header(call), 0)


def test_working_session_is_replaced_only_by_one_in_the_active_suite():
    caller = node_in(PREPARE, 1)
    called = node_in(PREPARE, 2)
    joined(caller, called)
    reconfigure(caller, OVERLAP)
    for now_ms in (2000, 4000, 6000):
        assert caller.needs_handshake(now_ms, silent=False)
        assert caller.start_attempt(now_ms)[0][FLAGS_AT] & FIPS_FLAG


def test_sessions_of_the_retired_suite_are_forgotten():
    caller = node_in(PREPARE, 1)
    called = node_in(PREPARE, 2)
    joined(caller, called)
    reconfigure(caller, OVERLAP)
    assert not caller.drop_retired_suite()
    assert connect(caller, called) is FIPS and len(caller.channels) == 2
    reconfigure(caller, AFTER)
    assert not caller.drop_retired_suite()
    assert [channel.suite for channel in caller.channels] == [FIPS]


def test_worn_out_session_ends():
    caller = node_in(AFTER, 1)
    channel, _ = joined(caller, node_in(AFTER, 2))
    channel.sent = EXPIRE_PACKETS
    assert caller.end_if_expired(1)
    with pytest.raises(Dropped, match="expired"):
        channel.seal(BEAT, b"")


def test_direct_path_hands_over_to_the_heart_when_its_key_is_worn(monkeypatch):
    monkeypatch.setattr(direct, "REKEY_PACKETS", 2)
    path = path_with(TO_2)
    assert packets_of(path) and packets_of(path)
    packets, frames = path.send((2,), b"third")
    assert not packets and frames[0].nodes == (2,)


def test_cookie_admits_a_fips_call_and_has_a_key_of_its_own():
    caller = node_in(AFTER, 1)
    called = node_in(AFTER, 2)
    gate = Gate(Random(5).randbytes)
    gate.BUSY = 0
    call = caller.start_attempt(0)[0]
    assert not gate.admits(call, HERE, 0)
    caller.take_cookie(gate.cookie_for(call, header(call), HERE, called), 1)
    assert gate.admits(caller.start_attempt(1)[0], HERE, 1)
    ciphers = [_cookie_cipher(FIPS, PSK, b"", bytes([n]) * 12) for n in range(2)]
    assert len({cipher.encrypt(bytes(12), b"", b"") for cipher in ciphers}) == 2


def channels(opener_suites, other_suites):
    common = {"shared": bytes(32), "entropy": Random(1).randbytes}
    return (
        TrustChannel(
            opener=True, identity=secret_of(1), way=TrustMethod.KEY, suites=opener_suites, **common
        ),
        TrustChannel(opener=False, identity=secret_of(2), suites=other_suites, **common),
    )


@pytest.mark.parametrize("suite", CipherSuite)
def test_channel_proves_the_keys_of_its_suite(suite):
    opener, other = channels((suite,), ALL_SUITES)
    talk(opener, other)
    assert [other.peer_key, opener.peer_key] == [public_of(secret_of(n), suite) for n in (1, 2)]
    assert other.take(opener.seal(b"hello")) == ([], b"hello")


@pytest.mark.parametrize("suite", CipherSuite)
def test_channel_in_the_other_suite_is_refused_without_a_fallback(suite):
    opener, other = channels((suite.other,), (suite,))
    talk(opener, other)
    assert opener.failure == f"it accepts only the cipher suite {suite}"
    assert opener.fallback_suite is None and not other.open


def test_opener_that_accepts_both_suites_falls_back_once():
    opener, other = channels(ALL_SUITES, (FIPS,))
    talk(opener, other)
    assert opener.fallback_suite is FIPS
    opener, other = channels(ALL_SUITES, (DEFAULT,))
    opener.take(other.take(opener.start(suite=FIPS))[0][0])
    assert opener.failure and opener.fallback_suite is None


@pytest.mark.parametrize("suite", CipherSuite)
def test_token_keeps_its_suite(suite):
    token = Token("c" * 32, bytes(16), bytes(range(16)), ("10.0.0.1 5450",), suite)
    assert Token.from_text(token.to_text()) == token
    with pytest.raises(UnusableToken):
        Token.from_text(token.to_text(), (suite.other,))
