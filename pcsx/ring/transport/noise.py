"""The Noise protocol framework, revision 34 (https://noiseprotocol.org/noise.html).

The classes follow section 5 of the specification, and do no I/O. The UDP sessions
(`ring_handshake.py`) and TCP connections (`tcp_handshake.py`) select their protocols by name. P-256
is not in the specification. It is used as in the Rust library snow, with uncompressed points and x
as the shared secret.
"""

from collections.abc import Callable
from copy import copy
from typing import Final, Literal

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.transport.curves import KEY_BYTES, BadMessage, KeyPair, P256KeyPair, X25519KeyPair

TAG_BYTES: Final = 16
MESSAGE_MAX: Final = 65_535
GCM_REKEY_MESSAGES: Final = 2**16
"""Number of messages, at most 4 GiB, after which both ends replace an AES-GCM key."""
_NONCE_MAX: Final = 2**64 - 1
"""Reserved for `CipherState.rekey`."""

_ALGORITHMS: Final = {
    CipherSuite.DEFAULT: "25519_ChaChaPoly_SHA256",
    CipherSuite.FIPS: "P256_AESGCM_SHA256",
}
_CURVES: Final[dict[str, type[KeyPair]]] = {"25519": X25519KeyPair, "P256": P256KeyPair}

_PATTERNS: Final = {
    "NN": ("e", "e ee"),
    "XX": ("e", "e ee s es", "s se"),
    "KK": ("e es ss", "e ee se"),
    "IK": ("e es s ss", "e ee se"),
}
"""The tokens of each message. `K` in a name means that the static key is known in advance."""
type _Cipher = tuple[type[AESGCM] | type[ChaCha20Poly1305], Literal["big", "little"]]
_CIPHERS: Final[dict[str, _Cipher]] = {
    "AESGCM": (AESGCM, "big"),
    "ChaChaPoly": (ChaCha20Poly1305, "little"),
}
"""Each cipher, with the byte order of its nonces."""
_SHA256: Final = hashes.SHA256()
_HASHES: Final[dict[str, hashes.HashAlgorithm]] = {"SHA256": _SHA256, "BLAKE2s": hashes.BLAKE2s(32)}


def protocol_name(pattern: str, suite: CipherSuite) -> str:
    """Return the name of the Noise protocol with *pattern*, such as `XXpsk3`, in *suite*."""
    return f"Noise_{pattern}_{_ALGORITHMS[suite]}"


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
        self._new_aead, self._byte_order = cipher
        self._aead = self._new_aead(key)
        self._count = 0

    def encrypt(self, plain: bytes, associated: bytes = b"") -> bytes:
        """Encrypt the next message."""
        assert len(plain) + TAG_BYTES <= MESSAGE_MAX
        data = self._aead.encrypt(self._next_nonce, plain, associated)
        self._advance()
        return data

    def decrypt(self, data: bytes, associated: bytes = b"") -> bytes:
        """Return the contents of the next message, or raise `BadMessage` and change nothing."""
        try:
            plain = self._aead.decrypt(self._next_nonce, data, associated)
        except InvalidTag:
            raise BadMessage("decryption failed") from None
        self._advance()
        return plain

    def rekey(self) -> None:
        """Replace the key by a one-way function of it (section 11.3). The nonces continue."""
        nonce = self._encode_nonce(_NONCE_MAX)
        self.key = self._aead.encrypt(nonce, bytes(KEY_BYTES), b"")[:KEY_BYTES]
        self._aead = self._new_aead(self.key)

    def _advance(self) -> None:
        self._count += 1
        # AES-GCM's security margin shrinks with the square of the data under one key, and the
        # connection to a remote node or a witness can last for years.
        if self._new_aead is AESGCM and self._count % GCM_REKEY_MESSAGES == 0:
            self.rekey()

    @property
    def _next_nonce(self) -> bytes:
        # A repeated nonce would reveal plaintext and let anybody forge messages.
        assert self._count < _NONCE_MAX, "the key's nonces are exhausted"
        return self._encode_nonce(self._count)

    def _encode_nonce(self, number: int) -> bytes:
        return bytes(4) + number.to_bytes(8, self._byte_order)


class _SymmetricState:
    """The chaining key, the handshake hash and the current cipher key."""

    def __init__(self, name: bytes, cipher: _Cipher, algorithm: hashes.HashAlgorithm) -> None:
        self._cipher_type = cipher
        self._algorithm = algorithm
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
        self.cipher = CipherState(self._cipher_type, key)

    def mix_key_and_hash(self, secret: bytes) -> None:
        self._chain, mixed, key = derive(self._chain, secret, 3, hash=self._algorithm)
        self.mix_hash(mixed)
        self.cipher = CipherState(self._cipher_type, key)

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
        return CipherState(self._cipher_type, first), CipherState(self._cipher_type, second)


