"""Join tokens and the rotation state of the cluster key, as recorded in the replicated log.

The log never contains a token or the cluster key itself. For a key it holds the SHA-256. For a
token it holds the derived key with which both ends authenticate, masked so that only the issuing
node can read it (release 0.2 stored it unmasked).
"""

import hmac
from typing import Any, Final

from pcsx.common.lean import dataclass

TOKENS_MAX: Final = 64
"""Maximum number of tokens. A new one replaces the oldest."""
_SHARED_BYTES: Final = 32


@dataclass(frozen=True, slots=True)
class TokenMade:
    """Log entry: a machine that has the token *id* may join once, until *until_s*.

    *shared* is the key derived from the token, preceded by the issuer's id if it is masked. An
    entry with the same *id* and the time 0 revokes the token.
    """

    id: bytes
    shared: bytes
    until_s: int
    by: str

    @property
    def issuer(self) -> int:
        """Return the only node that can read the key; 0 if it is not masked."""
        return self.shared[0] if len(self.shared) > _SHARED_BYTES else 0

    def key_for(self, node: int, identity: bytes) -> bytes | None:
        """Return the shared key, if *node* with the private key *identity* can read it."""
        if not self.issuer:
            return self.shared
        return _masked(self.shared[1:], self.id, identity) if node == self.issuer else None


def hidden(shared: bytes, id: bytes, issuer: int, identity: bytes) -> bytes:
    """Return the *shared* key of the token *id*, masked with the issuer's private key."""
    return bytes((issuer,)) + _masked(shared, id, identity)


def _masked(shared: bytes, id: bytes, identity: bytes) -> bytes:
    mask = hmac.digest(identity, b"pcsx token" + id, "sha256")
    return bytes(key_byte ^ mask_byte for key_byte, mask_byte in zip(shared, mask, strict=False))


@dataclass(frozen=True, slots=True)
class TokenUsed:
    """*node* has joined with the token *id*, which is now invalid."""

    id: bytes
    node: str


@dataclass(frozen=True, slots=True)
class KeyPrepared:
    """The cluster will get a key with this *sha256*.

    Each node reports when it has stored the key.
    """

    sha256: bytes
    why: str


@dataclass(frozen=True, slots=True)
class KeyActive:
    """All nodes have the key and use it for new sessions. The old one is accepted too."""

    sha256: bytes


@dataclass(frozen=True, slots=True)
class KeyRetired:
    """Only the key with this *sha256* is accepted from now on, and no other is prepared."""

    sha256: bytes


TrustFact = TokenMade | TokenUsed | KeyPrepared | KeyActive | KeyRetired


class KeyAndTokenState:
    """The valid tokens, and the state of the rotation of the cluster's key."""

    def __init__(self) -> None:
        self.tokens: dict[bytes, TokenMade] = {}
        self.active = b""
        """SHA-256 of the key in use; empty: the first one."""
        self.pending = b""
        """SHA-256 of the next key; empty: no key is prepared."""
        self.overlaps = False
        """Whether the key before the active one is still accepted."""

    def apply(self, fact: TrustFact) -> None:
        """Apply a committed fact."""
        match fact:
            case TokenMade(id):
                self.tokens[id] = fact
                while len(self.tokens) > TOKENS_MAX:
                    del self.tokens[next(iter(self.tokens))]
            case TokenUsed(id):
                self.tokens.pop(id, None)
            case KeyPrepared(sha256):
                self.pending = sha256
            case KeyActive(sha256):
                if sha256 == self.pending:
                    self.active = sha256
                    self.pending = b""
                    self.overlaps = True
            case KeyRetired(sha256):
                if sha256 == self.active:
                    self.pending = b""
                    self.overlaps = False

    def valid(self, wall_s: float) -> list[TokenMade]:
        """Return the tokens that are neither used, revoked nor expired."""
        return [token for token in self.tokens.values() if wall_s < token.until_s]

    def to_json(self) -> dict[str, object]:
        """Return the whole state as plain JSON."""
        return {
            "tokens": [
                [token.id.hex(), token.shared.hex(), token.until_s, token.by]
                for token in self.tokens.values()
            ],
            "active": self.active.hex(),
            "pending": self.pending.hex(),
            "overlaps": self.overlaps,
        }

    @classmethod
    def from_json(cls, plain: dict[str, Any]) -> KeyAndTokenState:
        """Return the state that `to_json` wrote. Missing parts are empty, as in a new cluster."""
        trust = cls()
        for id, shared, until_s, by in plain.get("tokens", ()):
            token = TokenMade(bytes.fromhex(id), bytes.fromhex(shared), int(until_s), by)
            trust.tokens[token.id] = token
        trust.active = bytes.fromhex(plain.get("active", ""))
        trust.pending = bytes.fromhex(plain.get("pending", ""))
        trust.overlaps = bool(plain.get("overlaps", False))
        return trust
