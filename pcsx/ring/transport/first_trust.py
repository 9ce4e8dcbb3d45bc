"""An authenticated, encrypted TCP channel between machines that do not share a ring session.

It is used, for example, to join a node. Each end proves that it owns a static key, which the other
end may not know yet (`tcp_handshake.py`). The *opener* is the end that connects. One of four
methods establishes trust in the keys:

- **KEY**: both ends have the same 32-byte bootstrap key, which is mixed into the session keys.
- **CODE**: both ends display six digits, and an administrator compares them. Neither end can choose
  the digits, so a man in the middle succeeds in one attempt out of a million.
- **TOKEN**: a cluster member has issued a single-use secret that admits one node.
- **NODE**: the node's key is already in the cluster configuration.

`TrustChannel` does no I/O. Any error closes the channel and records the reason.
"""

import base64
import binascii
import re
from collections.abc import Callable
from enum import Enum, IntEnum
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.cipher_suites import ALL_SUITES, CipherSuite, CipherSuites
from pcsx.ring.config import Address
from pcsx.ring.transport.curves import (
    KEY_BYTES,
    BadMessage,
    static_key_pair,
)
from pcsx.ring.transport.keyed_hashes import compute_digest, compute_mac
from pcsx.ring.transport.tcp_handshake import TcpHandshake
from pcsx.values import count_of

_MAGICS: Final = {CipherSuite.DEFAULT: b"pcsx-join-2", CipherSuite.FIPS: b"pcsx-fips-2"}
"""Prefix of the opener's first message, which identifies the cipher suite."""
_MAGIC_SIZE: Final = len(_MAGICS[CipherSuite.DEFAULT])
_TOKEN_VERSIONS: Final = {CipherSuite.DEFAULT: 1, CipherSuite.FIPS: 2}
_HANDSHAKE_FAILED: Final = (
    "the handshake failed; the versions may differ, or the connection may have been intercepted"
)
_REFUSAL: Final = b"pcsx-refused-2:"
"""Prefix of a cleartext refusal. Handshake messages are random, so they never start with it."""
TOKEN_ID: Final = 16


class TrustMethod(IntEnum):
    """The method by which the two ends of a channel come to trust each other."""

    KEY = 1
    CODE = 2
    TOKEN = 3
    NODE = 4


class RefusalCause(Enum):
    """Why the other end has refused a handshake. A refusal is never authenticated."""

    ALREADY_IN_CLUSTER = "already-in-cluster"
    NOT_ACCEPTING = "not-accepting"
    """Nobody is running `pcsx cluster accept` there."""
    NO_BOOTSTRAP_KEY = "no-bootstrap-key"
    WRONG_SUITE = "wrong-suite"


_SENTENCES: Final = {
    RefusalCause.ALREADY_IN_CLUSTER: "{node} is in a cluster already: {cluster}",
    RefusalCause.NOT_ACCEPTING: "{node} is waiting for someone to run pcsx cluster accept",
    RefusalCause.NO_BOOTSTRAP_KEY: (
        "its bootstrap key is missing, is not 32 bytes long, or does not have mode 0600"
    ),
    RefusalCause.WRONG_SUITE: "it accepts only the cipher suite {suite}",
}
_CAUSE_TAG: Final = re.compile(r" ?\[cause=([a-z-]+)(?: cluster=([^]]*))?\] ?")
"""The part of a refusal that programs read."""


def _read_cause(refusal: str) -> tuple[RefusalCause | None, str]:
    """Return the cause of a *refusal*, and the cluster that it names."""
    if tag := _CAUSE_TAG.search(refusal):
        known = {cause.value: cause for cause in RefusalCause}
        return known.get(tag[1]), tag[2] or ""
    return None, ""


def public_of(identity: bytes, suite: CipherSuite = CipherSuite.DEFAULT) -> bytes:
    """Return the public key in *suite* of the machine with the secret *identity*."""
    return static_key_pair(identity, suite).key


