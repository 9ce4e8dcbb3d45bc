"""The Noise protocol framework, revision 34 (https://noiseprotocol.org/noise.html), over X25519.

The classes are those of its section 5, and do no I/O. The ring (`ring_handshake.py`) and the TCP
dialogues (`tcp_handshake.py`) choose their protocols by name.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from typing import Final, Literal

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

KEY_BYTES: Final = 32
"""Size of a public key, of a cipher's key, and of a hash."""
TAG_BYTES: Final = 16
MESSAGE_MAX: Final = 65_535
_NONCE_MAX: Final = 2**64 - 1

_PATTERNS: Final = {
    "NN": ("e", "e ee"),
    "XX": ("e", "e ee s es", "s se"),
    "KK": ("e es ss", "e ee se"),
    "IK": ("e es s ss", "e ee se"),
}
"""The tokens of each message. `K` in a name: the other end knows that end's static key before."""
_Cipher = tuple[type[AESGCM] | type[ChaCha20Poly1305], Literal["big", "little"]]
_CIPHERS: Final[dict[str, _Cipher]] = {
    "AESGCM": (AESGCM, "big"),
    "ChaChaPoly": (ChaCha20Poly1305, "little"),
}
"""Each cipher, with the order of the bytes in its nonces."""
_SHA256: Final = hashes.SHA256()
_HASHES: Final[dict[str, hashes.HashAlgorithm]] = {"SHA256": _SHA256, "BLAKE2s": hashes.BLAKE2s(32)}


class BadMessage(ValueError):
    """A message is cut short, too long, out of turn, or does not decrypt."""


class VoidKey(BadMessage):
    """A public key is none, or gives the same product with every private key."""


def public_bytes(private: X25519PrivateKey) -> bytes:
    """Return the 32 bytes of the public key of *private*."""
    # public_bytes_raw() needs cryptography 40; Debian 12 has 38.
    return private.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)


def product(private: X25519PrivateKey, public: bytes) -> bytes:
    """Return the Diffie-Hellman product, or raise `VoidKey`."""
    try:
        return private.exchange(X25519PublicKey.from_public_bytes(public))
    except ValueError:
        raise VoidKey("a public key is invalid") from None


def derive(
    salt: bytes, secret: bytes, count: int, info: bytes = b"", hash: hashes.HashAlgorithm = _SHA256
) -> list[bytes]:
    """Return *count* keys by HKDF (RFC 5869). Without *info*, this is Noise's function."""
    keys = HKDF(hash, count * KEY_BYTES, salt, info).derive(secret)
    return [keys[at : at + KEY_BYTES] for at in range(0, len(keys), KEY_BYTES)]


class CipherState:
    """A key, and the number of the next message under it."""

    def __init__(self, cipher: _Cipher, key: bytes) -> None:
        self.key = key
        self._aead, self._order = cipher[0](key), cipher[1]
        self._count = 0

    def encrypt(self, plain: bytes, associated: bytes = b"") -> bytes:
        """Return the next message."""
        assert len(plain) + TAG_BYTES <= MESSAGE_MAX
        data = self._aead.encrypt(self._nonce, plain, associated)
        self._count += 1
        return data

    def decrypt(self, data: bytes, associated: bytes = b"") -> bytes:
        """Return the contents of the next message, or raise `BadMessage` and change nothing."""
        try:
            plain = self._aead.decrypt(self._nonce, data, associated)
        except InvalidTag:
            raise BadMessage("it does not decrypt") from None
        self._count += 1
        return plain

    @property
    def _nonce(self) -> bytes:
        assert self._count < _NONCE_MAX, "a key outlived its nonces"
        return bytes(4) + self._count.to_bytes(8, self._order)


class _SymmetricState:
    """The chaining key, the hash of all that was sent, and the present key."""

    def __init__(self, name: bytes, cipher: _Cipher, algorithm: hashes.HashAlgorithm) -> None:
        self._kind, self._algorithm = cipher, algorithm
        self.hash = name.ljust(KEY_BYTES, b"\0") if len(name) <= KEY_BYTES else self._digest(name)
        self._chain = self.hash
        self.cipher: CipherState | None = None

    def _digest(self, data: bytes) -> bytes:
        digest = hashes.Hash(self._algorithm)
        digest.update(data)
        return digest.finalize()

    def mix_hash(self, data: bytes) -> None:
        self.hash = self._digest(self.hash + data)

    def mix_key(self, secret: bytes) -> None:
        self._chain, key = derive(self._chain, secret, 2, hash=self._algorithm)
        self.cipher = CipherState(self._kind, key)

    def mix_key_and_hash(self, secret: bytes) -> None:
        self._chain, mixed, key = derive(self._chain, secret, 3, hash=self._algorithm)
        self.mix_hash(mixed)
        self.cipher = CipherState(self._kind, key)

    def encrypt_and_hash(self, plain: bytes) -> bytes:
        data = plain if self.cipher is None else self.cipher.encrypt(plain, self.hash)
        self.mix_hash(data)
        return data

    def decrypt_and_hash(self, data: bytes) -> bytes:
        plain = data if self.cipher is None else self.cipher.decrypt(data, self.hash)
        self.mix_hash(data)
        return plain

    def split(self) -> tuple[CipherState, CipherState]:
        first, second = derive(self._chain, b"", 2, hash=self._algorithm)
        return CipherState(self._kind, first), CipherState(self._kind, second)


