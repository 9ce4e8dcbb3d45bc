"""Prints what the Noise library dissononce sends in the handshakes of the cipher suite `fips`.

    pip install dissononce==0.34.3
    python tests/peers/noise_transcripts.py >tests/recorded/noise_transcripts.txt

tests/ring/transport/test_noise.py expects the same of pcsx. dissononce has no P-256, so this file
computes it in plain arithmetic, without OpenSSL.
"""

from dissononce.cipher.aesgcm import AESGCMCipher
from dissononce.dh.dh import DH
from dissononce.dh.keypair import KeyPair
from dissononce.dh.private import PrivateKey
from dissononce.dh.public import PublicKey
from dissononce.hash.sha256 import SHA256Hash
from dissononce.processing.handshakepatterns.interactive.KK import KKHandshakePattern
from dissononce.processing.handshakepatterns.interactive.XX import XXHandshakePattern
from dissononce.processing.impl.cipherstate import CipherState
from dissononce.processing.impl.handshakestate import HandshakeState
from dissononce.processing.impl.symmetricstate import SymmetricState
from dissononce.processing.modifiers.psk import PSKPatternModifier

PRIME = 2**256 - 2**224 + 2**192 + 2**96 - 1
GENERATOR = (
    0x6B17D1F2E12C4247F8BCE6E563A440F277037D812DEB33A0F4A13945D898C296,
    0x4FE342E2FE1A7F9B8EE7EB4A7C0F9E162BCE33576B315ECECBB6406837BF51F5,
)
PATTERNS = {
    "KKpsk2": PSKPatternModifier(2).modify(KKHandshakePattern()),
    "XX": XXHandshakePattern(),
    "XXpsk3": PSKPatternModifier(3).modify(XXHandshakePattern()),
}


def add(first, second):
    x1, y1 = first
    x2, y2 = second
    rise, run = (3 * x1 * x1 - 3, 2 * y1) if first == second else (y2 - y1, x2 - x1)
    slope = rise * pow(run, -1, PRIME)
    x = (slope * slope - x1 - x2) % PRIME
    return x, (slope * (x1 - x) - y1) % PRIME


def multiply(private, point):
    result = point
    for bit in f"{int.from_bytes(private):b}"[1:]:
        result = add(result, result)
        if bit == "1":
            result = add(result, point)
    return result


def key_pair(byte):
    private = bytes([byte]) * 32
    x, y = multiply(private, GENERATOR)
    return KeyPair(PublicKey(65, b"\4" + x.to_bytes(32) + y.to_bytes(32)), PrivateKey(private))


class P256(DH):
    def __init__(self, ephemeral):
        super().__init__("P256", 65)
        self._ephemeral = ephemeral

    def generate_keypair(self, privatekey=None):
        return self._ephemeral

    def create_public(self, data):
        return PublicKey(65, data)

    def dh(self, keypair, publickey):
        point = int.from_bytes(publickey.data[1:33]), int.from_bytes(publickey.data[33:])
        return multiply(keypair.private.data, point)[0].to_bytes(32)


class TruncatingGcm(AESGCMCipher):
    def rekey(self, key):
        """Return the first 32 bytes, as the specification says. dissononce keeps the tag too."""
        return super().rekey(key)[:32]


def transcript(name):
    ends = []
    for side in range(2):
        symmetric = SymmetricState(CipherState(TruncatingGcm()), SHA256Hash())
        ends.append(HandshakeState(symmetric, P256(key_pair(3 + side))))
        ends[-1].initialize(
            PATTERNS[name],
            not side,
            b"test",
            s=key_pair(1 + side),
            rs=key_pair(2 - side).public if "KK" in name else None,
            psks=(bytes([5]) * 32,) if "psk" in name else None,
        )
    writer, reader = ends
    ciphers = None
    while ciphers is None:
        message = bytearray()
        ciphers = writer.write_message(b"hello", message)
        reader.read_message(bytes(message), bytearray())
        writer, reader = reader, writer
    words = [name, writer.symmetricstate.get_handshake_hash().hex()]  # it covers every byte
    for cipher in ciphers:
        for number in range(2):
            cipher.set_nonce(number)  # its rekey() starts again at 0, against the specification
            words.append(cipher.encrypt_with_ad(b"", b"hi").hex())
            cipher.rekey()
    return " ".join(words)


if __name__ == "__main__":
    print("\n".join(map(transcript, PATTERNS)))
