"""Packet encryption and replay protection.

A `SealedChannel` holds the two keys of one session. A packet that fails to decrypt raises `Dropped`
with the reason, and changes no state. The nonce is the packet counter, which never repeats under
one key.
"""

from collections.abc import Callable, Mapping
from typing import Final, Protocol

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.transport.frames import Boot, DirectKeys
from pcsx.ring.transport.packets import HEADER, HEADER_SIZE, MAGIC, Dropped

WINDOW: Final = 2048
"""How far a packet's counter may lag behind the highest one. Each packet is accepted once."""
COUNTER_MAX: Final = 2**48
REKEY_PACKETS: Final = 2**23
"""Number of packets in one direction after which a session is renewed."""
EXPIRE_PACKETS: Final = 2**25
"""Number of packets after which a key is no longer used.

With the largest packets that is 2^38.1 bytes, within the limit that TLS 1.3 sets for AES-GCM.
"""
_WINDOW_MASK: Final = (1 << WINDOW) - 1
_ZEROS: Final = bytes(4)


class Aead(Protocol):
    """Authenticated encryption with associated data, under one key."""

    def encrypt(self, nonce: bytes, data: bytes, associated_data: bytes | None, /) -> bytes:
        """Return *data* encrypted, with a tag of 16 bytes after it."""
        ...

    def decrypt(self, nonce: bytes, data: bytes, associated_data: bytes | None, /) -> bytes:
        """Return the decrypted *data*, or raise InvalidTag."""
        ...


PacketCiphers = Mapping[int, Callable[[bytes], Aead]]
"""The ciphers that a node supports, in order of preference, keyed by their wire ids."""

AES_256_GCM: Final = 1
CHACHA20_POLY1305: Final = 2
PACKET_CIPHERS: Final[PacketCiphers] = {AES_256_GCM: AESGCM, CHACHA20_POLY1305: ChaCha20Poly1305}


def _reject_expired(_nonce: bytes, _data: bytes, _associated: bytes | None, /) -> bytes:
    raise Dropped("expired")


class SealedChannel:
    """One session with one incarnation (*boot*) of a peer: its keys, counters and replay window."""

    __slots__ = (
        "_decrypt",
        "_encrypt",
        "_mask",
        "boot",
        "confirmed",
        "created_ms",
        "direct_keys",
        "ends_ms",
        "highest_received",
        "mine",
        "node",
        "notice_key_in",
        "notice_key_out",
        "reads_direct",
        "sent",
        "seq",
        "suite",
        "theirs",
    )

    def __init__(
        self,
        *,
        node: int,
        boot: Boot,
        seq: int,
        mine: int,
        theirs: int,
        created_ms: int,
        seal_out: Aead,
        seal_in: Aead,
        notice_key_out: bytes,
        notice_key_in: bytes,
        direct_keys: DirectKeys | None = None,
        suite: CipherSuite = CipherSuite.DEFAULT,
    ) -> None:
        self.node = node
        self.boot = boot
        self.seq = seq
        self.suite = suite
        """The cipher suite of the handshake, and of the death notices."""
        self.mine = mine
        """The session id in incoming packets. *theirs* is the id in outgoing packets."""
        self.theirs = theirs
        self.created_ms = created_ms

        self.ends_ms = 0
        """When the session expires after being replaced, or 0 if it has not been replaced."""
        self.confirmed = False
        """Whether a packet from the peer has been decrypted, which proves that it is live."""

        self.notice_key_out = notice_key_out
        self.notice_key_in = notice_key_in
        self.direct_keys = direct_keys
        self.reads_direct = False
        """Whether the peer's brain reads the direct path with these keys."""

        self.sent = 0
        self.highest_received = 0
        self._mask = 0
        self._encrypt = seal_out.encrypt
        self._decrypt = seal_in.decrypt

    def seal(self, kind: int, plain: bytes, flags: int = 0) -> bytes:
        """Return a packet of type *kind* that contains *plain*; *flags* go into its header."""
        self.sent += 1
        # The counter is the nonce. If it repeated, anybody could forge packets under this key.
        assert self.sent < COUNTER_MAX, "the packet counter is exhausted"
        head = HEADER.pack(MAGIC, kind, flags, 0, self.theirs, self.sent)
        return head + self._encrypt(_ZEROS + head[8:], plain, head)

    def open(self, data: bytes, counter: int) -> bytes:
        """Return the contents of the packet *data*, whose header has *counter*."""
        age = self.highest_received - counter
        # Drop a packet that was seen before or is too old to tell, or an attacker could replay
        # recorded packets. Bit n of the mask stands for the counter `highest_received - n`.
        if age >= 0 and (age >= WINDOW or self._mask >> age & 1):
            raise Dropped("old" if age >= WINDOW else "replay")
        head = data[:HEADER_SIZE]
        try:
            plain = self._decrypt(_ZEROS + head[8:], data[HEADER_SIZE:], head)
        except InvalidTag:
            raise Dropped("seal") from None
        if age < 0:
            # This is the newest packet, so slide the window forward.
            self._mask = (self._mask << min(-age, WINDOW) | 1) & _WINDOW_MASK
            self.highest_received = counter
        else:
            self._mask |= 1 << age
        return plain

    def expire(self) -> None:
        """Discard the packet keys. The keys for death notices remain valid."""
        self._encrypt = self._decrypt = _reject_expired
        self.direct_keys = None

    @property
    def packet_count(self) -> int:
        """The number of packets in the busier direction."""
        return max(self.sent, self.highest_received)
