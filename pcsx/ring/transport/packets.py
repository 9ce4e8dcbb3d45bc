"""The UDP wire format between nodes: the header, heartbeats and control messages.

Every packet starts with the 16-byte header `magic|type|flags|phase|session u32|counter u64`, which
is authenticated with the contents. Heartbeats have a fixed layout because they are so frequent. All
other messages are dataclasses, encoded with `WIRE`. Encryption is in `seal.py`, and the handshake
in `session.py`. The *heart* is the process that sends these packets, and the *brain* is the
daemon's main process.
"""

import struct
from typing import Final, NamedTuple

from pcsx.common.lean import dataclass
from pcsx.ring.codec import Codec, Malformed
from pcsx.ring.transport.frames import Boot, Reachability

MAGIC: Final = 0xC1
"""The first byte: a marker in the high nibble, and the format version in the low nibble."""

HEADER: Final = struct.Struct(">BBBBIQ")
HEADER_SIZE: Final = HEADER.size
TYPE_AT: Final = 1
FLAGS_AT: Final = 2
"""Offsets of the type and the flags in the header."""
TAG_SIZE: Final = 16
OVERHEAD: Final = HEADER_SIZE + TAG_SIZE

# Handshake packets, which are authenticated but sent before a session exists.
INIT: Final = 1
RESPONSE: Final = 2
CALL: Final = 3
COOKIE: Final = 4
# Encrypted under a session. WHOLE carries complete messages, and PART a fragment.
BEAT: Final = 16
WHOLE: Final = 17
PART: Final = 18
CONTROL: Final = 19
FAREWELL: Final = 20
REFUSED: Final = 21
"""A `Refusal`, on a session that was established only to deliver it."""
# Authenticated with a key that the supervisor holds.
DEATH_NOTICE: Final = 32
# Authenticated with a key that is stored for the crash kernel.
PANIC: Final = 33
# Encrypted with a key that the brain holds.
DIRECT: Final = 34

QUIET: Final = 1
"""Flag: an unchanged heartbeat, which need not wake the receiver. It is timed by its arrival."""
FRAGMENT: Final = 2
"""Flag: a `DIRECT` packet carries a fragment instead of a whole message."""
NOISE_FLAG: Final = 4
"""Flag: set in every handshake packet. Release 0.5 takes one without it for another protocol."""
FIPS_FLAG: Final = 16
"""Flag: a handshake packet of the cipher suite `fips`."""

PACKET_SIZES: Final = (1200, 1432, 8932)
"""Packet sizes that are probed on a path. The first fits everywhere and is not probed."""


class Dropped(Exception):
    """A packet was dropped; *reason* is the last part of its counter's name."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class Header(NamedTuple):
    """The first 16 bytes of a packet."""

    magic: int
    type: int
    flags: int
    phase: int
    session: int
    counter: int


# --- heartbeats -----------------------------------------------------------------------------------

_BEAT: Final = struct.Struct(">BBHIQQIIIQQQ2x")
_BEAT_HEAD: Final = struct.Struct(">BBHIQQI")
_BEAT_TAIL: Final = struct.Struct(">IIQQQ2x")
DOUBTFUL: Final = 1
"""Flag: the sender's heart has stalled, so its list of reachable peers is unreliable."""
REALTIME: Final = 2
"""Flag: the sender's heart has real-time priority."""
READS_DIRECT: Final = 4
"""Flag: the sender's brain reads `DIRECT` packets of the same session."""


pack_beat_head = _BEAT_HEAD.pack
"""Pack the first half of a heartbeat, up to *held_ms*, which differs by link and receiver."""
pack_beat_tail = _BEAT_TAIL.pack
"""Pack the second half of a heartbeat, from *brain_age_ms* on, which is the same for all."""
BEAT_SIZE: Final = _BEAT.size

_GRANT: Final = struct.Struct(">Q")
pack_grant = _GRANT.pack
"""Pack a grant (`grants.py`), which may follow a heartbeat. Release 0.8 ignores it."""


def unpack_grant(plain: bytes) -> int:
    """Return the grant after a heartbeat. It is 0 if there is none, or only padding."""
    return int.from_bytes(plain[BEAT_SIZE : BEAT_SIZE + _GRANT.size].ljust(_GRANT.size, b"\0"))


def unpack_beat(plain: bytes) -> tuple[int, ...]:
    """Return the fields of a heartbeat. Node masks use bit id - 1, so that 64 nodes fit.

    They are: flags, links_heard, size_heard, number, sent_ms, echo_ms, held_ms, brain_age_ms,
    stall_ms, recently_heard, hears and row_seq.

    *links_heard* are the links on which the sender hears the receiver, and *size_heard* is the
    largest packet that has arrived on this link. *echo_ms* echoes the receiver's latest timestamp
    on this link, and *held_ms* is how long ago that arrived. *recently_heard* are the nodes that
    the sender has heard within three heartbeats. *hears* are those within the *down* timeout; this
    is the sender's *row* of the reachability matrix, and *row_seq* is its version.
    """
    if len(plain) < BEAT_SIZE:
        raise Malformed("truncated heartbeat")
    return _BEAT.unpack_from(plain)


# --- control messages -----------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Hello:
    """The initiator's description of itself, encrypted in the first packet of a handshake."""

    lineage: int
    boot: Boot
    features: tuple[int, int]
    ciphers: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Welcome:
    """The response to `Hello`: the node's incarnation and the chosen cipher, or a refusal.

    *verdict* is empty, or one of the values listed in `frames.RefusedByPeer`.
    """

    lineage: int
    boot: Boot
    features: tuple[int, int]
    cipher: int
    verdict: str = ""
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Gossip:
    """Changed reachability rows, of any node, for all peers."""

    rows: tuple[Reachability, ...]


@dataclass(frozen=True, slots=True)
class Refusal:
    """The sender refuses the receiver; *verdict* is one of `frames.RefusedByPeer`."""

    verdict: str
    reason: str


@dataclass(frozen=True, slots=True)
class Ask:
    """Request to probe *target*, and to answer with a `Vouch`."""

    target: int


@dataclass(frozen=True, slots=True)
class Ping:
    """Request for a `Pong`. *asker* is the node that needs the answer; 0: the sender."""

    asker: int


@dataclass(frozen=True, slots=True)
class Pong:
    """Answer to a `Ping`, to be passed on to *asker*."""

    asker: int


@dataclass(frozen=True, slots=True)
class Vouch:
    """The incarnation *boot* of *target* has just answered the sender's `Ping`."""

    target: int
    boot: Boot


type Control = Gossip | Refusal | Ask | Ping | Pong | Vouch

WIRE: Final[Codec[Hello | Welcome | Control]] = Codec(
    1,
    {
        1: Hello,
        2: Welcome,
        3: Gossip,
        4: Refusal,
        5: Ask,
        6: Ping,
        7: Pong,
        8: Vouch,
    },
)
"""Codec of the messages between hearts, except heartbeats and data."""
