"""Heartbeats: what they carry, when the next one is due, and whether it wakes its receiver."""

from __future__ import annotations

from typing import Final

from pcsx.ring.transport import packets
from pcsx.ring.transport.failure_detector import BRAIN_SLOW_MS
from pcsx.ring.transport.frames import Reach
from pcsx.ring.transport.heart_port import HeartEffect
from pcsx.ring.transport.heart_state import HeartState, Peer
from pcsx.ring.transport.links import SIZE_HELD_MS
from pcsx.ring.transport.packets import OVERHEAD

EARLY_FRACTION: Final = 8
"""A heart that is awake sends a heartbeat which is due within this fraction of the interval.

So the heartbeats of all nodes come with the log's rounds, and a heart wakes once for both.
"""
NEWS_BEATS: Final = 3
"""Number of heartbeats with the same news that wake the receiver, in case one is lost."""


class Heartbeats:
    """The heartbeats of a node; *payload* is the brain's part of them."""

    def __init__(self, state: HeartState, payload: bytes, now_ms: int, *, realtime: bool) -> None:
        self.payload = payload
        self.due_ms = now_ms
        self.number = 0
        self._state = state
        self._realtime = realtime
        self._at_ms = 0
        """When the last heartbeat was due."""
        self._sent_payload = b""
        self._news: object = None
        """News in the last heartbeats, without counters and times."""
        self._news_beats = 0
        self._calm = False
        """Whether the next heartbeat comes after the longer, calm interval."""

    # --- when -------------------------------------------------------------------------------------

    def next_ms(self) -> int:
        """Return when the next heartbeat is due. News end the calm interval."""
        detector = self._state.detector
        if self._calm and (self.payload != self._sent_payload or detector.has_news):
            self._calm = False
            self.due_ms = min(self.due_ms, self._at_ms + detector.timers.beat_ms)
        return self.due_ms

    def hurry(self, now_ms: int) -> None:
        """Send the next heartbeat now if it is nearly due: this heart is awake."""
        detector = self._state.detector
        beat_ms = detector.calm_ms if self._calm else detector.timers.beat_ms
        if 0 < self.due_ms - now_ms <= beat_ms // EARLY_FRACTION:
            self.due_ms = now_ms

    def end(self, now_ms: int, late_ms: int) -> None:
        """Set the time of the next heartbeat after one that was sent *late_ms* too late."""
        detector = self._state.detector
        beat_ms = detector.timers.beat_ms
        self._calm = self._is_calm()
        self._at_ms = now_ms - (late_ms if late_ms < beat_ms else 0)
        self.due_ms = self._at_ms + (detector.calm_ms if self._calm else beat_ms)

    def _is_calm(self) -> bool:
        """Return whether the next heartbeat may come after the calm interval.

        It may if there is no news, all peers that are up hear this node, and no link loses packets.
        """
        state = self._state
        if self._news_beats or state.detector.has_news or state.farewells is not None:
            return False
        for peer in state.peers.values():
            if peer.health.reach is Reach.DOWN or peer.health.reach is Reach.UNKNOWN:
                continue
            if not self._is_quiet(peer) or any(link.loses for link in peer.links):
                return False
        return True

    def _is_quiet(self, peer: Peer) -> bool:
        """Return whether a heartbeat need not wake *peer*: it has no news, and the peer hears this
        node."""
        hears_us = peer.health.fresh >> (self._state.local.me - 1) & 1
        return not self._news_beats and bool(hears_us) and peer.health.reach is Reach.UP

    # --- what -------------------------------------------------------------------------------------

    def begin(self, age_ms: int) -> bytes:
        """Begin the next heartbeat, which wakes its receivers if it has news; return its `tail`."""
        detector = self._state.detector
        self.number += 1
        row = detector.row
        content = (detector.fresh, row.seq, row.doubtful, self.payload, age_ms > BRAIN_SLOW_MS)
        if content != self._news:
            self._news = content
            self._news_beats = NEWS_BEATS
        elif self._news_beats:
            self._news_beats -= 1
        self._sent_payload = self.payload
        return self.tail(age_ms)

    def tail(self, age_ms: int) -> bytes:
        """Return the half of a heartbeat that is the same for all peers.

        *age_ms* is the time since the brain was heard.
        """
        detector = self._state.detector
        row = detector.row
        return (
            packets.pack_beat_tail(
                min(age_ms, 0xFFFFFFFF),
                min(detector.stall_ms, 0xFFFFFFFF),
                detector.fresh,
                row.hears >> 1,
                row.seq,
                len(self.payload),
            )
            + self.payload
        )

    def send(self, peer: Peer, tail: bytes, now_ms: int, out: list[HeartEffect]) -> None:
        """Send a heartbeat to *peer* on every link."""
        state, detector = self._state, self._state.detector
        flags = packets.REALTIME if self._realtime else 0
        if detector.row.doubtful:
            flags |= packets.DOUBTFUL
        if state.reads_direct:
            flags |= packets.READS_DIRECT
        heard = peer.paths.heard_mask(max(0, now_ms - detector.timers.suspect_ms))
        quiet = packets.QUIET if self._is_quiet(peer) else 0
        for link in peer.links:
            held = now_ms - link.size_heard_ms <= SIZE_HELD_MS
            plain = (
                packets.pack_beat_head(
                    flags,
                    heard,
                    link.size_heard if held else 0,
                    self.number & 0xFFFFFFFF,
                    now_ms,
                    link.echo_ms,
                    min(now_ms - link.echo_at_ms, 0xFFFFFFFF) if link.echo_ms else 0,
                )
                + tail
            )
            state.send(peer, link, packets.BEAT, plain, out, quiet)
            if size := link.probe_size(self.number):
                # A second, padded heartbeat. If the path is too narrow for it, nothing else is
                # lost.
                padded = plain.ljust(size - OVERHEAD, b"\0")
                state.send(peer, link, packets.BEAT, padded, out, quiet)
