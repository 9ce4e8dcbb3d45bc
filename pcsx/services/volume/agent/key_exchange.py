"""Decide which keys the mirror's link uses. This module changes nothing.

Each end draws a *nonce*, and publishes it in a `LinkOffer` that the cluster carries to the other.
The keys of both directions follow from the two nonces and the cluster's key, so no secret is sent.

The kernel begins each security association (SA) with sequence number 1. Installing a key twice
would repeat GCM's nonces at the sender, and accept replayed packets at the receiver. An end
therefore remembers the SAs that it has installed with its nonce, and draws a new nonce if one of
them is needed again. Whatever loses that memory, such as a reboot, loses the nonce with it.

New keys replace old ones without a gap: an end sends with them once the other can receive them.
"""

import hmac
import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from .ipsec import KEY_BYTES, SecurityAssociation

NONCE_BYTES: Final = 16
REKEY_PACKETS: Final = 1 << 28
"""Limits what one key encrypts, to a small part of what is safe for AES-GCM."""
OLD_KEY_GRACE_S: Final = 120
"""How long SAs from a former cluster key stay. A node that has been removed may know their keys."""

_SPI_HIGH_BIT: Final = 1 << 31


class LinkEnds(NamedTuple):
    """The link of a *volume* between the addresses *local* and *peer*. There may be no peer."""

    volume: str
    port: int
    local: bytes
    peer: bytes


class LinkOffer(NamedTuple):
    """What one end publishes. None of it is secret."""

    nonce: str
    proof: str
    """Shows which cluster key the end has."""
    receives: tuple[int, ...]
    """The SPIs of its inbound SAs."""
    sends: int
    """The SPI of its outbound SA, or 0."""

    def text(self) -> str:
        receives = ",".join(f"{spi:08x}" for spi in self.receives)
        return f"{self.nonce}:{self.proof}:{receives}:{self.sends:08x}"

    @classmethod
    def parse(cls, text: str) -> LinkOffer | None:
        """Return the offer in *text*, or None if it has none."""
        match = re.fullmatch("([0-9a-f]{32}):([0-9a-f]{16}):([0-9a-f,]*):([0-9a-f]{8})", text)
        if match is None:
            return None
        receives = tuple(int(spi, 16) for spi in match[3].split(",") if spi)
        return cls(match[1], match[2], receives, int(match[4], 16))


class KeyMemory(NamedTuple):
    """What an end must know at its next call."""

    nonce: str = ""
    installed: tuple[int, ...] = ()
    """The SPIs of all SAs that it has ever installed with this nonce."""
    key_id: str = ""
    """Identifies the cluster key at the last call."""
    key_changed_at: float | None = None
    """Since when there have been SAs from a former cluster key."""


class KeyPlan(NamedTuple):
    """Store *memory*, then *add* SAs with their keys, *delete* others, and publish *offer*."""

    memory: KeyMemory
    add: Mapping[SecurityAssociation, bytes]
    delete: frozenset[SecurityAssociation]
    offer: LinkOffer
    is_agreed: bool
    """Whether each end can decrypt what the other sends."""


class _Session(NamedTuple):
    inbound: SecurityAssociation
    inbound_key: bytes
    outbound: SecurityAssociation
    outbound_key: bytes


