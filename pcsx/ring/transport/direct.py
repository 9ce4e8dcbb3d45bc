"""The direct path: a fast path that sends group messages straight from brain to brain.

Packets normally pass through the heart, the process that owns the sessions and selects the links.
The heart gives the brain (the main process) a second pair of keys for each session, so the two
never share a nonce. The path is only an optimisation: retransmissions, and messages that cannot use
it, go through the heart.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.config import Address
from pcsx.ring.messages import for_heart
from pcsx.ring.transport.fragments import Reassembly, split_message
from pcsx.ring.transport.frames import (
    AskDirect,
    DirectSession,
    DirectSessions,
    HeartStats,
    PeerMessage,
    ToHeart,
    Transmit,
)
from pcsx.ring.transport.packets import DIRECT, FRAGMENT, HEADER, OVERHEAD, Dropped
from pcsx.ring.transport.seal import PACKET_CIPHERS, REKEY_PACKETS, PacketCiphers, SealedChannel

DIRECT_MAX: Final = 48 * 1024
"""Largest message on this path, in bytes. The heart paces the packets of larger messages."""

type Packets = tuple[int, Address, list[bytes]]
"""The link, the address, and the packets of one message. All but the last have the same size."""


@dataclass(slots=True)
class _Route:
    session: DirectSession
    address: Address
    channel: SealedChannel
    assembly: Reassembly
    sent: int = 0
    """Number of packets that have been encrypted with this route's key."""


class DirectPath:
    """Encrypts and decrypts the packets that the brain sends and receives without the heart."""

    def __init__(self, ciphers: PacketCiphers = PACKET_CIPHERS) -> None:
        self._ciphers = ciphers
        self._has_requested_keys = False
        self._routes: dict[int, _Route] = {}
        """Keyed by the session id in incoming packets."""
        self._routes_by_node: dict[int, _Route] = {}
        """Keyed by node id. Contains only the peers whose brains are reading the direct path."""
        self._sent = self._received = 0
        self._sent_bytes: dict[tuple[int, int], int] = defaultdict(int)
        self._received_bytes: dict[tuple[int, int], int] = defaultdict(int)
        """Both are keyed by (node, link)."""
        self._drops: Counter[str] = Counter()

    def use(self, frame: DirectSessions) -> None:
        """Replace the sessions with those in *frame*. Unchanged sessions keep their state."""
        old_routes = self._routes
        self._routes = {}
        self._routes_by_node = {}
        for session in frame.sessions:
            address = Address(session.host, session.port)
            route = old_routes.get(session.mine)
            if route is None or route.session.keys != session.keys:
                route = _Route(session, address, self._create_channel(session), Reassembly())
            route.session = session
            route.address = address
            self._routes[session.mine] = route
            if session.is_read:
                self._routes_by_node[session.node] = route

    def _create_channel(self, session: DirectSession) -> SealedChannel:
        new_cipher = self._ciphers[session.keys.cipher]
        channel = SealedChannel(
            node=session.node,
            boot=session.boot,
            seq=0,
            mine=session.mine,
            theirs=session.theirs,
            created_ms=0,
            seal_out=new_cipher(session.keys.sending),
            seal_in=new_cipher(session.keys.receiving),
            notice_key_out=b"",
            notice_key_in=b"",
        )
        # Start above every nonce used so far, in case the heart reports an old key again.
        channel.sent = self._sent
        return channel

    def send(self, nodes: Sequence[int], payload: bytes) -> tuple[list[Packets], list[ToHeart]]:
        """Return the packets to send directly, and heart frames for the remaining *nodes*."""
        direct_packets: list[Packets] = []
        via_heart: list[int] = []
        for node in nodes:
            route = self._routes_by_node.get(node)
            # The heart counts only its own packets when it decides to rekey. Without this limit, a
            # direct path key could encrypt more data than is safe for AES-GCM.
            if route is None or len(payload) > DIRECT_MAX or route.sent >= REKEY_PACKETS:
                via_heart.append(node)
                continue

            session = route.session
            size = len(payload) + OVERHEAD
            if size <= session.size:
                packets = [route.channel.seal(DIRECT, payload)]
            else:
                fragments = split_message(payload, self._sent, session.size)
                packets = [route.channel.seal(DIRECT, part, FRAGMENT) for part in fragments]
                size = sum(map(len, packets))

            self._sent += len(packets)
            route.sent += len(packets)
            self._sent_bytes[node, session.link] += size
            direct_packets.append((session.link, route.address, packets))

        frames: list[ToHeart] = (
            [Transmit(tuple(via_heart), for_heart(payload))] if via_heart else []
        )
        if not self._has_requested_keys:
            self._has_requested_keys = True
            frames.append(AskDirect())
        return direct_packets, frames

    def receive(self, link: int, data: bytes, now_ms: int) -> PeerMessage | None:
        """Return the message that the packet *data* completes. Count and drop invalid packets."""
        self._received += 1
        try:
            if len(data) < OVERHEAD:
                raise Dropped("malformed")
            _, _, flags, _, session_id, counter = HEADER.unpack_from(data)
            route = self._routes.get(session_id)
            if route is None:
                raise Dropped("session")
            plain = route.channel.open(data, counter)
        except Dropped as dropped:
            self._drops[dropped.reason] += 1
            return None
        session = route.session
        self._received_bytes[session.node, link] += len(data)
        if not flags & FRAGMENT:
            return PeerMessage(session.node, session.boot, plain)
        message = route.assembly.take(plain, now_ms)
        return PeerMessage(session.node, session.boot, message) if message is not None else None

    def add_stats(self, frame: HeartStats) -> HeartStats:
        """Return the heart's statistics with the counters of the direct path added."""
        if not self._has_requested_keys:
            return frame
        stats = json.loads(frame.text)
        stats["direct"] = {"sent": self._sent, "received": self._received, "drop": self._drops}
        for node, peer in stats.get("peers", {}).items():
            for index, link in enumerate(peer["links"]):
                link["sent_bytes"] += self._sent_bytes[int(node), index]
                link["received_bytes"] += self._received_bytes[int(node), index]
        return HeartStats(json.dumps(stats, separators=(",", ":")).encode())
