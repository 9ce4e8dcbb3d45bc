"""Admission proofs, with which a node authenticates the nodes that joined while it was offline.

The leader that admits a node vouches for its public key to every other node. A proof is a MAC
under the Diffie-Hellman secret of the leader and the receiver, so it need not be kept secret, and
is only useful to the holder of the new node's private key. Proofs are stored in the
configuration, and form a chain when a new node admits the next one. Trust is therefore preserved
even if every node that the receiver knew has been replaced.
"""

import hmac
import struct
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.config import MAX_NODES, RingConfig
from pcsx.ring.quorum import option
from pcsx.ring.transport.curves import InvalidKey
from pcsx.ring.transport.first_trust import public_of, vouched
from pcsx.values import count_of

ADMISSIONS: Final = "admissions"
"""Option with the serial number of the last admission that issued proofs."""
ADMISSION_PROOFS: Final = "vouchers"
"""Option with the proofs as hexadecimal words, the oldest first.

The name is stored on disk and sent to other nodes, so it must not change.
"""
CHAIN_MARK: Final = b"\x02"
"""First byte of a message that consists of proofs."""

_FORMAT: Final = struct.Struct(">BI32s32s16s")


@dataclass(frozen=True, slots=True)
class AdmissionProof:
    """The node with the key *issuer* tells the node *receiver* that it admitted *subject*."""

    receiver: int
    serial: int
    issuer: bytes
    subject: bytes
    mac: bytes

    def to_bytes(self) -> bytes:
        """Return the proof in its format of fixed width."""
        return _FORMAT.pack(self.receiver, self.serial, self.issuer, self.subject, self.mac)


def admissions(config: RingConfig) -> int:
    """Return the serial number of the last admission that *config* reflects."""
    return count_of(option(config, ADMISSIONS) or "0")


def with_admission_proofs(
    config: RingConfig, identity: bytes, newcomer: bytes, *, up_to_date: Collection[int]
) -> RingConfig:
    """Return *config* with proofs for the public key *newcomer*, issued by *identity*.

    Earlier proofs are dropped for removed nodes, and for the nodes in *up_to_date*. Those still
    get the new proof, because they may crash before this admission reaches them.
    """
    serial = admissions(config) + 1
    issuer = public_of(identity, config.suite)
    proofs = [
        proof
        for proof in _stored_proofs(config)
        if config.has(proof.receiver) and proof.receiver not in up_to_date
    ]
    for node in config.nodes:
        if node.key not in (issuer, newcomer):
            with suppress(InvalidKey):  # nobody can own that key
                claim = _encode_claim(config, node.key, serial, newcomer)
                mac = _mac(identity, node.key, claim, config.suite)
                proofs.append(AdmissionProof(node.id, serial, issuer, newcomer, mac))
    encoded = " ".join(proof.to_bytes().hex() for proof in proofs)
    options = dict(config.options) | {ADMISSIONS: str(serial), ADMISSION_PROOFS: encoded}
    return replace(config, options=tuple(sorted(options.items())))


def without_admission_proofs(config: RingConfig) -> RingConfig:
    """Return *config* without any proof."""
    options = tuple((name, value) for name, value in config.options if name != ADMISSION_PROOFS)
    return replace(config, options=options)


def chain_for(config: RingConfig, receiver: int, subject: bytes) -> bytes:
    """Return the message that introduces the key *subject* to *receiver*; empty if none does."""
    proofs = [proof for proof in _stored_proofs(config) if proof.receiver == receiver]
    if all(proof.subject != subject for proof in proofs):
        return b""
    return CHAIN_MARK + b"".join(proof.to_bytes() for proof in proofs[-MAX_NODES:])


def verify_chain(
    config: RingConfig,
    identity: bytes,
    caller: bytes,
    message: bytes,
    suite: CipherSuite = CipherSuite.DEFAULT,
) -> int:
    """Return the serial number under which *message* vouches for the key *caller*, or 0.

    *config* and the private key *identity* are the receiver's. The message is untrusted, and
    arrived over a channel in *suite*.
    """
    count, remainder = divmod(len(message) - len(CHAIN_MARK), _FORMAT.size)
    if remainder or count > MAX_NODES:
        return 0

    own_key = public_of(identity, suite)
    trusted = {key for node in config.nodes for key in node.keys}
    for fields in _FORMAT.iter_unpack(message[len(CHAIN_MARK) :]):
        proof = AdmissionProof(*fields)
        # Skip an admission that this node has seen: its subject is in the configuration, or was
        # removed. A removed node could otherwise get back in with its old proof.
        if proof.serial <= admissions(config):
            continue
        # Skip an unknown issuer, or a removed node or a stranger could vouch for itself.
        if proof.issuer not in trusted:
            continue

        try:
            claim = _encode_claim(config, own_key, proof.serial, proof.subject)
            mac = _mac(identity, proof.issuer, claim, suite)
        except InvalidKey:
            return 0
        if not hmac.compare_digest(mac, proof.mac):
            return 0

        if proof.subject == caller:
            return proof.serial
        trusted.add(proof.subject)
    return 0


def _encode_claim(config: RingConfig, receiver: bytes, serial: int, subject: bytes) -> bytes:
    """Return the data that a proof authenticates.

    It is longer than a key, so its MAC cannot be mistaken for a proof of key rotation, which covers
    a bare key.
    """
    return b"admitted" + config.cluster.encode() + receiver + serial.to_bytes(4, "big") + subject


def _mac(private: bytes, public: bytes, claim: bytes, suite: CipherSuite) -> bytes:
    return bytes.fromhex(vouched(private, public, claim, suite))[:16]


def _stored_proofs(config: RingConfig) -> Iterator[AdmissionProof]:
    for encoded in (option(config, ADMISSION_PROOFS) or "").split():
        with suppress(ValueError, struct.error):
            yield AdmissionProof(*_FORMAT.unpack(bytes.fromhex(encoded)))