class Handshake:
    """One end of the protocol *name*, such as `Noise_XXpsk3_25519_ChaChaPoly_SHA256`.

    *static* is this end's key. *peer_key* is the other end's, if the pattern requires it in
    advance. *entropy(n)* returns n random bytes.
    """

    def __init__(
        self,
        name: str,
        *,
        initiator: bool,
        prologue: bytes,
        entropy: Callable[[int], bytes],
        static: KeyPair | None = None,
        peer_key: bytes = b"",
        psk: bytes = b"",
    ) -> None:
        _, pattern, curve, cipher, hash = name.split("_")
        pattern, has_psk, psk_position = pattern.partition("psk")
        self._curve = _CURVES[curve]
        assert static is None or isinstance(static, self._curve)
        assert len(psk) == (KEY_BYTES if has_psk else 0)

        self._messages = [message.split() for message in _PATTERNS[pattern]]
        if psk_position == "0":
            self._messages[0].insert(0, "psk")
        elif psk_position:
            self._messages[int(psk_position) - 1].append("psk")

        self._initiator = initiator
        self._entropy = entropy
        self._psk = psk
        self._own = {} if static is None else {"s": static}
        self._theirs = {"s": peer_key} if peer_key else {}
        """Both are keyed by token: `s` is the static key, and `e` the ephemeral key."""
        self._turn = 0

        self._state = _SymmetricState(name.encode(), _CIPHERS[cipher], _HASHES[hash])
        self._state.mix_hash(prologue)
        for letter, is_own in zip(pattern, (initiator, not initiator), strict=True):
            if letter == "K":
                self._state.mix_hash(self._own["s"].public if is_own else peer_key)

    @property
    def is_done(self) -> bool:
        """Whether all messages of the pattern have been exchanged."""
        return self._turn == len(self._messages)

    @property
    def hash(self) -> bytes:
        """The handshake hash so far. The final value uniquely identifies the handshake."""
        return self._state.hash

    @property
    def peer_key(self) -> bytes:
        """Return the static key of the other end, or b"" while it is unknown."""
        return self._theirs.get("s", b"")

    @property
    def _is_own_turn(self) -> bool:
        return (self._turn % 2 == 0) == self._initiator

    def write(self, payload: bytes = b"") -> bytes:
        """Return this end's next message. Raise `InvalidKey` for a bad key of the other end."""
        assert self._is_own_turn and not self.is_done
        message = b""
        for token in self._messages[self._turn]:
            if token == "e":
                self._own["e"] = self._curve.generate(self._entropy)
                message += self._mix_ephemeral(self._own["e"].public)
            elif token == "s":
                message += self._state.encrypt_and_hash(self._own["s"].public)
            else:
                self._mix_secret(token)
        message += self._state.encrypt_and_hash(payload)
        assert len(message) <= MESSAGE_MAX
        self._turn += 1
        return message

    def read(self, message: bytes) -> bytes:
        """Return the payload of the other end's next message, or raise `BadMessage`.

        An invalid message leaves the state unchanged, because over UDP the valid one may still
        arrive.
        """
        if self._is_own_turn or self.is_done or len(message) > MESSAGE_MAX:
            raise BadMessage("the message is out of sequence or too long")
        saved_state = self._state, self._theirs
        self._state = copy(self._state)
        self._theirs = dict(self._theirs)
        self._state.cipher = copy(self._state.cipher)
        try:
            payload = self._read(message)
        except BadMessage:
            self._state, self._theirs = saved_state
            raise
        self._turn += 1
        return payload

    def _read(self, rest: bytes) -> bytes:
        state = self._state
        for token in self._messages[self._turn]:
            if token not in ("e", "s"):
                self._mix_secret(token)
                continue
            is_encrypted = token == "s" and state.cipher is not None
            size = self._curve.public_size + (TAG_BYTES if is_encrypted else 0)
            if len(rest) < size:
                raise BadMessage("the message is truncated")
            read_key = self._mix_ephemeral if token == "e" else state.decrypt_and_hash
            self._theirs[token] = read_key(rest[:size])
            rest = rest[size:]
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

        # A token such as `es` names the initiator's key first, and then the responder's.
        own, theirs = (token[0], token[1]) if self._initiator else (token[1], token[0])
        self._state.mix_key(self._own[own].exchange(self._theirs[theirs]))

    def split(self) -> tuple[CipherState, CipherState]:
        """Return the ciphers for sending and for receiving, once the handshake is done."""
        assert self.is_done
        first, second = self._state.split()
        return (first, second) if self._initiator else (second, first)