def vouched(
    private: bytes, theirs: bytes, public: bytes, suite: CipherSuite = CipherSuite.DEFAULT
) -> str:
    """Return a hexadecimal proof that the owner of *private* vouches for the key *public*.

    Only the owner of *private* and the owner of the public key *theirs* can compute it.
    """
    key_pair = static_key_pair(private, suite)
    secret = key_pair.exchange(key_pair.expand(theirs))
    return compute_mac(suite, secret, public, label=b"pcsx-vch").hex()


def digest_of(public: bytes, suite: CipherSuite = CipherSuite.DEFAULT) -> bytes:
    """Return a 16-byte digest of a public key."""
    return compute_digest(suite, public, 16, b"pcsx-fp")


def fingerprint(public: bytes, suite: CipherSuite = CipherSuite.DEFAULT) -> str:
    """Return a public key's fingerprint for administrators: 32 hex digits in groups of four."""
    digest = digest_of(public, suite).hex()
    return ":".join(digest[at : at + 4] for at in range(0, 32, 4))


@dataclass(frozen=True, slots=True)
class Token:
    """A join token: cluster, issuer, secret, and addresses of the issuer."""

    cluster: str
    issuer: bytes
    """Digest of the issuer's public key. A node with another key is not trusted."""
    secret: bytes
    hints: tuple[str, ...]
    """The issuer's addresses, each as `HOST PORT`."""
    suite: CipherSuite = CipherSuite.DEFAULT
    """The only cipher suite in which the token is used."""

    def is_issuer(self, key: bytes) -> bool:
        """Return whether *key* is the public key of the token's issuer."""
        return digest_of(key, self.suite) == self.issuer

    @property
    def id(self) -> bytes:
        """Return the token's id, which reveals nothing of the secret."""
        return compute_digest(self.suite, self.secret, TOKEN_ID, b"pcsx-tid")

    @property
    def shared(self) -> bytes:
        """The key that both ends derive from the secret. The log stores only this key."""
        return compute_digest(self.suite, self.secret, KEY_BYTES, b"pcsx-tok")

    @property
    def addresses(self) -> tuple[Address, ...]:
        """The issuer's addresses. Invalid hints are skipped."""
        split_hints = (hint.partition(" ") for hint in self.hints)
        return tuple(
            Address(host, int(port))
            for host, _, port in split_hints
            if host and 0 < count_of(port) < 65536
        )

    def to_text(self) -> str:
        """Return the token in the form that administrators copy and paste."""
        hints = "\n".join(self.hints).encode()
        version = bytes((_TOKEN_VERSIONS[self.suite],))
        data = version + bytes.fromhex(self.cluster) + self.issuer + self.secret + hints
        return base64.b32encode(data + _checksum(data, self.suite)).decode().rstrip("=").lower()

    @classmethod
    def from_text(cls, text: str, usable: CipherSuites = ALL_SUITES) -> Token:
        """Return the token in *text*, or raise ValueError with the reason.

        Raise `UnusableToken` if its cipher suite is not among *usable*.
        """
        encoded = "".join(text.split()).upper()
        try:
            decoded = base64.b32decode(encoded + "=" * (-len(encoded) % 8))
        except binascii.Error:
            raise ValueError("it contains invalid characters") from None

        # The layout is a version byte, then cluster, issuer and secret with 16 bytes each (49 bytes
        # so far), the hints, and a checksum of 4 bytes.
        data = decoded[:-4]
        checksum = decoded[-4:]
        if len(data) < 49:
            raise ValueError("it is incomplete")

        suite = next((suite for suite in CipherSuite if _TOKEN_VERSIONS[suite] == data[0]), None)
        if suite is None:
            raise ValueError(
                f"its format version {data[0]} is not supported by this version of pcsx"
            )
        if suite not in usable:
            raise UnusableToken(suite)
        if checksum != _checksum(data, suite):
            raise ValueError("it is incomplete")

        hints = tuple(data[49:].decode("utf-8", "replace").split("\n"))
        return cls(data[1:17].hex(), data[17:33], data[33:49], hints, suite)


class UnusableToken(ValueError):
    """A token is for a cipher *suite* that cannot be used here."""

    def __init__(self, suite: CipherSuite) -> None:
        super().__init__(f"it was issued for the cipher suite {suite}")
        self.suite = suite


