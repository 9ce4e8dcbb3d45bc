"""The links to a peer: reachability, round trip, loss and packet size of each.

Heartbeats go over all links, data over the best one. A heartbeat reports the links on which its
sender hears the receiver, so a one-way link carries no data. It also reports the largest packet
that arrived, so the packet size of a path is found without ICMP.
"""

from __future__ import annotations

from typing import Any, Final

from pcsx.ring.config import MAX_LINKS, Address
from pcsx.ring.transport.heart_port import HeartEffect, SendDatagram
from pcsx.ring.transport.packets import PACKET_SIZES

SIZE_HELD_MS: Final = 35_000
"""Time in ms for which the largest packet that came through sets the packet size."""
SIZE_PROBE_BEATS: Final = 50
_LOSS_ONE: Final = 1 << 16
_LOSS_SHIFT: Final = 5
_LOSS_SEEN: Final = _LOSS_ONE // 64
"""Loss above which a link counts as lossy: one heartbeat of the last forty."""
_LOSS_STEP: Final = _LOSS_ONE // 20
"""Links whose loss differs by less than 5 % are equally good."""
FORMER_PACKETS: Final = 1000
"""Most packets that go to a peer's former address after it has changed."""


class Link:
    """One network path to a peer."""

    __slots__ = (
        "address", "beats_expected", "beats_received", "echo_at_ms", "echo_ms", "former",
        "former_left", "heard_ms", "index", "loss", "number", "priority", "reaches",
        "received_bytes", "rtt_ms8", "sent_bytes", "size", "size_heard", "size_heard_ms",
    )  # fmt: skip

    def __init__(self, index: int, address: Address, priority: int) -> None:
        self.index = index
        self.address = address
        self.former: Address | None = None
        """Another address where the peer may still listen, as it does not know its new one.

        It is the previous address, or the source of the peer's packets. Packets go to both
        addresses until the peer is heard from the present one.
        """
        self.former_left = 0
        """Number of packets that may still go to the former address."""
        self.priority = priority
        """The link with the highest priority carries the data; of equals, that with less loss and
        delay."""
        self.heard_ms = -1
        self.reaches = False
        """Whether the peer hears this node on the link."""
        self.number = 0
        """Number of the last heartbeat that came."""
        self.beats_expected = self.beats_received = 0
        """Heartbeats that the peer has sent, by their numbers, and those that have arrived."""
        self.loss = 0
        """Loss on the way here: a moving average, 65536 is everything."""
        self.rtt_ms8 = -1
        """Round trip in eighths of a ms: a moving average; -1: unknown."""
        self.echo_ms = 0
        self.echo_at_ms = 0
        self.size = PACKET_SIZES[0]
        """Size of the packets that may be sent."""
        self.size_heard = 0
        self.size_heard_ms = 0
        self.sent_bytes = self.received_bytes = 0
        """Size of all packets of sessions on this link, without IP and UDP headers."""

    def follows(self, before: Link) -> None:
        """Replace the link *before*, which had perhaps another address."""
        self.sent_bytes, self.received_bytes = before.sent_bytes, before.received_bytes
        if self.address != before.address:
            self.former, self.former_left = before.address, FORMER_PACKETS

    def send(self, packet: bytes, out: list[HeartEffect]) -> None:
        """Send *packet* to the peer: every packet of a session leaves here."""
        out.append(SendDatagram(self.index, self.address, packet))
        self.sent_bytes += len(packet)
        if (second := self.second_target()) is not None:
            out.append(SendDatagram(self.index, second, packet))
            self.sent_bytes += len(packet)

    def hear(self, size: int, source: Address, now_ms: int) -> None:
        """Record that a packet of *size* bytes came: every packet of a session arrives here."""
        self.heard_ms = now_ms
        self.received_bytes += size
        self.came_from(source)
        if size > PACKET_SIZES[0]:
            self.hear_size(size, now_ms)

    def came_from(self, source: Address) -> None:
        """Note that an authentic packet of the peer came from *source*."""
        if source == self.address:
            self.former = None
        elif source == self.former or not self.reaches:
            self.former, self.former_left = source, FORMER_PACKETS

    def second_target(self) -> Address | None:
        """Return where the next packet goes too, and count it."""
        address = self.former
        if address is not None:
            self.former_left -= 1
            if not self.former_left:
                self.former = None
        return address

    def hear_size(self, size: int, now_ms: int) -> None:
        """Record that a packet of *size* bytes came through."""
        if size >= self.size_heard or now_ms - self.size_heard_ms > SIZE_HELD_MS:
            self.size_heard = size
            self.size_heard_ms = now_ms

    def hear_beat(
        self, *, number: int, sent_ms: int, echo_ms: int, held_ms: int, reaches: bool,
        size: int, now_ms: int,
    ) -> None:  # fmt: skip
        """Record the facts in a heartbeat about the link on which it arrived."""
        # A late heartbeat counts too, because a busy heart reads its two sockets out of order.
        # A size probe repeats the number of the heartbeat before it.
        if number != self.number:
            self.beats_received += 1
        if number > self.number:
            self.beats_expected += number - self.number if self.number else 1
            loss = self.loss
            if self.number and number != self.number + 1:
                for _ in range(min(number - self.number - 1, 64)):
                    loss += (_LOSS_ONE - loss) >> _LOSS_SHIFT
            self.number = number
            self.loss = loss - (loss >> _LOSS_SHIFT)
            self.echo_ms = sent_ms
            self.echo_at_ms = now_ms
        self.reaches = reaches
        if echo_ms:
            rtt_ms8 = (now_ms - echo_ms - held_ms) << 3
            if 0 <= rtt_ms8 < 1 << 20:
                old = self.rtt_ms8
                self.rtt_ms8 = rtt_ms8 if old < 0 else old + ((rtt_ms8 - old) >> 3)
        if size != self.size:
            self.size = next((s for s in reversed(PACKET_SIZES) if s <= size), PACKET_SIZES[0])

    def forget(self) -> None:
        """Start again with another boot of the peer, which has a new clock and new numbers."""
        self.number = self.loss = self.echo_ms = self.echo_at_ms = 0
        self.rtt_ms8 = -1
        self.reaches = False
        self.size = PACKET_SIZES[0]
        self.size_heard = 0

    def stats(self, now_ms: int) -> dict[str, Any]:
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
    def loses(self) -> bool:
        """Return whether the link has lost a heartbeat lately."""
        return self.loss > _LOSS_SEEN

    @property
    def rank(self) -> tuple[int, int, int, int]:
        """Return a sort key of the link for data: the lowest is best."""
        rtt = self.rtt_ms8 if self.rtt_ms8 >= 0 else 1 << 20
        return (-self.priority, self.loss // _LOSS_STEP, rtt >> 3, self.index)

    def probe_size(self, beat: int) -> int:
        """Return the size to which heartbeat number *beat* is padded to probe the path, or 0.

        Each larger size is tried once in a while, the first time early in a session.
        """
        turn = (beat + self.index * 7) % SIZE_PROBE_BEATS
        return PACKET_SIZES[turn] if 0 < turn < len(PACKET_SIZES) else 0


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
        """Return the best link for data: heard within *alive_ms*, and heard by the peer.

        If no link works both ways, return one that is heard, else the first.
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
        """Start again with another boot of the peer."""
        for link in self.links:
            link.forget()
        self._best_until_ms = -1
