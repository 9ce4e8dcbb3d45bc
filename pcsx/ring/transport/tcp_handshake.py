"""The Noise handshake for a TCP connection: XX, or XXpsk3 if both ends share a secret.

Administrators can compare a six-digit code derived from the handshake hash, so neither end may be
able to choose that hash. The first message of the *opener* (the connecting end) therefore commits
to its static key and to 32 random bytes, which it reveals only in its last message. The opener is
bound before it has seen anything, and the other end has sent everything before it learns those
bytes. An empty fourth message confirms the keys to the opener.
"""

import hashlib
import hmac
from collections.abc import Callable
from typing import Final

from pcsx.ring.transport.curves import (
    KEY_BYTES,
    BadMessage,
    KeyPair,
)
from pcsx.ring.transport.noise import (
    MESSAGE_MAX,
    TAG_BYTES,
    CipherState,
    Handshake,
    protocol_name,
)

PATTERN: Final = "XX"
PATTERN_WITH_SECRET: Final = "XXpsk3"
_CHUNK_SIZE: Final = MESSAGE_MAX - TAG_BYTES


def _commitment(public: bytes, salt: bytes) -> bytes:
    return hashlib.sha256(b"pcsx commitment" + public + salt).digest()


class TcpHandshake:
    """One end of a handshake, and of the channel that follows it. Methods raise `BadMessage`.

    *head* is the cleartext prefix of the opener's first message, and also the prologue. *shared* is
    the shared secret, or empty. The key pair *static* determines the cipher suite.
    """

    def __init__(
        self,
        head: bytes,
        *,
        opener: bool,
        static: KeyPair,
        shared: bytes,
        entropy: Callable[[int], bytes],
    ) -> None:
        self._head = head
        self._opener = opener
        self._static = static
        self._salt = entropy(KEY_BYTES) if opener else b""
        self._commitment = b""
        self._ciphers: tuple[CipherState, CipherState] | None = None
        self._noise = Handshake(
            protocol_name(PATTERN_WITH_SECRET if shared else PATTERN, static.suite),
            initiator=opener,
            prologue=head,
            entropy=entropy,
            static=static,
            psk=shared and hashlib.sha256(b"pcsx psk" + shared).digest(),
        )
        self.is_open = False

    @property
    def peer_key(self) -> bytes:
        """The other end's static key, as it is stored in the configuration."""
        return self._static.compress(self._noise.peer_key)

    @property
    def digits(self) -> str:
        """Return the code that both ends show once the channel is open."""
        digest = hashlib.sha256(b"pcsx code" + self._noise.hash).digest()
        return f"{int.from_bytes(digest[:8], 'big') % 1_000_000:06d}"

    def start(self) -> bytes:
        """Return the opener's first message."""
        return self._head + self._noise.write(_commitment(self._static.public, self._salt))

    def take(self, data: bytes) -> list[bytes]:
        """Handle a handshake message, and return the replies."""
        noise = self._noise
        if self._ciphers is not None:
            self.unseal(data)
            self.is_open = True
            return []

        if self._opener:
            noise.read(data)
            answer = noise.write(self._salt)
            self._ciphers = noise.split()
            return [answer]

        if not self._commitment:
            self._commitment = noise.read(data[len(self._head) :])
            if len(self._commitment) != KEY_BYTES:
                raise BadMessage("the commitment is missing")
            return [noise.write()]

        salt = noise.read(data)
        if not hmac.compare_digest(_commitment(noise.peer_key, salt), self._commitment):
            raise BadMessage("the message does not match the commitment")
        self._ciphers = noise.split()
        self.is_open = True
        return [self.seal(b"")]

    def seal(self, payload: bytes) -> bytes:
        """Encrypt *payload* as a series of Noise messages. A short message marks the end."""
        assert self._ciphers is not None
        pieces = (payload[at : at + _CHUNK_SIZE] for at in range(0, len(payload) + 1, _CHUNK_SIZE))
        return b"".join(map(self._ciphers[0].encrypt, pieces))

    def unseal(self, data: bytes) -> bytes:
        """Decrypt data that the other end created with `seal`."""
        assert self._ciphers is not None
        pieces = (data[at : at + MESSAGE_MAX] for at in range(0, len(data) + 1, MESSAGE_MAX))
        return b"".join(map(self._ciphers[1].decrypt, pieces))
