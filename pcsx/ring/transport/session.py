"""Establishes, rekeys and expires the encrypted UDP sessions between two nodes.

A *call* is a handshake initiation, and a *boot* is one incarnation of a node's daemon. The node
with the lower id always initiates, so two handshakes never cross. If the other node needs a
session, it requests one with a `CALL` packet. The cryptography is in `ring_handshake.py`.

A flag in each handshake packet identifies its cipher suite. Only the configured suites are
accepted: normally one, and both while the cluster is changing suites.

An initiator's `(boot counter, handshake number)` must exceed every value that the peer has seen, so
a replayed handshake fails. The responder uses a new session only after it has decrypted a packet
under it. A MAC under the cluster key is verified before any Diffie-Hellman operation. During a
flood of handshakes, the initiator must also prove its address with a cookie, as in WireGuard.
"""

import hmac
import struct
from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import product
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from pcsx.common.lean import dataclass
from pcsx.common.releases import OLDEST_LEVEL
from pcsx.ring.cipher_suites import CipherSuite, CipherSuites
from pcsx.ring.codec import Malformed
from pcsx.ring.config import Address, RingConfig, RingNode, generation_of
from pcsx.ring.feature_levels import (
    FEATURES,
    Range,
    level_mismatch,
    offered_levels,
)
from pcsx.ring.transport.curves import (
    KEY_BYTES,
    BadMessage,
    InvalidKey,
    KeyPair,
    static_key_pair,
)
from pcsx.ring.transport.frames import Boot, ConfigureHeart, DirectKeys, FeatureOffer
from pcsx.ring.transport.keyed_hashes import compute_mac
from pcsx.ring.transport.packets import (
    CALL,
    COOKIE,
    FIPS_FLAG,
    FLAGS_AT,
    HEADER,
    HEADER_SIZE,
    INIT,
    MAGIC,
    NOISE_FLAG,
    RESPONSE,
    WIRE,
    Dropped,
    Header,
    Hello,
    Refusal,
    Welcome,
)
from pcsx.ring.transport.ring_handshake import Parties, RingHandshake
from pcsx.ring.transport.rivals import Rivals
from pcsx.ring.transport.seal import (
    AES_256_GCM,
    EXPIRE_PACKETS,
    REKEY_PACKETS,
    PacketCiphers,
    SealedChannel,
)

REKEY_MS: Final = 120_000
EXPIRE_MS: Final = 180_000
"""A session that could not be rekeyed expires at this age."""
OVERLAP_MS: Final = 10_000
"""How long a replaced session still decrypts packets. Also the handshake timeout."""
RETRY_MS: Final = (100, 200, 300, 500, 1000)
ATTEMPTS_MAX: Final = 4
OLDER_MAX: Final = 2
"""Number of replaced sessions kept for each peer, as several handshakes can finish together."""
COOKIE_MS: Final = 60_000

_INIT: Final = struct.Struct(">BBQ")
_RESPONSE: Final = struct.Struct(">BBI")
_CALL: Final = struct.Struct(">BBQQ")
_MAC_SIZE: Final = 16


