"""Rotates the shared cluster key without downtime, in three steps: prepare, activate, retire.

The log announces the next key by its SHA-256 (`KeyPrepared`). The leader sends the key to each
member over its encrypted session, and each member reports when it has stored the key. Once all
have, a log entry activates the key: each heart (the heartbeat process) uses it for new sessions,
and still accepts the old one. The old key is retired once all nodes have reported that they use the
new key and the overlap period is over.

A leader that does not have the announced key cancels the rotation, so that losing the node that
generated the key cannot block the cluster. As long as a removed node may have the newest key, the
leader starts another rotation.
"""

from collections.abc import Callable, Collection
from hashlib import sha256
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.state.tokens import KeyActive, KeyAndTokenState, KeyPrepared, KeyRetired, TrustFact
from pcsx.values import Now, earlier

OFFER_INTERVAL_MS: Final = 1_000
"""Interval in ms at which the key is sent to nodes that have not reported it."""
ABSENT_MS: Final = 60_000
"""How long a rotation waits for an absent node, in ms. It fetches the key when it returns."""
BORROWED_MS: Final = 60_000
"""How long keys from a peer without quorum (*borrowed* keys) stay valid after quorum returns.

By then this node has learned all committed key changes.
"""
BORROWED_MAX: Final = 4
"""The limit on all accepted keys, this node's own and the borrowed ones together."""
OVERLAP_MS: Final = 12_000
"""Shortest time in ms for which the old key is still accepted, as sessions overlap for 10 s."""


@dataclass(frozen=True, slots=True)
class OfferKey:
    """Send *key* to *node* alone, encrypted."""

    node: int
    key: bytes


@dataclass(frozen=True, slots=True)
class StoreClusterKeys:
    """Store *keys* on disk, the active one first, then call `Rotation.on_stored`."""

    keys: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class UseClusterKeys:
    """Make the heartbeat process use *keys* from now on."""

    keys: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class ReportKeyHeld:
    """Report to all members that this node has stored the key, and whether it is *used*."""

    sha256: bytes
    used: bool


@dataclass(frozen=True, slots=True)
class CommitKeyFact:
    """Commit *fact*."""

    fact: TrustFact


type RotationEffect = OfferKey | StoreClusterKeys | UseClusterKeys | ReportKeyHeld | CommitKeyFact


