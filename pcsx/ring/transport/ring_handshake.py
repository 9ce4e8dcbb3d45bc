"""The Noise KKpsk2 handshake for a UDP session between two nodes, and its key derivation."""

from collections.abc import Callable
from typing import Final, NamedTuple

from pcsx.ring.transport.curves import (
    BadMessage,
    KeyPair,
)
from pcsx.ring.transport.noise import Handshake, derive, protocol_name

PATTERN: Final = "KKpsk2"
PROLOGUE: Final = b"pcsx ring 2"
"""Start of the prologue. It is followed by the cluster's UUID and the first packet's header."""
_KEY_DERIVATION_LABEL: Final = b"pcsx ring keys"


class Parties(NamedTuple):
    """The inputs of one end of a handshake. *calls* is true for the initiator."""

    calls: bool
    cluster: bytes
    static: KeyPair
    """This end's key pair, which determines the cipher suite."""
    peer_key: bytes
    psk: bytes
    entropy: Callable[[int], bytes]


class SessionKeys(NamedTuple):
    """The keys for one direction of a session: for packets, death notices and the direct path."""

    packets: bytes
    notice: bytes
    direct: bytes


class RingHandshake:
    """One end of the handshake whose first packet starts with the cleartext header *head*.

    The response also has a cleartext header, which its payload repeats, so both headers are
    authenticated. The constructor raises `InvalidKey` if the peer's key is invalid.
    """

    def __init__(self, parties: Parties, head: bytes) -> None:
        self._is_initiator = parties.calls
        static = parties.static
        self._noise = Handshake(
            protocol_name(PATTERN, static.suite),
            initiator=parties.calls,
            prologue=PROLOGUE + parties.cluster + head,
            entropy=parties.entropy,
            static=static,
            peer_key=static.expand(parties.peer_key),
            psk=parties.psk,
        )

    def write(self, head: bytes, payload: bytes) -> bytes:
        """Return the part of this end's packet that follows *head*, or raise `BadMessage`."""
        return self._noise.write(payload if self._is_initiator else head + payload)

    def read(self, head: bytes, message: bytes) -> bytes:
        """Return the payload of the other end's packet, or raise `BadMessage`."""
        payload = self._noise.read(message)
        if not self._is_initiator:
            return payload
        if not payload.startswith(head):
            raise BadMessage("the response header was modified")
        return payload[len(head) :]

    def keys(self) -> tuple[SessionKeys, SessionKeys]:
        """Return the keys for sending and for receiving."""
        sending, receiving = (
            SessionKeys(*derive(self._noise.hash, cipher.key, 3, _KEY_DERIVATION_LABEL))
            for cipher in self._noise.split()
        )
        return sending, receiving