@dataclass(frozen=True, slots=True)
class LocalIdentity:
    """This node's identity in handshakes. *psks* are the cluster keys, the active one first.

    *identity* is the secret behind the node's configured key. *others* are its other secrets during
    a key rotation. *lineage* identifies the cluster's history, and changes with force-new.
    """

    me: int
    boot: Boot
    identity: bytes
    psks: tuple[bytes, ...]
    cluster: bytes
    lineage: int
    entropy: Callable[[int], bytes]
    ciphers: PacketCiphers
    others: tuple[bytes, ...] = ()
    level: int = OLDEST_LEVEL
    """Feature level of the cluster, as far as this node knows."""
    features: Range = FEATURES
    active_suite: CipherSuite = CipherSuite.DEFAULT
    """The cipher suite of the nodes' `key` in the configuration."""
    suites: CipherSuites = (CipherSuite.DEFAULT,)
    """The suites that the configuration accepts and this machine can use, the active one first."""

    @classmethod
    def of(
        cls,
        frame: ConfigureHeart,
        config: RingConfig,
        entropy: Callable[[int], bytes],
        ciphers: PacketCiphers,
        features: Range = FEATURES,
    ) -> LocalIdentity:
        """Return the identity for the configuration that the brain sent."""
        assert frame.psks, "the cluster key is missing"
        assert all(len(psk) == 32 for psk in frame.psks), "a cluster key is not 32 bytes long"
        return cls(
            frame.me,
            frame.boot,
            frame.identity,
            frame.psks,
            config.cluster.encode(),
            config.lineage,
            entropy,
            ciphers,
            frame.others,
            config.level,
            features,
            config.suite,
            config.suites_among(frame.usable_suites),
        )

    @property
    def key_pairs(self) -> list[KeyPair]:
        """All static key pairs of this node, by suite; the one in its configuration is first."""
        secrets = (self.identity, *self.others)
        return [static_key_pair(secret, suite) for suite in self.suites for secret in secrets]

    def ciphers_in(self, suite: CipherSuite) -> tuple[int, ...]:
        """Return the packet ciphers that a session in *suite* may use, best first."""
        # Otherwise a peer could choose ChaCha20-Poly1305 for the packets of a FIPS session.
        return (AES_256_GCM,) if suite is CipherSuite.FIPS else tuple(self.ciphers)

    @property
    def offer(self) -> Range:
        """The feature levels that this node offers in its handshakes."""
        return offered_levels(self.features, self.level)


@dataclass(frozen=True, slots=True)
class Attempt:
    """An outgoing handshake that is waiting for its response."""

    association: Association
    handshake: RingHandshake
    psk: bytes
    key_pair: KeyPair
    seq: int
    created_ms: int


type Directory = dict[int, SealedChannel | Attempt]
"""Sessions and pending handshakes, keyed by the session id in incoming packets."""


@dataclass(frozen=True, slots=True)
class CallReply:
    """The response to an initiator, and the refusal that its `Hello` implies, if any."""

    packet: bytes
    peer_refusal: Refusal | None = None


@dataclass(frozen=True, slots=True)
class CallOutcome:
    """The result of an outgoing handshake: a session, or the peer's refusal.

    If *refuse* is set, the session serves only to send that refusal to the peer.
    """

    channel: SealedChannel | None
    refuse: Refusal | None = None
    peer_refusal: Refusal | None = None


def _flags(suite: CipherSuite) -> int:
    return NOISE_FLAG | (FIPS_FLAG if suite is CipherSuite.FIPS else 0)


def _suite_of(packet: bytes) -> CipherSuite:
    return CipherSuite.FIPS if packet[FLAGS_AT] & FIPS_FLAG else CipherSuite.DEFAULT


def _mac(psk: bytes, receiver: bytes, packet: bytes) -> bytes:
    """Return the proof for *receiver* that the sender of *packet* has the cluster's key."""
    suite = _suite_of(packet)
    return compute_mac(suite, compute_mac(suite, psk, b"pcsx mac1" + receiver), packet, _MAC_SIZE)


def parties_of(data: bytes) -> tuple[int, int]:
    """Return the claimed sender and the receiver of a handshake packet."""
    return data[HEADER_SIZE], data[HEADER_SIZE + 1]


def proven_key(local: LocalIdentity, data: bytes, proofs: int = 2) -> tuple[bytes, KeyPair]:
    """Return the cluster key and the local key pair under which the MAC in *data* verifies.

    *proofs* is the number of MACs at the end of the packet. This check is cheap.
    """
    end = len(data) - proofs * _MAC_SIZE
    if end < HEADER_SIZE:
        raise Dropped("malformed")
    # There are key pairs only for accepted suites, so no peer can force another one on this node.
    key_pairs = [pair for pair in local.key_pairs if pair.suite is _suite_of(data)]
    if not key_pairs:
        raise Dropped("suite")
    for key_pair, psk in product(key_pairs, local.psks):
        if hmac.compare_digest(_mac(psk, key_pair.key, data[:end]), data[end : end + _MAC_SIZE]):
            return psk, key_pair
    raise Dropped("mac")


def has_key(local: LocalIdentity, data: bytes) -> bool:
    """Return whether the sender of the handshake packet *data* has the cluster key."""
    try:
        proven_key(local, data)
    except Dropped:
        return False
    return True


