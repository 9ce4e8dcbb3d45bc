"""Tracks the reachability, round-trip time, loss and MTU of each network link to a peer.

Heartbeats are sent on all links, and data on the best one. Each heartbeat reports the links on
which its sender hears the receiver, so that data avoids one-way links. It also reports the largest
packet received, so that the path MTU is discovered without ICMP.
"""

from typing import Final

from pcsx.ring.config import MAX_LINKS, Address
from pcsx.ring.transport.heart_port import HeartEffect, SendDatagram
from pcsx.ring.transport.packets import PACKET_SIZES
lazy from pcsx.replies import LinkStats

SIZE_HELD_MS: Final = 35_000
"""How long the largest packet received remains valid as the path's packet size."""
SIZE_PROBE_BEATS: Final = 50
_LOSS_ONE: Final = 1 << 16
_LOSS_SHIFT: Final = 5
_LOSSY_THRESHOLD: Final = _LOSS_ONE // 64
"""A link is lossy above this loss rate, which is about one of the last forty heartbeats."""
_LOSS_STEP: Final = _LOSS_ONE // 20
"""Links whose loss differs by less than 5 % are equally good."""
MAX_ALTERNATE_PACKETS: Final = 1000
"""Maximum number of packets that are also sent to a peer's previous address."""