class Handshake:
    """One end of the protocol *name*, such as `Noise_XXpsk3_25519_ChaChaPoly_SHA256`.

    *static* is this end's key, and *peer_key* the other end's if the pattern knows it before.
    *entropy(n)* returns n random bytes.
    """

    def __init__(
        self,
        name: str,
        *,
        initiator: bool,
        prologue: bytes,
        entropy: Callable[[int], bytes],
        static: X25519PrivateKey | None = None,
        peer_key: bytes = b"",
        psk: bytes = b"",
    ) -> None:
        _, pattern, curve, cipher, hash = name.split("_")
        pattern, has_psk, place = pattern.partition("psk")
        assert curve == "25519" and len(psk) == (KEY_BYTES if has_psk else 0)
        self._messages = [message.split() for message in _PATTERNS[pattern]]
        if place == "0":
            self._messages[0].insert(0, "psk")
        elif place:
            self._messages[int(place) - 1].append("psk")
        self._initiator, self._entropy, self._psk = initiator, entropy, psk
        self._own = {} if static is None else {"s": static}
        self._theirs = {"s": peer_key} if peer_key else {}
        """Both by token: `s` is the static key, `e` the ephemeral one."""
        self._turn = 0
        self._state = _SymmetricState(name.encode(), _CIPHERS[cipher], _HASHES[hash])
        self._state.mix_hash(prologue)
        for letter, is_own in zip(pattern, (initiator, not initiator), strict=True):
            if letter == "K":
                self._state.mix_hash(public_bytes(self._own["s"]) if is_own else peer_key)

    @property
    def is_done(self) -> bool:
        """Return whether all messages of the pattern have passed."""
        return self._turn == len(self._messages)

    @property
    def hash(self) -> bytes:
        """Return the hash of the handshake so far. Once it is done, this identifies it."""
        return self._state.hash

    @property
    def peer_key(self) -> bytes:
        """Return the static key of the other end, or b"" while it is unknown."""
        return self._theirs.get("s", b"")

    @property
    def _writes(self) -> bool:
        return (self._turn % 2 == 0) == self._initiator

    def write(self, payload: bytes = b"") -> bytes:
        """Return this end's next message. Raise `BadMessage` if a key of the other end is."""
        assert self._writes and not self.is_done
        message = b""
        for token in self._messages[self._turn]:
            if token == "e":
                self._own["e"] = X25519PrivateKey.from_private_bytes(self._entropy(KEY_BYTES))
                message += self._mix_ephemeral(public_bytes(self._own["e"]))
            elif token == "s":
                message += self._state.encrypt_and_hash(public_bytes(self._own["s"]))
            else:
                self._mix_secret(token)
        message += self._state.encrypt_and_hash(payload)
        assert len(message) <= MESSAGE_MAX
        self._turn += 1
        return message

    def read(self, message: bytes) -> bytes:
        """Return the payload of the other end's next message, or raise `BadMessage`.

        An invalid message changes nothing: over UDP, the right one may still come.
        """
        if self._writes or self.is_done or len(message) > MESSAGE_MAX:
            raise BadMessage("it is out of turn, or too long")
        before = self._state, self._theirs
        self._state, self._theirs = copy(self._state), dict(self._theirs)
        self._state.cipher = copy(self._state.cipher)
        try:
            payload = self._read(message)
        except BadMessage:
            self._state, self._theirs = before
            raise
        self._turn += 1
        return payload

    def _read(self, rest: bytes) -> bytes:
        state = self._state
        for token in self._messages[self._turn]:
            if token not in ("e", "s"):
                self._mix_secret(token)
                continue
            size = KEY_BYTES + (TAG_BYTES if token == "s" and state.cipher is not None else 0)
            if len(rest) < size:
                raise BadMessage("it is cut short")
            take = self._mix_ephemeral if token == "e" else state.decrypt_and_hash
            self._theirs[token], rest = take(rest[:size]), rest[size:]
        return state.decrypt_and_hash(rest)

    def _mix_ephemeral(self, public: bytes) -> bytes:
        self._state.mix_hash(public)
        if self._psk:
            self._state.mix_key(public)
        return public

    def _mix_secret(self, token: str) -> None:
        if token == "psk":
            self._state.mix_key_and_hash(self._psk)
            return
        own, theirs = (token[0], token[1]) if self._initiator else (token[1], token[0])
        self._state.mix_key(product(self._own[own], self._theirs[theirs]))

    def split(self) -> tuple[CipherState, CipherState]:
        """Return the ciphers for sending and for receiving, once the handshake is done."""
        assert self.is_done
        first, second = self._state.split()
        return (first, second) if self._initiator else (second, first)
