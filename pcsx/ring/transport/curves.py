"""Diffie-Hellman key pairs on X25519 and on NIST P-256.

A machine has one 32-byte secret, its *identity*, from which it derives a static key pair for each
cipher suite. Configurations and tokens identify a machine by a 32-byte *key*. On X25519 that is the
public key. On P-256 it is the x coordinate, and static keys are chosen so that y is even. Noise
messages carry the whole point, uncompressed.
"""

from collections.abc import Callable
from functools import lru_cache
from itertools import count
from typing import ClassVar, Final

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey

from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.transport.keyed_hashes import compute_mac

KEY_BYTES: Final = 32
"""Size of a secret, a machine's key, a cipher key and a hash."""
_P256: Final = ec.SECP256R1()
_P256_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
_EVEN_Y: Final = b"\x02"
_UNCOMPRESSED: Final = b"\x04"
"""Prefixes of an encoded point (SEC 1, 2.3.3)."""


class BadMessage(ValueError):
    """A message is truncated, too long or out of sequence, or cannot be decrypted."""


class InvalidKey(BadMessage):
    """A public key is malformed, is not on its curve, or has a low order."""


class KeyPair:
    """A private key and its public key. Each subclass is one curve."""

    suite: ClassVar[CipherSuite]
    public_size: ClassVar[int]
    public: bytes
    """The public key as Noise messages carry it."""

    @property
    def key(self) -> bytes:
        """The public key as it is stored in the configuration."""
        return self.compress(self.public)

    @classmethod
    def generate(cls, entropy: Callable[[int], bytes]) -> KeyPair:
        """Return a new key pair. *entropy(n)* returns n random bytes."""
        raise NotImplementedError

    @classmethod
    def derive_static(cls, identity: bytes) -> KeyPair:
        """Return the static key pair of the machine with the secret *identity*."""
        raise NotImplementedError

    @staticmethod
    def compress(public: bytes) -> bytes:
        """Return the 32-byte form of the static key *public*, as stored in the configuration."""
        raise NotImplementedError

    @staticmethod
    def expand(key: bytes) -> bytes:
        """Return the public key that `compress` turns into *key*, or raise `InvalidKey`."""
        raise NotImplementedError

    def exchange(self, public: bytes) -> bytes:
        """Return the secret shared with the owner of *public*, or raise `InvalidKey`."""
        raise NotImplementedError


class X25519KeyPair(KeyPair):
    """A key pair of the default suite (RFC 7748)."""

    suite = CipherSuite.DEFAULT
    public_size = KEY_BYTES

    def __init__(self, private: bytes) -> None:
        self._private = X25519PrivateKey.from_private_bytes(private)
        self.public = self._private.public_key().public_bytes_raw()

    @classmethod
    def generate(cls, entropy: Callable[[int], bytes]) -> X25519KeyPair:
        """Return a new key pair."""
        return cls(entropy(KEY_BYTES))

    @classmethod
    def derive_static(cls, identity: bytes) -> X25519KeyPair:
        """Return the key pair whose private key is *identity*."""
        return cls(identity)

    @staticmethod
    def compress(public: bytes) -> bytes:
        """Return *public*, which is already 32 bytes long."""
        return public

    @staticmethod
    def expand(key: bytes) -> bytes:
        """Return *key*. A key of low order is rejected later, by `exchange`."""
        if len(key) != KEY_BYTES:
            raise InvalidKey("a public key is invalid")
        return key

    def exchange(self, public: bytes) -> bytes:
        """Return the shared secret. OpenSSL rejects keys that would make it zero."""
        try:
            return self._private.exchange(X25519PublicKey.from_public_bytes(public))
        except ValueError:
            raise InvalidKey("a public key is invalid") from None


class P256KeyPair(KeyPair):
    """A key pair of the FIPS suite (NIST SP 800-56A). *private* is its scalar, big-endian."""

    suite = CipherSuite.FIPS
    public_size = 1 + 2 * KEY_BYTES

    def __init__(self, private: bytes) -> None:
        self._scalar = int.from_bytes(private, "big")
        self._private = ec.derive_private_key(self._scalar, _P256)
        self.public = _encode_point(self._private.public_key())

    @classmethod
    def generate(cls, entropy: Callable[[int], bytes]) -> P256KeyPair:
        """Return a new key pair."""
        # Draw until a candidate is in range. Reducing it modulo the order instead would make some
        # keys more likely.
        while not 0 < int.from_bytes(candidate := entropy(KEY_BYTES), "big") < _P256_ORDER:
            pass
        return cls(candidate)

    @classmethod
    def derive_static(cls, identity: bytes) -> P256KeyPair:
        """Return a key pair with an even y, whose scalar reveals nothing of *identity*."""
        # Derive the scalar with a MAC, because *identity* is also the X25519 private key. Used as
        # the scalar here, a break of one curve would reveal the key on the other.
        attempts = count()
        pair = cls.generate(
            lambda size: compute_mac(
                cls.suite, identity, next(attempts).to_bytes(4, "big"), size, b"pcsx-ec"
            )
        )
        # If y is odd, negate the scalar, which keeps x and makes y even. Peers reconstruct the
        # point from x and an even y, and would otherwise hash another point into the handshake.
        if pair.public[-1] & 1:
            return cls((_P256_ORDER - pair._scalar).to_bytes(KEY_BYTES, "big"))
        return pair

    @staticmethod
    def compress(public: bytes) -> bytes:
        """Return the x coordinate."""
        return public[1 : 1 + KEY_BYTES]

    @staticmethod
    def expand(key: bytes) -> bytes:
        """Return the point with the x coordinate *key* and an even y."""
        return _encode_point(_decode_point(_EVEN_Y + key))

    def exchange(self, public: bytes) -> bytes:
        """Return the x coordinate of the shared point."""
        # OpenSSL also reads compressed and hybrid encodings, which would give a key several forms.
        if not public.startswith(_UNCOMPRESSED):
            raise InvalidKey("a public key is invalid")
        return self._private.exchange(ec.ECDH(), _decode_point(public))


def _encode_point(key: ec.EllipticCurvePublicKey) -> bytes:
    """Return the uncompressed point (SEC 1, 2.3.3). The library's encoders would add a megabyte."""
    point = key.public_numbers()
    return b"\x04" + point.x.to_bytes(KEY_BYTES) + point.y.to_bytes(KEY_BYTES)


def _decode_point(data: bytes) -> ec.EllipticCurvePublicKey:
    """Return the validated public key in *data*, or raise `InvalidKey`."""
    # This checks that the coordinates are in range and on the curve, which is a full validation
    # because the cofactor is 1. Multiplying a point of another curve would leak the static key.
    try:
        return ec.EllipticCurvePublicKey.from_encoded_point(_P256, data)
    except ValueError:
        raise InvalidKey("a public key is invalid") from None


CURVES: Final[dict[CipherSuite, type[KeyPair]]] = {
    CipherSuite.DEFAULT: X25519KeyPair,
    CipherSuite.FIPS: P256KeyPair,
}


@lru_cache(maxsize=128)
def static_key_pair(identity: bytes, suite: CipherSuite) -> KeyPair:
    """Return the static key pair in *suite* of the machine with the secret *identity*."""
    return CURVES[suite].derive_static(identity)


def is_valid_key(key: bytes, suite: CipherSuite) -> bool:
    """Return whether *key* is well-formed as a machine's key in *suite*."""
    try:
        CURVES[suite].expand(key)
    except InvalidKey:
        return False
    return True