class Association:
    """All handshakes and sessions with one peer.

    *current* is the session used for sending. *newest_boot* is the peer's newest authenticated
    boot. *ended* is a boot that is known to have exited, and is refused.
    """

    def __init__(
        self,
        local: LocalIdentity,
        peer: RingNode,
        directory: Directory,
        handshake_ids: Iterator[int],
    ) -> None:
        self.local = local
        self.peer = peer
        self.removed = False
        """Whether the node was removed from the ring: it is answered REMOVED."""
        self.current: SealedChannel | None = None
        self.newest_boot: Boot | None = None
        self.ended: Boot | None = None
        self.rivals = Rivals()
        self.offer: FeatureOffer | None = None
        """The feature levels of the newest authenticated boot, even if it was refused."""

        self._directory = directory
        self._older: list[SealedChannel] = []
        self._pending: list[SealedChannel] = []
        self._expired: SealedChannel | None = None
        """The last session, if it has expired. A crash kernel may still send its notice."""

        self._must_renew = False
        self._attempts: dict[int, Attempt] = {}
        self._handshake_ids = handshake_ids
        """Yields the ids of outgoing handshakes, which increase during a boot."""
        self._highest_handshake = (0, 0)

        self._refused_ms: int | None = None
        self._cookie = b""
        self._cookie_ms = 0
        self._last_macs: list[bytes] = []
        self._tries = 0
        self._next_try_ms = 0

        self._requested_psk = b""
        """The cluster key in the peer's last handshake request, since the last `renew`."""
        self._own_key_used = b""
        """The public key with which this node authenticated in its last handshake."""
        self._is_urgent = True
        """Whether the peer has no working session, or is about to lose it. Any suite will do then.
        """

    @property
    def is_initiator(self) -> bool:
        """Whether this node is the one that initiates handshakes."""
        return self.local.me < self.peer.id

    def inherit_from(self, previous: Association) -> None:
        """Replace *previous*, whose keys are outdated, but keep the peer's boot history."""
        previous.close()
        self.newest_boot = previous.newest_boot
        self.ended = previous.ended
        self._highest_handshake = previous._highest_handshake

    # --- scheduling -------------------------------------------------------------------------------

    def needs_handshake(self, now_ms: int, *, silent: bool) -> bool:
        """Return whether to start or request a handshake now. *silent* peers always need one.

        This also records in `_is_urgent` whether that handshake may use any cipher suite.
        """
        # A machine that supports none of the cluster's suites has no usable key.
        if now_ms < self._next_try_ms or not self.local.suites:
            return False
        channel = self.current
        self._is_urgent = True
        if channel is None or silent:
            return True
        if not self.is_initiator:
            return False

        # The random session id adds jitter, so that the sessions are not all rekeyed at once.
        age_ms = now_ms - channel.created_ms
        if age_ms > REKEY_MS + channel.mine % OVERLAP_MS or channel.packet_count > REKEY_PACKETS:
            return True

        self._is_urgent = False
        return self._must_renew or channel.suite is not self.local.suites[0]

    @property
    def uses_stale_key(self) -> bool:
        """Whether the last handshake used a key that is no longer valid.

        The peer drops a session under this node's previous key as soon as it learns the new one.
        """
        if self._own_key_used and all(
            self._own_key_used != pair.key for pair in self.local.key_pairs
        ):
            return True
        return bool(self._requested_psk) and self._requested_psk not in self.local.psks

    def renew(self) -> None:
        """Rekey as soon as possible, because a key has changed."""
        self._requested_psk = self._own_key_used = b""
        self._must_renew = True
        self._next_try_ms = 0

    def end_if_expired(self, now_ms: int) -> bool:
        """Expire the current session if it is over its age or packet limit; return True if so."""
        channel = self.current
        # Without these limits, an attacker who drops handshakes could keep a key in use forever.
        if channel is None or (
            now_ms - channel.created_ms < EXPIRE_MS and channel.packet_count < EXPIRE_PACKETS
        ):
            return False
        self._expired = channel
        self.current = None
        self._expired.expire()
        return True

    def expire(self, now_ms: int) -> None:
        """Discard replaced sessions and unanswered handshakes that have timed out."""
        for channel in [c for c in self._older if c.ends_ms <= now_ms]:
            self._older.remove(channel)
            del self._directory[channel.mine]
        for channel in [c for c in self._pending if c.created_ms + OVERLAP_MS <= now_ms]:
            self._pending.remove(channel)
            del self._directory[channel.mine]
        for session_id in [
            n for n, a in self._attempts.items() if a.created_ms + OVERLAP_MS <= now_ms
        ]:
            del self._attempts[session_id], self._directory[session_id]

    def drop_retired_suite(self) -> bool:
        """Discard the sessions in a cipher suite that is no longer accepted.

        Return whether the current session was one of them.
        """
        suites = self.local.suites
        if self.current is not None and self.current.suite not in suites:
            self.close()
            return True
        if self._expired is not None and self._expired.suite not in suites:
            self._forget_expired()
        for channels in (self._older, self._pending):
            for channel in [c for c in channels if c.suite not in suites]:
                channels.remove(channel)
                del self._directory[channel.mine]
        return False

    @property
    def channels(self) -> tuple[SealedChannel, ...]:
        """Return the sessions that still decrypt packets: the current one, then the others."""
        first = () if self.current is None else (self.current,)
        return (*first, *self._pending[::-1], *self._older)

    def close(self) -> None:
        """Discard all sessions and handshakes, but keep the peer's highest handshake number."""
        for session_id in (*(c.mine for c in self.channels), *self._attempts):
            del self._directory[session_id]
        self._forget_expired()
        self.current = None
        self._older = []
        self._pending = []
        self._attempts = {}
        self._tries = 0
        self._next_try_ms = 0

    # --- initiator --------------------------------------------------------------------------------

    def start_attempt(self, now_ms: int) -> list[bytes]:
        """Return the packet that starts or requests a handshake; none if the peer's key is bad."""
        self._next_try_ms = now_ms + RETRY_MS[min(self._tries, len(RETRY_MS) - 1)]
        self._tries += 1
        self._last_macs = []
        return self._build_initiation(now_ms) if self.is_initiator else [self._build_request()]

    def _build_request(self) -> bytes:
        local = self.local
        suite = local.suites[(self._tries - 1) % len(local.suites)]
        head = HEADER.pack(MAGIC, CALL, _flags(suite), 0, 0, 0)
        body = _CALL.pack(local.me, self.peer.id, local.boot.counter, local.boot.nonce)
        return self._append_macs(head + body, local.psks[0])

    @property
    def _handshake_psk(self) -> bytes:
        """The cluster key for a handshake: that of the peer's last request, or the active one.

        A peer that was down during a key rotation has only the old key.
        """
        psks = self.local.psks
        return self._requested_psk if self._requested_psk in psks else psks[0]

    def _build_initiation(self, now_ms: int) -> list[bytes]:
        local = self.local
        psk = self._handshake_psk
        # During a rotation of this node's key, the peer may know any of them, so try each in turn.
        key_pairs = local.key_pairs
        # A handshake that is not urgent uses only the active suite. Otherwise one lost packet would
        # replace a working session by one in the outgoing suite.
        if not self._is_urgent:
            key_pairs = [pair for pair in key_pairs if pair.suite is local.suites[0]]
        key_pair = key_pairs[max(0, self._tries - 1) % len(key_pairs)]

        if len(self._attempts) >= ATTEMPTS_MAX:
            oldest = min(self._attempts, key=lambda session_id: self._attempts[session_id].seq)
            del self._attempts[oldest], self._directory[oldest]

        seq = next(self._handshake_ids)
        session_id = self._new_session_id()
        suite = key_pair.suite
        hello = WIRE.encode(Hello(local.lineage, local.boot, local.offer, local.ciphers_in(suite)))
        head = HEADER.pack(MAGIC, INIT, _flags(suite), 0, session_id, seq)
        head += _INIT.pack(local.me, self.peer.id, local.boot.counter)
        try:
            handshake = self._create_handshake(head, key_pair, psk)
            packet = head + handshake.write(head, hello)
        except InvalidKey:  # The peer's configured key is not a valid point.
            return []

        attempt = Attempt(self, handshake, psk, key_pair, seq, now_ms)
        self._attempts[session_id] = self._directory[session_id] = attempt
        cookie = self._cookie if now_ms - self._cookie_ms < COOKIE_MS else b""
        return [self._append_macs(packet, psk, cookie)]

    def _append_macs(self, packet: bytes, psk: bytes, cookie: bytes = b"") -> bytes:
        """Append the MACs that prove the cluster key and, with a *cookie*, the source address."""
        suite = _suite_of(packet)
        self._last_macs.append(_mac(psk, self._peer_key(suite), packet))
        packet += self._last_macs[-1]
        if not cookie:
            return packet + bytes(_MAC_SIZE)
        return packet + compute_mac(suite, cookie, packet, _MAC_SIZE)

    def _peer_key(self, suite: CipherSuite) -> bytes:
        return self.peer.key if suite is self.local.active_suite else self.peer.other_key

    # --- responder --------------------------------------------------------------------------------

    def psk_of(self, data: bytes, proofs: int = 2) -> bytes:
        """Return the cluster key under which the MAC in *data* verifies. This check is cheap."""
        return self.keys_of(data, proofs)[0]

    def keys_of(self, data: bytes, proofs: int = 2) -> tuple[bytes, KeyPair]:
        """Return the result of `proven_key` for this node."""
        return proven_key(self.local, data, proofs)

    def on_request(self, data: bytes, now_ms: int, *, silent: bool) -> bool:
        """Handle the peer's request for a handshake, and return whether to start one now.

        If the request addresses a different key of this node than the session uses, the peer has
        dropped that session.
        """
        psk, key_pair = self.keys_of(data)
        if len(data) != HEADER_SIZE + _CALL.size + 2 * _MAC_SIZE:
            raise Dropped("malformed")
        _, _, counter, nonce = _CALL.unpack_from(data, HEADER_SIZE)
        if not self.is_initiator:
            return False
        has_session = self.current is not None and self.current.boot == Boot(counter, nonce)
        if has_session and not silent and key_pair.key == self._own_key_used:
            return False
        current_seq = self.current.seq if self.current is not None else 0
        is_calling = any(attempt.seq > current_seq for attempt in self._attempts.values())
        if is_calling and now_ms < self._next_try_ms and psk == self._handshake_psk:
            return False
        # The attempt counter selects the key pair for the next handshake.
        self._tries = [pair.key for pair in self.local.key_pairs].index(key_pair.key)
        self._requested_psk = psk
        self._is_urgent = True
        return True

    def answer(self, data: bytes, header: Header, now_ms: int) -> CallReply:
        """Respond to an initiation, with either a pending session or a refusal."""
        psk, key_pair = self.keys_of(data)
        end = HEADER_SIZE + _INIT.size
        if len(data) <= end + KEY_BYTES + 2 * _MAC_SIZE or self.is_initiator:
            raise Dropped("malformed")

        _, _, counter = _INIT.unpack_from(data, HEADER_SIZE)
        is_newer = (counter, header.counter) > self._highest_handshake

        # An old handshake of the newest boot is a replay. One of an earlier boot is read, so that
        # it can be refused.
        highest_boot, _ = self._highest_handshake
        if not is_newer and counter == highest_boot:
            raise Dropped("replay")
        if not is_newer and not self._may_refuse(now_ms):
            raise Dropped("refused")

        local = self.local
        try:
            handshake = self._create_handshake(data[:end], key_pair, psk)
        except InvalidKey:
            raise Dropped("key") from None
        hello = self._read(handshake, data[:end], data[end : -2 * _MAC_SIZE])
        if not isinstance(hello, Hello) or hello.boot.counter != counter:
            raise Dropped("malformed")
        if hello.boot == self.ended:
            raise Dropped("dead")

        refusal = self._check_boot(hello.lineage, hello.boot)
        if is_newer:
            self.offer = FeatureOffer(self.peer.id, hello.boot, hello.features)
        refusal = refusal or self._check_features(hello.features)
        suite = key_pair.suite
        cipher = next((number for number in local.ciphers_in(suite) if number in hello.ciphers), 0)
        if refusal is None and not cipher:
            refusal = Refusal("VERSION", "the nodes have no cipher in common")
        if refusal is not None:
            if is_newer and not self._may_refuse(now_ms):
                raise Dropped("refused")
            self._refused_ms = now_ms

        session_id = self._new_session_id()
        welcome = Welcome(local.lineage, local.boot, local.offer, cipher)
        if refusal is not None:
            welcome = replace(
                welcome, cipher=0, verdict=refusal.verdict, reason=refusal.reason[:300]
            )
        head = HEADER.pack(MAGIC, RESPONSE, _flags(suite), 0, header.session, 0)
        head += _RESPONSE.pack(local.me, self.peer.id, session_id)
        reply = head + handshake.write(head, WIRE.encode(welcome))
        reply += _mac(psk, self._peer_key(suite), reply)

        if refusal is None:
            self._highest_handshake = (counter, header.counter)
            channel = self._create_channel(
                handshake,
                suite,
                cipher,
                hello.boot,
                header.counter,
                session_id,
                header.session,
                now_ms,
            )
            self._keep_pending(channel)

        is_other_lineage = hello.lineage != local.lineage and not self.removed
        return CallReply(
            reply, _lineage_refusal(hello.lineage, local.lineage) if is_other_lineage else None
        )

    def finish(self, attempt: Attempt, data: bytes, now_ms: int) -> CallOutcome:
        """Complete the handshake *attempt* with the peer's response *data*."""
        psk, key_pair = self.keys_of(data, proofs=1)
        end = HEADER_SIZE + _RESPONSE.size
        has_same_keys = (psk, key_pair.key) == (attempt.psk, attempt.key_pair.key)
        if not has_same_keys or len(data) <= end + _MAC_SIZE:
            raise Dropped("malformed")

        _, _, theirs = _RESPONSE.unpack_from(data, HEADER_SIZE)
        handshake = attempt.handshake
        local = self.local
        welcome = self._read(handshake, data[:end], data[end:-_MAC_SIZE])
        if not isinstance(welcome, Welcome):
            raise Dropped("malformed")

        session_id = Header(*HEADER.unpack_from(data)).session
        del self._attempts[session_id], self._directory[session_id]
        if welcome.verdict:
            return CallOutcome(None, peer_refusal=Refusal(welcome.verdict, welcome.reason))
        if welcome.boot == self.ended:
            raise Dropped("dead")
        self.offer = FeatureOffer(self.peer.id, welcome.boot, welcome.features)

        if welcome.cipher not in local.ciphers_in(key_pair.suite):
            raise Dropped("malformed")
        if self.current is not None and attempt.seq < self.current.seq:
            raise Dropped("late")

        channel = self._create_channel(
            handshake,
            key_pair.suite,
            welcome.cipher,
            welcome.boot,
            attempt.seq,
            session_id,
            theirs,
            now_ms,
        )
        refusal = self._check_boot(welcome.lineage, welcome.boot)
        refusal = refusal or self._check_features(welcome.features)
        if refusal is not None:
            return CallOutcome(channel, refuse=refusal)

        self._directory[channel.mine] = channel
        channel.confirmed = True
        self._own_key_used = key_pair.key
        self._promote(channel, now_ms)
        return CallOutcome(channel)

    def confirm(self, channel: SealedChannel, now_ms: int) -> bool:
        """Record that a packet was decrypted under *channel*; return whether it became current."""
        if channel.confirmed:
            return False
        channel.confirmed = True
        self._pending.remove(channel)
        current = self.current
        if current is not None and current.boot == channel.boot and channel.seq < current.seq:
            self._retire(channel, now_ms)
            return False
        self._promote(channel, now_ms)
        return True

    def reject(self, channel: SealedChannel) -> None:
        """Discard the unconfirmed *channel*, which the peer created only to refuse this node."""
        if channel in self._pending:
            self._pending.remove(channel)
            del self._directory[channel.mine]

    # --- helpers ----------------------------------------------------------------------------------

    def _promote(self, channel: SealedChannel, now_ms: int) -> None:
        """Make *channel* the current session. The previous one still decrypts for a while."""
        if self.current is not None:
            if self.current.boot == channel.boot:
                self._retire(self.current, now_ms)
            else:
                del self._directory[self.current.mine]
        for channels in (self._older, self._pending):
            for old in [c for c in channels if c.boot != channel.boot]:
                channels.remove(old)
                del self._directory[old.mine]
        self._forget_expired()
        self.current = channel
        self._must_renew = False
        self.newest_boot = channel.boot
        self._tries = 0
        self._next_try_ms = now_ms + RETRY_MS[-1]

    def _forget_expired(self) -> None:
        if self._expired is not None:
            del self._directory[self._expired.mine]
        self._expired = None

    def _retire(self, channel: SealedChannel, now_ms: int) -> None:
        channel.ends_ms = now_ms + OVERLAP_MS
        if len(self._older) >= OLDER_MAX:
            del self._directory[self._older.pop(0).mine]
        self._older.append(channel)

    def _keep_pending(self, channel: SealedChannel) -> None:
        if len(self._pending) >= ATTEMPTS_MAX:
            del self._directory[self._pending.pop(0).mine]
        self._pending.append(channel)
        self._directory[channel.mine] = channel

    def _may_refuse(self, now_ms: int) -> bool:
        """Return whether a refusal may be sent now. They are limited to one per second."""
        return self._refused_ms is None or now_ms - self._refused_ms >= 1000

    def _check_boot(self, lineage: int, boot: Boot) -> Refusal | None:
        """Return why this boot of the peer must be refused, or None."""
        if self.removed:
            return Refusal("REMOVED", f"node {self.peer.id} was removed from the cluster")
        if lineage != self.local.lineage:
            return _lineage_refusal(self.local.lineage, lineage)

        # `over` is the last boot that was fenced. Its services may be running elsewhere by now.
        if boot.counter > 0 and boot.counter == self.peer.over:
            return Refusal(
                "FENCED",
                f"node {self.peer.id} (daemon run ID {boot.counter}) was declared down and must "
                "restart to rejoin",
            )

        newest = self.newest_boot
        floor = max(self.peer.boot, self.peer.over, 0 if newest is None else newest.counter)
        # A counter that goes backwards means an old copy of the disk, which may have lost votes and
        # log entries.
        if boot.counter < floor:
            return Refusal(
                "CLONED",
                f"the daemon's run ID is {boot.counter}, but at least {floor} was expected",
            )
        if newest is not None and boot.counter == newest.counter and boot.nonce != newest.nonce:
            return Refusal(
                "CLONED",
                f"another daemon is already running as this node with run ID {boot.counter}",
            )
        return self.rivals.refusal(boot, self.current.boot if self.current is not None else None)

    def _check_features(self, features: Range) -> Refusal | None:
        """Return why a peer that supports the levels *features* must be refused, or None.

        Only a node that supports the cluster's level may refuse others on that ground. A node that
        is too old accepts no handshakes, and one that is too new may have missed a level change.
        """
        local = self.local
        own_lowest, own_highest = local.features
        if local.level > own_highest:
            raise Dropped("version")

        if local.level < own_lowest:
            peer_lowest, _ = features
            if peer_lowest > own_highest:
                raise Dropped("version")
            # Leave it to an older peer to refuse this node's offer. If this node refused the peer
            # instead, one wrongly upgraded node would stop a whole cluster.
            return None
        reason = level_mismatch(features, local.level)
        return Refusal("VERSION", reason) if reason else None

    def _new_session_id(self) -> int:
        while True:
            session_id = int.from_bytes(self.local.entropy(4), "big")
            if session_id and session_id not in self._directory:
                return session_id

    def _create_handshake(self, head: bytes, key_pair: KeyPair, psk: bytes) -> RingHandshake:
        """Return this node's end of the handshake whose first packet starts with *head*."""
        local = self.local
        peer_key = self._peer_key(key_pair.suite)
        parties = Parties(self.is_initiator, local.cluster, key_pair, peer_key, psk, local.entropy)
        return RingHandshake(parties, head)

    def _read(self, handshake: RingHandshake, head: bytes, message: bytes) -> object:
        """Return the peer's `Hello` or `Welcome`."""
        try:
            return WIRE.decode(handshake.read(head, message))
        except BadMessage as error:
            raise Dropped("key" if isinstance(error, InvalidKey) else "handshake") from None
        except Malformed:
            raise Dropped("malformed") from None

    def _create_channel(
        self,
        handshake: RingHandshake,
        suite: CipherSuite,
        cipher: int,
        boot: Boot,
        seq: int,
        mine: int,
        theirs: int,
        now_ms: int,
    ) -> SealedChannel:
        sending, receiving = handshake.keys()
        new_cipher = self.local.ciphers[cipher]
        return SealedChannel(
            node=self.peer.id,
            boot=boot,
            seq=seq,
            mine=mine,
            theirs=theirs,
            created_ms=now_ms,
            seal_out=new_cipher(sending.packets),
            seal_in=new_cipher(receiving.packets),
            notice_key_out=sending.notice,
            notice_key_in=receiving.notice,
            direct_keys=DirectKeys(cipher, sending.direct, receiving.direct),
            suite=suite,
        )

    # --- cookies ------------------------------------------------------------------------------

    def take_cookie(self, data: bytes, now_ms: int) -> None:
        """Store the cookie that an overloaded peer has sent, and retry the handshake soon."""
        sealed = data[HEADER_SIZE + 12 :]
        nonce = data[HEADER_SIZE : HEADER_SIZE + 12]
        if len(sealed) != 2 * _MAC_SIZE:
            raise Dropped("malformed")
        for suite, psk, mac in product(self.local.suites, self.local.psks, self._last_macs):
            cipher = _cookie_cipher(suite, psk, self._peer_key(suite), nonce)
            try:
                cookie = cipher.decrypt(nonce, sealed, mac)
            except InvalidTag:
                continue
            self._cookie = cookie
            self._cookie_ms = now_ms
            self._next_try_ms = min(self._next_try_ms, now_ms)
            return
        raise Dropped("cookie")