class Link:
    """One network path to a peer."""

    __slots__ = (
        "address",
        "alternate",
        "alternate_packets_left",
        "beats_expected",
        "beats_received",
        "echo_at_ms",
        "echo_ms",
        "heard_ms",
        "index",
        "loss",
        "number",
        "priority",
        "reaches",
        "received_bytes",
        "rtt_ms8",
        "sent_bytes",
        "size",
        "size_heard",
        "size_heard_ms",
    )

    def __init__(self, index: int, address: Address, priority: int) -> None:
        self.index = index
        self.address = address
        self.alternate: Address | None = None
        """A second address, on which the peer may be listening if it does not know its new one.

        It is the previous address, or the source of the peer's packets. Packets go to both
        addresses until one arrives from the configured address.
        """
        self.alternate_packets_left = 0
        """Number of packets that may still be sent to the alternate address."""
        self.priority = priority
        """The link with the highest priority carries the data. Loss and delay break ties."""
        self.heard_ms = -1
        self.reaches = False
        """Whether the peer hears this node on the link."""
        self.number = 0
        """Sequence number of the newest heartbeat received."""
        self.beats_expected = self.beats_received = 0
        """How many heartbeats the peer has sent, judging by their numbers, and how many arrived."""
        self.loss = 0
        """Moving average of the inbound loss rate, where 65536 is 100 %."""
        self.rtt_ms8 = -1
        """Moving average of the round-trip time in eighths of a millisecond, or -1 if unknown."""
        self.echo_ms = 0
        self.echo_at_ms = 0
        self.size = PACKET_SIZES[0]
        """The largest packet that may be sent."""
        self.size_heard = 0
        self.size_heard_ms = 0
        self.sent_bytes = self.received_bytes = 0
        """Bytes of session packets on this link, excluding IP and UDP headers."""

    def inherit_from(self, previous: Link) -> None:
        """Take over from the link *previous*, whose address may differ."""
        self.sent_bytes = previous.sent_bytes
        self.received_bytes = previous.received_bytes
        if self.address != previous.address:
            self.alternate = previous.address
            self.alternate_packets_left = MAX_ALTERNATE_PACKETS

    def send(self, packet: bytes, out: list[HeartEffect]) -> None:
        """Send *packet* to the peer."""
        out.append(SendDatagram(self.index, self.address, packet))
        self.sent_bytes += len(packet)
        if (alternate := self.next_alternate()) is not None:
            out.append(SendDatagram(self.index, alternate, packet))
            self.sent_bytes += len(packet)

    def record_packet(self, size: int, source: Address, now_ms: int) -> None:
        """Record an authenticated packet of *size* bytes from *source*."""
        self.heard_ms = now_ms
        self.received_bytes += size
        self.record_source(source)
        if size > PACKET_SIZES[0]:
            self.record_size(size, now_ms)

    def record_source(self, source: Address) -> None:
        """Record the source address of an authenticated packet from the peer."""
        if source == self.address:
            self.alternate = None
        elif source == self.alternate or not self.reaches:
            self.alternate = source
            self.alternate_packets_left = MAX_ALTERNATE_PACKETS

    def next_alternate(self) -> Address | None:
        """Return the alternate address for the next packet, if any, and count that packet."""
        address = self.alternate
        if address is not None:
            self.alternate_packets_left -= 1
            if not self.alternate_packets_left:
                self.alternate = None
        return address

    def record_size(self, size: int, now_ms: int) -> None:
        """Record that a packet of *size* bytes has arrived."""
        if size >= self.size_heard or now_ms - self.size_heard_ms > SIZE_HELD_MS:
            self.size_heard = size
            self.size_heard_ms = now_ms

    def record_heartbeat(
        self,
        *,
        number: int,
        sent_ms: int,
        echo_ms: int,
        held_ms: int,
        reaches: bool,
        size: int,
        now_ms: int,
    ) -> None:
        """Update the link from a heartbeat that arrived on it."""
        # A late heartbeat counts too, because a busy heart reads its two sockets out of order.
        # A size probe repeats the number of the heartbeat before it.
        if number != self.number:
            self.beats_received += 1
        if number > self.number:
            self.beats_expected += number - self.number if self.number else 1

            # Each missed heartbeat moves the average 1/32 of the way to 100 %, and the one that has
            # arrived moves it 1/32 of the way to 0.
            loss = self.loss
            if self.number and number != self.number + 1:
                for _ in range(min(number - self.number - 1, 64)):
                    loss += (_LOSS_ONE - loss) >> _LOSS_SHIFT
            self.number = number
            self.loss = loss - (loss >> _LOSS_SHIFT)
            self.echo_ms = sent_ms
            self.echo_at_ms = now_ms
        self.reaches = reaches

        # The round-trip time excludes how long the peer held the echo. A sample has the weight 1/8.
        if echo_ms:
            rtt_ms8 = (now_ms - echo_ms - held_ms) << 3
            if 0 <= rtt_ms8 < 1 << 20:
                old_rtt_ms8 = self.rtt_ms8
                self.rtt_ms8 = (
                    rtt_ms8 if old_rtt_ms8 < 0 else old_rtt_ms8 + ((rtt_ms8 - old_rtt_ms8) >> 3)
                )

        if size != self.size:
            self.size = next(
                (known_size for known_size in reversed(PACKET_SIZES) if known_size <= size),
                PACKET_SIZES[0],
            )

    def forget(self) -> None:
        """Reset the link for a restarted peer, which has a new clock and new sequence numbers."""
        self.number = self.loss = self.echo_ms = self.echo_at_ms = 0
        self.rtt_ms8 = -1
        self.reaches = False
        self.size = PACKET_SIZES[0]
        self.size_heard = 0

    def stats(self, now_ms: int) -> LinkStats:
        """Return the state and the counters of the link, as `pcsx ring links` shows them."""
        return {
            "address": f"{self.address.host} {self.address.port}",
            "silent_ms": now_ms - self.heard_ms if self.heard_ms >= 0 else None,
            "reaches": self.reaches,
            "rtt_ms": self.rtt_ms8 / 8 if self.rtt_ms8 >= 0 else None,
            "loss_percent": round(self.loss * 100 / _LOSS_ONE, 1),
            "beats_expected": self.beats_expected,
            "beats_received": self.beats_received,
            "size": self.size,
            "sent_bytes": self.sent_bytes,
            "received_bytes": self.received_bytes,
        }

    @property
    def is_lossy(self) -> bool:
        """Whether the link has recently lost a heartbeat."""
        return self.loss > _LOSSY_THRESHOLD

    @property
    def rank(self) -> tuple[int, int, int, int]:
        """The sort key for choosing the data link. The lowest is best."""
        rtt = self.rtt_ms8 if self.rtt_ms8 >= 0 else 1 << 20
        return (-self.priority, self.loss // _LOSS_STEP, rtt >> 3, self.index)

    def probe_size(self, beat: int) -> int:
        """Return the size to which heartbeat number *beat* is padded to probe the MTU, or 0.

        Each of the larger sizes is probed periodically.
        """
        phase = (beat + self.index * 7) % SIZE_PROBE_BEATS
        return PACKET_SIZES[phase] if 0 < phase < len(PACKET_SIZES) else 0


class PeerLinks:
    """All links to one peer."""

    __slots__ = ("_best", "_best_until_ms", "links")

    def __init__(self, addresses: tuple[Address, ...], priorities: tuple[int, ...]) -> None:
        assert 0 < len(addresses) <= MAX_LINKS
        self.links = tuple(
            Link(index, address, priority)
            for index, (address, priority) in enumerate(zip(addresses, priorities, strict=True))
        )
        self._best = self.links[0]
        self._best_until_ms = -1

    def heard_mask(self, since_ms: int) -> int:
        """Return the links on which the peer was heard at *since_ms* or later, as a bit mask."""
        mask = 0
        for link in self.links:
            if link.heard_ms >= since_ms:
                mask |= 1 << link.index
        return mask

    def best(self, now_ms: int, alive_ms: int) -> Link:
        """Return the best link for data, preferring those that worked both ways within *alive_ms*.

        Failing that, prefer a link on which the peer has been heard.
        """
        if len(self.links) == 1:
            return self.links[0]
        if now_ms >= self._best_until_ms:
            since_ms = now_ms - alive_ms
            self._best = min(
                self.links,
                key=lambda link: (link.heard_ms < since_ms, not link.reaches, link.rank),
            )
            self._best_until_ms = now_ms + alive_ms // 4
        return self._best

    def forget(self) -> None:
        """Reset all links for a restarted peer."""
        for link in self.links:
            link.forget()
        self._best_until_ms = -1