def _checksum(data: bytes, suite: CipherSuite) -> bytes:
    return compute_digest(suite, data, 4, b"pcsx-chk")


def token_id(first_message: bytes) -> bytes | None:
    """Return the id of the token in the opener's first message, or None."""
    return _identifier_for(first_message, TrustMethod.TOKEN)


def cluster_of(first_message: bytes) -> bytes | None:
    """Return the UUID of the cluster that the opener claims to be a node of, or None."""
    return _identifier_for(first_message, TrustMethod.NODE)


def _identifier_for(first_message: bytes, method: TrustMethod) -> bytes | None:
    actual_method, identifier = _parse_first_message(first_message)
    return identifier if actual_method is method else None


def _parse_first_message(first_message: bytes) -> tuple[TrustMethod | None, bytes]:
    """Return the method and the token or cluster id in the opener's first message.

    The method is None if the message is invalid.
    """
    magic = first_message[:_MAGIC_SIZE]
    rest = first_message[_MAGIC_SIZE:]
    method = next((candidate for candidate in TrustMethod if rest[:1] == bytes((candidate,))), None)
    if magic not in _MAGICS.values():
        return None, b""
    if method not in (TrustMethod.TOKEN, TrustMethod.NODE):
        return method, b""
    identifier = rest[1 : 1 + TOKEN_ID]
    return (method, identifier) if len(identifier) == TOKEN_ID else (None, b"")