def _cookie_cipher(
    suite: CipherSuite, psk: bytes, issuer_key: bytes, nonce: bytes
) -> AESGCM | ChaCha20Poly1305:
    """Return the cipher for a cookie with *nonce*, issued by the node with *issuer_key*."""
    key = compute_mac(suite, psk, b"pcsx cookie" + issuer_key)
    if suite is CipherSuite.DEFAULT:
        return ChaCha20Poly1305(key)
    # Derive a key for each nonce. AES-GCM allows only 2^32 random nonces under one key, and a long
    # flood could exceed that.
    return AESGCM(compute_mac(suite, key, nonce))


def _lineage_refusal(ours: int, theirs: int) -> Refusal:
    """Return the refusal that a node of the lineage *ours* sends to one of the lineage *theirs*.

    If both sides were restarted with force-new, neither takes precedence, and an administrator must
    choose. The text is shown on the refused node, so "local" refers to *theirs*.
    """
    if generation_of(ours) > generation_of(theirs):
        return Refusal(
            "SUPERSEDED",
            "the cluster was restarted with force-new, without this node (new history ID "
            f"{ours:016x})",
        )
    return Refusal(
        "LINEAGE",
        "the nodes have different cluster histories as a result of force-new (local history ID "
        f"{theirs:016x}, remote history ID {ours:016x})",
    )