def plan_keys(
    ends: LinkEnds,
    cluster_key: bytes,
    memory: KeyMemory,
    *,
    packets: Mapping[SecurityAssociation, int],
    peer_offer: LinkOffer | None,
    fresh_nonce: str,
    now: float,
) -> KeyPlan:
    """Return the next step. *packets* has the SAs that the kernel has now."""
    memory = _note_cluster_key(memory, cluster_key, now)
    if not memory.nonce:
        memory = memory._replace(nonce=fresh_nonce, installed=())

    # Without an offer, SAs stay as they are: the peer's daemon may only be restarting.
    kept = {sa for sa in packets if {sa.source, sa.destination} == {ends.local, ends.peer}}
    add: dict[SecurityAssociation, bytes] = {}
    current: set[SecurityAssociation] = set()

    if ends.peer and peer_offer is not None and _has_same_key(ends, cluster_key, peer_offer):
        session = _derive_session(ends, cluster_key, memory.nonce, peer_offer.nonce)
        if _is_spent(session, memory, packets):
            memory = memory._replace(nonce=fresh_nonce, installed=())
            session = _derive_session(ends, cluster_key, fresh_nonce, peer_offer.nonce)

        current = {session.inbound, session.outbound}
        kept = _switch_to(session, kept, peer_offer)
        keys = {session.inbound: session.inbound_key, session.outbound: session.outbound_key}
        add = {sa: key for sa, key in keys.items() if sa in kept and sa not in packets}
        memory = memory._replace(installed=(*memory.installed, *(sa.spi for sa in add)))

    if memory.key_changed_at is not None and now - memory.key_changed_at > OLD_KEY_GRACE_S:
        kept &= current
    if kept <= current:
        memory = memory._replace(key_changed_at=None)

    offer = LinkOffer(
        nonce=memory.nonce,
        proof=_prove(ends, cluster_key, memory.nonce),
        receives=tuple(sorted(sa.spi for sa in kept if sa.source == ends.peer)),
        sends=max((sa.spi for sa in kept if sa.source == ends.local), default=0),
    )
    is_agreed = bool(offer.sends and offer.receives)
    if peer_offer is not None:
        is_agreed = offer.sends in peer_offer.receives and peer_offer.sends in offer.receives
    return KeyPlan(memory, add, frozenset(packets.keys() - kept), offer, is_agreed)


def _note_cluster_key(memory: KeyMemory, cluster_key: bytes, now: float) -> KeyMemory:
    key_id = hmac.digest(cluster_key, b"volume key id", "sha256")[:8].hex()
    if key_id == memory.key_id or memory.key_changed_at is not None:
        return memory._replace(key_id=key_id)
    return memory._replace(key_id=key_id, key_changed_at=now)


def _is_spent(
    session: _Session, memory: KeyMemory, packets: Mapping[SecurityAssociation, int]
) -> bool:
    """Return whether *session* has been used as much as it may be."""
    for association in (session.inbound, session.outbound):
        # The SA was flushed or replaced. Installing it again would restart its counter.
        if association.spi in memory.installed and association not in packets:
            return True
    return packets.get(session.outbound, 0) >= REKEY_PACKETS


def _switch_to(
    session: _Session, existing: set[SecurityAssociation], peer: LinkOffer
) -> set[SecurityAssociation]:
    """Return the SAs to have on the way from those *existing* to those of *session*."""
    inbound = {sa for sa in existing if sa.source == session.inbound.source}
    outbound = existing - inbound

    # The peer may have switched to any SA that it was offered, until it says that it uses this one.
    if peer.sends == session.inbound.spi:
        inbound = set()

    # Packets that the peer cannot decrypt yet would be lost, and DRBD would disconnect.
    outbound = {sa for sa in outbound if sa.spi in peer.receives}
    if not outbound or session.outbound in existing or session.outbound.spi in peer.receives:
        outbound = {session.outbound}
    return {session.inbound, *inbound, *outbound}


def _derive_session(ends: LinkEnds, cluster_key: bytes, nonce: str, peer_nonce: str) -> _Session:
    def derive(source: bytes, destination: bytes, nonces: str) -> tuple[SecurityAssociation, bytes]:
        context = (
            f"volume key {ends.volume} {ends.port} {source.hex()} {destination.hex()} {nonces}"
        )
        secret = hmac.digest(cluster_key, context.encode(), "sha512")
        spi = int.from_bytes(secret[-4:]) | _SPI_HIGH_BIT  # low numbers are reserved
        return SecurityAssociation(source, destination, spi), secret[:KEY_BYTES]

    return _Session(
        *derive(ends.peer, ends.local, peer_nonce + nonce),
        *derive(ends.local, ends.peer, nonce + peer_nonce),
    )


def _prove(ends: LinkEnds, cluster_key: bytes, nonce: str) -> str:
    context = f"volume offer {ends.volume} {ends.port} {nonce}"
    return hmac.digest(cluster_key, context.encode(), "sha256")[:8].hex()


def _has_same_key(ends: LinkEnds, cluster_key: bytes, offer: LinkOffer) -> bool:
    return hmac.compare_digest(offer.proof, _prove(ends, cluster_key, offer.nonce))