class TrustChannel:
    """One end of a first-trust handshake, and of the encrypted channel that follows it.

    *identity* is this node's private key. *shared* is the bootstrap key for `TrustMethod.KEY`, and
    `Token.shared` for `TrustMethod.TOKEN`. *token* is the token's id, or the cluster's UUID for
    `TrustMethod.NODE`. *way* is the trust method; the accepting end passes None and learns it from
    the opener. *entropy(n)* returns n random bytes.

    *suites* are the cipher suites that this end accepts. The opener tries the first one first.
    """

    def __init__(
        self,
        *,
        opener: bool,
        identity: bytes,
        shared: bytes | None,
        entropy: Callable[[int], bytes],
        way: TrustMethod | None = None,
        token: bytes = b"",
        suites: CipherSuites = (CipherSuite.DEFAULT,),
    ) -> None:
        assert (way is not None) == opener
        self.way = way
        self.failure = ""
        self.refusal: RefusalCause | None = None
        self.peer_cluster = ""
        """The name of the other end's cluster, after `RefusalCause.ALREADY_IN_CLUSTER`."""
        self._suites = suites
        self.suite = suites[0]
        """The cipher suite of the handshake."""
        self._is_suite_refused = False
        self._opener = opener
        self._identity = identity
        self._entropy = entropy
        self._shared = shared
        self._token = token
        self._handshake: TcpHandshake | None = None
        self._is_answered = False
        """Whether the other end has sent anything during this handshake."""

    @property
    def open(self) -> bool:
        """Whether both ends are authenticated."""
        return self._handshake is not None and self._handshake.is_open

    @property
    def peer_key(self) -> bytes:
        """The other end's authenticated public key, once the channel is open."""
        return self._handshake.peer_key if self._handshake is not None and self.open else b""

    @property
    def digits(self) -> str:
        """The six digits to compare, once a `TrustMethod.CODE` handshake is complete."""
        has_code = self.way is TrustMethod.CODE and self.open
        return self._handshake.digits if has_code and self._handshake is not None else ""

    @property
    def fallback_suite(self) -> CipherSuite | None:
        """The suite that an opener may try next, because the other end has refused its first."""
        # The refusal is not authenticated, so it selects only among the suites accepted here.
        is_first_try = self.suite is self._suites[0] and len(self._suites) > 1
        return self._suites[1] if self._is_suite_refused and is_first_try else None

    def start(self, *, suite: CipherSuite | None = None) -> bytes:
        """Return the opener's first message.

        *suite* replaces the first suite, if it is still accepted.
        """
        if suite is not None and suite in self._suites:
            self.suite = suite
        assert self._opener
        self._handshake = self._create_handshake()
        return self._handshake.start()

    def _create_handshake(self) -> TcpHandshake:
        assert self.way is not None
        label = {TrustMethod.KEY: b"bootstrap", TrustMethod.TOKEN: b"token"}.get(self.way)
        assert label is None or self._shared is not None
        shared = b"" if label is None or self._shared is None else label + self._shared
        return TcpHandshake(
            _MAGICS[self.suite] + bytes((self.way,)) + self._token,
            opener=self._opener,
            static=static_key_pair(self._identity, self.suite),
            shared=shared,
            entropy=self._entropy,
        )

    def refuse(self, reason: str) -> bytes:
        """Fail the channel, and return the message that reports *reason* to the other end."""
        self.failure = self.failure or reason
        return _REFUSAL + reason.encode()[:500]

    def refuse_for(self, cause: RefusalCause, **details: str) -> bytes:
        """Refuse for a *cause* that the other end acts on. *details* fill in its sentence."""
        reason = _SENTENCES[cause].format(**details)
        self.failure = self.failure or reason

        fields = [f"cause={cause.value}"]
        if "cluster" in details:
            fields.append(f"cluster={details['cluster']}")
        return self.refuse(f"{reason} [{' '.join(fields)}]")

    def take(self, data: bytes) -> tuple[list[bytes], bytes | None]:
        """Handle a message. Return the replies, and the payload if the channel is open.

        After an error, `failure` holds the reason, and the reply reports it to the other end.
        """
        if self.failure:
            return [], None
        if data.startswith(_REFUSAL) and not self.open:
            self.failure = self._read_refusal(data)
            return [], None
        self._is_answered = True
        try:
            if self._handshake is None:
                return self._accept_first_message(data), None
            if self.open:
                return [], self._handshake.unseal(data)
            return self._handshake.take(data), None
        except BadMessage:
            return [self.refuse(self._explain_bad_message())], None

    def _read_refusal(self, data: bytes) -> str:
        """Return the reason in the other end's refusal *data*, and record its cause."""
        if self._is_answered and self.way is TrustMethod.CODE:
            # The other end may know the code by now. Ignore the reason that it gives, or an
            # attacker could choose one that makes this end retry.
            return "it aborted the handshake; the connection may have been intercepted"
        reason = data.partition(b":")[2].decode(errors="replace") or "refused"
        self.refusal, self.peer_cluster = _read_cause(reason)
        self._is_suite_refused = self.refusal is RefusalCause.WRONG_SUITE and not self._is_answered
        self._is_answered = True
        return _CAUSE_TAG.sub("", reason)

    def _explain_bad_message(self) -> str:
        """Return the likely reason why a message is invalid."""
        if self.open:
            return "a message could not be decrypted; the connection may have been intercepted"
        if self.way is TrustMethod.KEY:
            return "the two nodes have different bootstrap keys"
        if self.way is TrustMethod.TOKEN:
            return "the token is incorrect"
        return _HANDSHAKE_FAILED

    def _accept_first_message(self, data: bytes) -> list[bytes]:
        self.way, self._token = _parse_first_message(data)
        if self.way is None:
            raise BadMessage("not a pcsx handshake")
        is_fips = data.startswith(_MAGICS[CipherSuite.FIPS])
        self.suite = CipherSuite.FIPS if is_fips else CipherSuite.DEFAULT
        # Without this check, the opener would choose the algorithms.
        if self.suite not in self._suites:
            return [self.refuse_for(RefusalCause.WRONG_SUITE, suite=self._suites[0])]
        if self.way is TrustMethod.KEY and self._shared is None:
            return [self.refuse("this node has no bootstrap key")]
        if self.way is TrustMethod.TOKEN and self._shared is None:
            return [
                self.refuse(
                    "the token is unknown; it may have been used or revoked, or may have expired"
                )
            ]
        self._handshake = self._create_handshake()
        return self._handshake.take(data)

    def seal(self, payload: bytes) -> bytes:
        """Return *payload* as a message of the open channel."""
        assert self._handshake is not None and self.open
        return self._handshake.seal(payload)