class Gate:
    """Rate-limits incoming handshakes.

    Up to *BUSY* handshakes per second are answered unconditionally. Beyond that, the initiator must
    prove its address with a cookie.
    """

    BUSY: Final = 200

    def __init__(self, entropy: Callable[[int], bytes]) -> None:
        self._entropy = entropy
        self._secret = entropy(32)
        self._secret_ms = 0
        self._second = 0
        self._count = 0

    def admits(self, data: bytes, source: Address, now_ms: int) -> bool:
        """Return whether to answer the initiation *data*, and count it if so."""
        if now_ms // 1000 != self._second:
            self._second = now_ms // 1000
            self._count = 0
        if now_ms - self._secret_ms > COOKIE_MS * 2:
            self._secret = self._entropy(32)
            self._secret_ms = now_ms
        if self._count >= self.BUSY:
            suite = _suite_of(data)
            proof = compute_mac(suite, self._cookie(source, suite), data[:-_MAC_SIZE], _MAC_SIZE)
            if not hmac.compare_digest(proof, data[-_MAC_SIZE:]):
                return False
        self._count += 1
        return True

    def cookie_for(
        self, data: bytes, header: Header, source: Address, association: Association
    ) -> bytes:
        """Return a cookie packet for *source*, if the initiation proves the cluster key."""
        psk, key_pair = association.keys_of(data)
        nonce = self._entropy(12)
        suite = key_pair.suite
        cipher = _cookie_cipher(suite, psk, key_pair.key, nonce)
        mac = data[-2 * _MAC_SIZE : -_MAC_SIZE]
        sealed = cipher.encrypt(nonce, self._cookie(source, suite), mac)
        return HEADER.pack(MAGIC, COOKIE, 0, 0, header.session, 0) + nonce + sealed

    def _cookie(self, source: Address, suite: CipherSuite) -> bytes:
        where = f"{source.host} {source.port}".encode()
        return compute_mac(suite, self._secret, where, _MAC_SIZE)
