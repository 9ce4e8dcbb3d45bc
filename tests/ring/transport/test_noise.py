"""The Noise framework gives the bytes of another implementation, and refuses what is not right."""

import json
import struct
from pathlib import Path
from random import Random

import pytest
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.transport import noise, ring_handshake, tcp_handshake
from pcsx.ring.transport.curves import BadMessage, InvalidKey, P256KeyPair, X25519KeyPair
from pcsx.ring.transport.noise import MESSAGE_MAX, Handshake, protocol_name
from tests.outside import NOISE_VECTORS, needs_noise_vectors

PATTERNS = (ring_handshake.PATTERN, tcp_handshake.PATTERN, tcp_handshake.PATTERN_WITH_SECRET)
OURS = [protocol_name(pattern, suite) for suite in CipherSuite for pattern in PATTERNS]
P256_VECTORS = NOISE_VECTORS.with_name("snow-extended.txt")
TRANSCRIPTS = Path(__file__).parents[2] / "recorded/noise_transcripts.txt"


def end_of(vector, side):
    def given(name):
        return bytes.fromhex(vector.get(f"{side}_{name}", ""))

    static = given("static")
    curve = P256KeyPair if "P256" in vector["protocol_name"] else X25519KeyPair
    return Handshake(
        vector["protocol_name"],
        initiator=side == "init",
        prologue=given("prologue"),
        entropy=lambda _size: given("ephemeral"),
        static=curve(static) if static else None,
        peer_key=given("remote_static"),
        psk=bytes.fromhex("".join(vector.get(f"{side}_psks", ()))),
    )


@needs_noise_vectors
def test_every_vector_is_reproduced_byte_for_byte():
    vectors = json.loads(NOISE_VECTORS.read_bytes())["vectors"]
    assert set(OURS[: len(PATTERNS)]) <= {vector["protocol_name"] for vector in vectors}
    check_vectors(vectors)


def xchacha(key):
    """Return XChaCha20-Poly1305 for nonces that begin with 16 zeros, as in snow's vectors."""
    block = Cipher(algorithms.ChaCha20(key, bytes(16)), None).encryptor().update(bytes(64))
    words = struct.unpack("<4I", block[:16])
    constants = struct.unpack("<4I", b"expand 32-byte k")
    head = [(word - constant) % 2**32 for word, constant in zip(words, constants, strict=True)]
    return ChaCha20Poly1305(struct.pack("<4I", *head) + block[48:])


@pytest.mark.skipif(not P256_VECTORS.exists(), reason="needs snow's vectors: see PCSX_TEST_DATA")
def test_snows_p256_vectors_are_reproduced(monkeypatch):
    monkeypatch.setitem(noise._CIPHERS, "XChaChaPoly", (xchacha, "little"))
    names = [f"Noise_{pattern}_P256_XChaChaPoly_SHA256" for pattern in ("NN", "XX", "KK", "IK")]
    vectors = json.loads(P256_VECTORS.read_bytes())["vectors"]
    vectors = [vector for vector in vectors if vector["protocol_name"] in names]
    assert len(vectors) == len(names)
    check_vectors(vectors)


def check_vectors(vectors):
    for vector in vectors:
        ends = [end_of(vector, "init"), end_of(vector, "resp")]
        ciphers = []
        for turn, message in enumerate(vector["messages"]):
            payload, sealed = (bytes.fromhex(message[part]) for part in ("payload", "ciphertext"))
            writer = turn % 2
            reader = 1 - turn % 2
            if ciphers:
                got = ciphers[writer][0].encrypt(payload), ciphers[reader][1].decrypt(sealed)
            else:
                got = ends[writer].write(payload), ends[reader].read(sealed)
                ciphers = [end.split() for end in ends if end.is_done]
            assert got == (sealed, payload), (vector["protocol_name"], turn)
        assert ciphers and ends[0].hash == ends[1].hash
        assert vector.get("handshake_hash") in (None, ends[0].hash.hex())


