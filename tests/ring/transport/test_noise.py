"""The Noise framework gives the bytes of another implementation, and refuses what is not right."""

from __future__ import annotations

import json
from random import Random

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from pcsx.ring.transport import ring_handshake, tcp_handshake
from pcsx.ring.transport.noise import MESSAGE_MAX, BadMessage, Handshake, public_bytes
from tests.outside import NOISE_VECTORS, needs_noise_vectors

OURS = (ring_handshake.PROTOCOL, tcp_handshake.PROTOCOL, tcp_handshake.PROTOCOL_WITH_SECRET)


def end_of(vector, side):
    def given(name):
        return bytes.fromhex(vector.get(f"{side}_{name}", ""))

    static = given("static")
    return Handshake(
        vector["protocol_name"],
        initiator=side == "init",
        prologue=given("prologue"),
        entropy=lambda _size: given("ephemeral"),
        static=X25519PrivateKey.from_private_bytes(static) if static else None,
        peer_key=given("remote_static"),
        psk=bytes.fromhex("".join(vector.get(f"{side}_psks", ()))),
    )


@needs_noise_vectors
def test_every_vector_is_reproduced_byte_for_byte():
    vectors = json.loads(NOISE_VECTORS.read_bytes())["vectors"]
    assert set(OURS) <= {vector["protocol_name"] for vector in vectors}
    for vector in vectors:
        ends, ciphers = [end_of(vector, "init"), end_of(vector, "resp")], []
        for turn, message in enumerate(vector["messages"]):
            payload, sealed = (bytes.fromhex(message[part]) for part in ("payload", "ciphertext"))
            writer, reader = turn % 2, 1 - turn % 2
            if ciphers:
                got = ciphers[writer][0].encrypt(payload), ciphers[reader][1].decrypt(sealed)
            else:
                got = ends[writer].write(payload), ends[reader].read(sealed)
                ciphers = [end.split() for end in ends if end.is_done]
            assert got == (sealed, payload), (vector["protocol_name"], turn)
        assert ciphers and {end.hash.hex() for end in ends} == {vector["handshake_hash"]}


def pair(name):
    chance = Random(1).randbytes
    keys = [X25519PrivateKey.from_private_bytes(chance(32)) for _ in range(2)]
    return [
        Handshake(
            name,
            initiator=not side,
            prologue=b"test",
            entropy=chance,
            static=keys[side],
            peer_key=public_bytes(keys[1 - side]) if "KK" in name else b"",
            psk=b"k" * 32 if "psk" in name else b"",
        )
        for side in range(2)
    ]


@pytest.mark.parametrize("name", OURS)
def test_a_changed_or_cut_message_is_refused_and_the_right_one_still_passes(name):
    writer, reader = pair(name)
    reader.read(writer.write())
    while not writer.is_done:
        writer, reader = reader, writer
        message = writer.write(b"hello")
        for at in range(0, len(message), 7):
            changed = message[:at] + bytes((message[at] ^ 1,)) + message[at + 1 :]
            for wrong in (changed, message[:at]):
                with pytest.raises(BadMessage):
                    reader.read(wrong)
        assert reader.read(message) == b"hello"
    assert writer.hash == reader.hash


def test_a_message_out_of_turn_too_long_or_with_a_void_key_is_refused():
    one, two = pair(tcp_handshake.PROTOCOL)
    for end, message in ((one, bytes(96)), (two, bytes(MESSAGE_MAX + 1))):
        with pytest.raises(BadMessage):
            end.read(message)
    two.read(bytes(32))
    with pytest.raises(BadMessage):
        two.write()