class Rotation:
    """The state of the rotation on this node. *keys* are those that it has, the active one first.

    The methods take the committed state of the rotation as *trust*: `active` is the SHA-256 of the
    key in use (empty before the first rotation), `pending` that of the prepared key (or empty), and
    `overlaps` says that the previous key is still accepted. `KeyRetired` for the active key clears
    the last two, so it both completes and cancels a rotation.
    """

    def __init__(self, me: int, keys: tuple[bytes, ...]) -> None:
        self.me = me
        self.keys = keys
        self._on_disk = keys
        """The keys whose write has been confirmed. Only these may be reported as held."""
        self._reports: dict[tuple[bytes, bool], set[int]] = {}
        """The nodes that have reported a key, by its SHA-256 and whether they use it."""
        self._next_offer_ms = 0
        self._activated_ms: int | None = None
        self._proposed: TrustFact | None = None
        """This leader's proposal in progress. It takes no further step until that is decided."""
        self._borrowed: tuple[bytes, ...] = ()
        """Keys received from a node without quorum, accepted until shortly after quorum returns."""
        self._borrowed_until_ms: int | None = None

    def deadline_ms(
        self, trust: KeyAndTokenState, *, leading: bool, needs_rotation: bool = False
    ) -> int | None:
        """Return when the next step is due. *needs_rotation*: the newest key is exposed."""
        has_work = needs_rotation or trust.pending or trust.overlaps
        if not leading or self._proposed is not None or not has_work:
            return self._borrowed_until_ms
        return earlier(self._next_offer_ms, self._borrowed_until_ms)

    def waits_for(self, trust: KeyAndTokenState, nodes: Collection[int]) -> list[int]:
        """Return those of *nodes* whose report is missing for the next step."""
        # A prepared key must be reported as stored, and an active one as used.
        awaited_report = (trust.pending, False) if trust.pending else (trust.active, True)
        return sorted(set(nodes) - self._reports.get(awaited_report, set()))

    def begin(self, key: bytes, why: str) -> list[RotationEffect]:
        """Begin the rotation to a new *key*, as the leader."""
        self.keys = (*self.keys, key)
        self._proposed = KeyPrepared(sha256(key).digest(), why)
        return [StoreClusterKeys(self.keys), CommitKeyFact(self._proposed)]

    def newest(self, trust: KeyAndTokenState) -> bytes:
        """Return the SHA-256 of the key that is in use once a running rotation has ended."""
        return trust.pending or trust.active or sha256(self.keys[0]).digest()

    def digests(self, trust: KeyAndTokenState) -> list[bytes]:
        """Return the SHA-256 of each key that a node may have now."""
        return [trust.active, trust.pending, *(sha256(key).digest() for key in self.keys)]

    def replace(
        self, trust: KeyAndTokenState, entropy: Callable[[int], bytes], now: Now
    ) -> list[RotationEffect]:
        """Begin to replace the newest key, as the leader. A rejected proposal is retried."""
        if self._proposed is not None or now.ms < self._next_offer_ms:
            return []
        effects = self.apply_committed(trust, now)  # drops the key of a rejected proposal
        self._next_offer_ms = now.ms + OFFER_INTERVAL_MS
        return effects + self.begin(entropy(32), "a node was removed")

    def on_key_offered(self, key: bytes, trust: KeyAndTokenState) -> list[RotationEffect]:
        """Accept a key from the leader, if the log has announced it."""
        digest = sha256(key).digest()
        # The key was activated while this node was absent, so it is used at once.
        if digest == trust.active and trust.overlaps and self._find_key(digest) is None:
            self.keys = (key, *self.keys)
            return [UseClusterKeys(self.keys), StoreClusterKeys(self.keys)]
        if digest != trust.pending:
            return []
        if self._find_key(digest) is None:
            self.keys = (*self.keys, key)
            return [StoreClusterKeys(self.keys)]
        return self._report(trust)

    def use_recovered_keys(self, keys: tuple[bytes, ...], *, sure: bool) -> list[RotationEffect]:
        """Switch to the *keys* that a member sent to this node after an absence.

        If they are not *sure*, the member has no quorum and may be outdated itself. Its keys are
        then only *borrowed*: accepted in addition to this node's own.
        """
        self._borrowed = ()
        if not sure:
            self._borrowed = tuple(key for key in keys if key not in self.keys)
            keys = self._with_borrowed(self.keys)
        if keys == self.keys:
            return []
        self.keys = keys
        return [StoreClusterKeys(keys), UseClusterKeys(keys)]

    def quorum_changed(self, *, quorate: bool, now: Now) -> None:
        """Set the time for which borrowed keys are still accepted."""
        self._borrowed_until_ms = now.ms + BORROWED_MS if quorate and self._borrowed else None

    def tick(self, trust: KeyAndTokenState, now: Now) -> list[RotationEffect]:
        """Drop borrowed keys that have expired."""
        if self._borrowed_until_ms is None or now.ms < self._borrowed_until_ms:
            return []
        self._borrowed = ()
        self._borrowed_until_ms = None
        return self.apply_committed(trust, now)

    def _with_borrowed(self, keys: tuple[bytes, ...]) -> tuple[bytes, ...]:
        return (*keys, *(key for key in self._borrowed if key not in keys))[:BORROWED_MAX]

    def on_stored(self, keys: tuple[bytes, ...], trust: KeyAndTokenState) -> list[RotationEffect]:
        """Note that *keys* are on disk, and report it."""
        self._on_disk = keys
        return self._report(trust)

    def record_report(self, node: int, digest: bytes, *, used: bool) -> None:
        """Record the report of *node*. It is valid until the membership view changes."""
        self._reports.setdefault((digest, used), set()).add(node)

    def view_changed(self, trust: KeyAndTokenState) -> list[RotationEffect]:
        """Repeat this node's report after a membership change."""
        self._reports.clear()
        self._proposed = None
        return self._report(trust)

    def apply_committed(self, trust: KeyAndTokenState, now: Now) -> list[RotationEffect]:
        """Apply the committed state of the rotation: reorder the keys, and drop retired ones."""
        proposed = self._proposed.sha256 if isinstance(self._proposed, KeyPrepared) else b""
        # Keep a proposed key until its log entry has been committed.
        if proposed in (b"", trust.pending):
            self._proposed = None
            proposed = b""

        self._next_offer_ms = now.ms
        active = self._find_key(trust.active) if trust.active else self.keys[0]
        if active is None:
            return []  # this node has yet to receive the active key from a peer

        upcoming = [key for digest in (trust.pending, proposed) if (key := self._find_key(digest))]
        # The most recently used key comes first. A node that lags behind may still be using it.
        previous = [key for key in self.keys if key not in (active, *upcoming)][:1]
        new_keys = self._with_borrowed((active, *(previous if trust.overlaps else ()), *upcoming))
        if new_keys == self.keys:
            return self._report(trust)

        changes_active = new_keys[0] != self.keys[0]
        self.keys = new_keys
        if changes_active:
            self._activated_ms = now.ms
        return [UseClusterKeys(self.keys), StoreClusterKeys(self.keys)]

    def lead(
        self, trust: KeyAndTokenState, *, nodes: Collection[int], members: Collection[int], now: Now
    ) -> list[RotationEffect]:
        """Return the leader's next step: send the key, activate, retire, or cancel."""
        effects: list[RotationEffect] = []
        if self._proposed is not None or not (trust.pending or trust.overlaps):
            return effects

        missing = self.waits_for(trust, nodes)
        if trust.pending:
            key = self._find_key(trust.pending)
            # This leader cannot distribute the key, so cancel, or the rotation would hang.
            if key is None:
                return self._propose(KeyRetired(trust.active))

            # Activate only once every awaited node has stored the key, or it would be cut off.
            if not missing:
                return self._propose(KeyActive(trust.pending))
            if now.ms >= self._next_offer_ms:
                self._next_offer_ms = now.ms + OFFER_INTERVAL_MS
                effects += [OfferKey(node, key) for node in missing if node in members]
            return effects

        # The overlap: offer the active key to nodes that do not use it, then retire the old one.
        key = self._find_key(trust.active)
        if now.ms >= self._next_offer_ms:
            self._next_offer_ms = now.ms + OFFER_INTERVAL_MS
            if key is not None:
                effects += [OfferKey(node, key) for node in missing if node in members]

        if self._activated_ms is None:
            self._activated_ms = now.ms
        if not missing and now.ms >= self._activated_ms + OVERLAP_MS:
            return self._propose(KeyRetired(trust.active))
        return effects

    def _propose(self, fact: TrustFact) -> list[RotationEffect]:
        self._proposed = fact
        return [CommitKeyFact(fact)]

    def on_proposal_refused(self) -> None:
        """Note that the last proposal failed."""
        self._proposed = None

    def _find_key(self, digest: bytes) -> bytes | None:
        return next((key for key in self.keys if sha256(key).digest() == digest), None)

    def _report(self, trust: KeyAndTokenState) -> list[RotationEffect]:
        """Report the state of this node's keys.

        The heart accepts a key before this node reports that it has it, because others may use the
        key as soon as the log makes it active.
        """
        on_disk = [sha256(key).digest() for key in self._on_disk]
        if trust.pending and trust.pending in on_disk:
            return [UseClusterKeys(self.keys), ReportKeyHeld(trust.pending, used=False)]
        if trust.overlaps and on_disk[:1] == [trust.active]:
            return [ReportKeyHeld(trust.active, used=True)]
        return []