def pair(name):
    """Return both ends, with the inputs of tests/peers/noise_transcripts.py."""
    curve = P256KeyPair if "P256" in name else X25519KeyPair
    keys = [curve(bytes([1 + side]) * 32) for side in range(2)]
    return [
        Handshake(
            name,
            initiator=not side,
            prologue=b"test",
            entropy=lambda size, side=side: bytes([3 + side]) * size,
            static=keys[side],
            peer_key=keys[1 - side].public if "KK" in name else b"",
            psk=bytes([5]) * 32 if "psk" in name else b"",
        )
        for side in range(2)
    ]


def complete_fips_handshake(pattern):
    ends = writer, reader = pair(protocol_name(pattern, CipherSuite.FIPS))
    while not writer.is_done:
        reader.read(writer.write(b"hello"))
        writer, reader = reader, writer
    return ends


@pytest.mark.parametrize("pattern", PATTERNS)
def test_fips_suite_sends_the_same_bytes_as_dissononce(pattern):
    ends = complete_fips_handshake(pattern)
    words = [pattern, ends[0].hash.hex()]
    for end in ends:
        sending, _ = end.split()
        for _ in range(2):
            words.append(sending.encrypt(b"hi").hex())
            sending.rekey()
    assert " ".join(words) in TRANSCRIPTS.read_text().splitlines()


def test_both_ends_replace_a_gcm_key_after_its_limit(monkeypatch):
    monkeypatch.setattr(noise, "GCM_REKEY_MESSAGES", 3)
    initiator, responder = complete_fips_handshake("XX")
    sending = initiator.split()[0]
    receiving = responder.split()[1]
    keys = []
    for _ in range(7):
        keys.append(sending.key)
        with pytest.raises(BadMessage):
            receiving.decrypt(bytes(20))
        assert receiving.decrypt(sending.encrypt(b"hi")) == b"hi"
    assert [keys.index(key) for key in keys] == [0, 0, 0, 3, 3, 3, 6]


POINT = P256KeyPair(bytes([9]) * 32).public


@pytest.mark.parametrize(
    "point",
    [
        POINT[:-1] + bytes([POINT[-1] ^ 1]),
        b"\4" + bytes(64),
        b"\4" + b"\xff" * 64,
        bytes(65),
        bytes([6 + POINT[-1] % 2]) + POINT[1:],
    ],
    ids=["off the curve", "zero", "out of range", "infinity", "hybrid encoding"],
)
def test_invalid_p256_point_is_rejected(point):
    _, responder = pair(protocol_name("XX", CipherSuite.FIPS))
    responder.read(point)
    with pytest.raises(InvalidKey):
        responder.write()


def test_p256_point_in_compressed_form_is_rejected():
    with pytest.raises(InvalidKey):
        P256KeyPair(bytes([7]) * 32).exchange(bytes([2 + POINT[-1] % 2]) + POINT[1:33])


def test_static_p256_key_is_reconstructed_from_its_x_coordinate():
    for seed in range(16):
        identity = Random(seed).randbytes(32)
        static = P256KeyPair.derive_static(identity)
        assert P256KeyPair.expand(static.key) == static.public
        assert static.key != P256KeyPair(identity).key


def test_static_p256_key_of_an_identity_never_changes():
    assert P256KeyPair.derive_static(bytes(32)).key.hex() == (
        "36dc80a2a523724f5ae529289c5ab47e849961c48dbfe9ca1df8854ca2f52ac2"
    )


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
    one, two = pair(protocol_name("XX", CipherSuite.DEFAULT))
    for end, message in ((one, bytes(96)), (two, bytes(MESSAGE_MAX + 1))):
        with pytest.raises(BadMessage):
            end.read(message)
    two.read(bytes(32))
    with pytest.raises(BadMessage):
        two.write()
