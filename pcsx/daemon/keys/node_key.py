"""Rotates a running node's own key: first on its disk, then in the configuration.

The node generates a key, stores it beside the old one, and asks the leader to commit it. The
request goes over the node's own session, so no other node can change its key. From then on both
keys work in both directions, because the nodes do not all learn of the commit at the same moment.
If the daemon restarts in between, both keys remain and the rotation resumes. A node that has
applied the commit accepts no more sessions from the old key.

The node keeps only its one previous key. Nodes that were offline during the commit can reach it
only by the key that they know, so a key cannot be changed while a node is offline.
"""

from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import WriteIdentity
from pcsx.ring.cipher_suites import ALL_SUITES, CipherSuite, CipherSuites
from pcsx.ring.config import RingConfig
from pcsx.ring.transport.first_trust import public_of
from pcsx.values import Now

REQUEST_INTERVAL_MS: Final = 1_000
"""Interval in ms at which the request is repeated until the key is committed."""


@dataclass(frozen=True, slots=True)
class AcceptIdentities:
    """Have the heartbeat process accept handshakes for any of *identities*.

    It uses the first one for the handshakes that it initiates.
    """

    identities: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class AskForKey:
    """Ask the leader to put *public* into the configuration as this node's key."""

    public: bytes


type RekeyingEffect = WriteIdentity | AcceptIdentities | AskForKey


class Rekeying:
    """The state of the key rotation on this node.

    *identity* is its current private key, *former* the previous one and *coming* the next one.
    """

    def __init__(
        self, me: int, identity: bytes, *, former: bytes = b"", coming: bytes = b""
    ) -> None:
        self.me = me
        self.identity = identity
        self.coming = coming
        self.former = former
        self._next_request_ms: int | None = 0 if coming else None

    @property
    def identities(self) -> tuple[bytes, ...]:
        """Return all private keys of this node, the valid one first."""
        return tuple(key for key in (self.identity, self.coming, self.former) if key)

    @property
    def deadline_ms(self) -> int | None:
        """Return when to ask the leader again."""
        return self._next_request_ms

    def begin(self, key: bytes) -> list[RekeyingEffect]:
        """Begin the change to the private *key*."""
        assert not self.coming, "one change at a time"
        self.coming = key
        self._next_request_ms = None
        return [WriteIdentity(self.identity, self.former, key)]

    def on_stored(self, coming: bytes, now: Now) -> list[RekeyingEffect]:
        """Note that *coming* is on disk, and start asking the leader to commit it."""
        if not coming or coming != self.coming:
            return []
        self._next_request_ms = now.ms
        return [AcceptIdentities(self.identities)]

    def on_store_failed(self) -> None:
        """Note that the key could not be stored. Nothing changes."""
        if self._next_request_ms is None:  # otherwise the key is on disk, and may be committed
            self.coming = b""

    def tick(
        self, now: Now, suite: CipherSuite | None = CipherSuite.DEFAULT
    ) -> list[RekeyingEffect]:
        """Ask the leader to commit the key in *suite*, if due. None means the suite is changing."""
        if self._next_request_ms is None or now.ms < self._next_request_ms:
            return []
        self._next_request_ms = now.ms + REQUEST_INTERVAL_MS
        # During a change, the leader would mistake a key of the old suite for one of the new suite.
        return [AskForKey(public_of(self.coming, suite))] if suite is not None else []

    def apply_committed(
        self, config: RingConfig, usable: CipherSuites = ALL_SUITES
    ) -> list[RekeyingEffect]:
        """Apply the committed *config*, which may contain this node's new key."""
        known = config.node(self.me).keys if config.has(self.me) else ()
        suites = config.suites_among(usable) if self.coming else ()
        if not any(public_of(self.coming, suite) in known for suite in suites):
            return []
        self.former = self.identity
        self.identity = self.coming
        self.coming = b""
        self._next_request_ms = None
        return [AcceptIdentities(self.identities), WriteIdentity(self.identity, self.former)]
