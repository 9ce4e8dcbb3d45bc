"""Builds and schedules this node's heartbeats.

A heartbeat has *news* if its content has changed recently. One without news is marked *quiet*, and
does not wake the receiver. While there is no news and no packet loss, the node is *calm* and sends
heartbeats at a longer interval.
"""

from typing import Final

from pcsx.ring.transport import packets
from pcsx.ring.transport.failure_detector import BRAIN_SLOW_MS
from pcsx.ring.transport.frames import Reach
from pcsx.ring.transport.heart_port import HeartEffect
from pcsx.ring.transport.heart_state import HeartState, Peer
from pcsx.ring.transport.links import SIZE_HELD_MS
from pcsx.ring.transport.packets import OVERHEAD

EARLY_FRACTION: Final = 8
"""If the heart is already awake, it sends a heartbeat up to 1/8 of the interval early.

This aligns heartbeats with the Raft leader's rounds, so the heart wakes once for both.
"""
NEWS_BEATS: Final = 3
"""Number of heartbeats that wake the receiver after a change, in case some are lost."""


class Heartbeats:
    """This node's heartbeats."""

    def __init__(self, state: HeartState, now_ms: int, *, realtime: bool) -> None:
        self.due_ms = now_ms
        self.number = 0
        self._state = state
        self._realtime = realtime
        self._last_due_ms = 0
        """When the last heartbeat was due."""
        self._last_content: object = None
        """The content of the last heartbeat, excluding counters and times."""
        self._news_beats_left = 0
        self._was_calm = False
        """Whether the next heartbeat comes after the longer, calm interval."""

    # --- scheduling -------------------------------------------------------------------------------

    def next_ms(self) -> int:
        """Return when the next heartbeat is due. News ends the calm interval."""
        detector = self._state.detector
        if self._was_calm and detector.has_news:
            self._was_calm = False
            self.due_ms = min(self.due_ms, self._last_due_ms + detector.timers.beat_ms)
        return self.due_ms

    def send_early_if_near(self, now_ms: int) -> None:
        """Bring the next heartbeat forward if it is nearly due, since the heart is awake anyway."""
        detector = self._state.detector
        beat_ms = detector.calm_ms if self._was_calm else detector.timers.beat_ms
        if 0 < self.due_ms - now_ms <= beat_ms // EARLY_FRACTION:
            self.due_ms = now_ms

    def schedule_next(self, now_ms: int, late_ms: int) -> None:
        """Schedule the next heartbeat, after one that was sent *late_ms* behind schedule."""
        detector = self._state.detector
        beat_ms = detector.timers.beat_ms
        self._was_calm = self._is_calm()

        # Keep to the schedule after a short delay, but restart it after a missed heartbeat.
        self._last_due_ms = now_ms - (late_ms if late_ms < beat_ms else 0)
        self.due_ms = self._last_due_ms + (detector.calm_ms if self._was_calm else beat_ms)

    def _is_calm(self) -> bool:
        """Return whether the longer interval can be used.

        This requires that there is no news, all live peers hear this node, and no link is lossy.
        """
        state = self._state
        if self._news_beats_left or state.detector.has_news or state.leave_notices_left is not None:
            return False
        for peer in state.peers.values():
            if peer.health.reach is Reach.DOWN or peer.health.reach is Reach.UNKNOWN:
                continue
            if not self._is_quiet(peer) or any(link.is_lossy for link in peer.links):
                return False
        return True

    def _is_quiet(self, peer: Peer) -> bool:
        """Return whether the heartbeat to *peer* can be quiet: no news, and the peer hears us."""
        hears_us = peer.health.recently_heard >> (self._state.local.me - 1) & 1
        return not self._news_beats_left and bool(hears_us) and peer.health.reach is Reach.UP

    # --- content ----------------------------------------------------------------------------------

    def begin(self, brain_age_ms: int) -> bytes:
        """Advance to the next heartbeat, check it for news, and return its shared part."""
        detector = self._state.detector
        self.number += 1
        row = detector.row
        content = (
            detector.recently_heard,
            row.seq,
            row.doubtful,
            brain_age_ms > BRAIN_SLOW_MS,
        )
        if content != self._last_content:
            self._last_content = content
            self._news_beats_left = NEWS_BEATS
        elif self._news_beats_left:
            self._news_beats_left -= 1
        return self.tail(brain_age_ms)

    def tail(self, brain_age_ms: int) -> bytes:
        """Return the part of a heartbeat that is the same for all peers.

        *brain_age_ms* is the time since the last frame from the brain.
        """
        detector = self._state.detector
        row = detector.row
        return packets.pack_beat_tail(
            min(brain_age_ms, 0xFFFFFFFF),
            min(detector.stall_ms, 0xFFFFFFFF),
            detector.recently_heard,
            row.hears >> 1,
            row.seq,
        )

    def send(self, peer: Peer, tail: bytes, now_ms: int, out: list[HeartEffect]) -> None:
        """Send a heartbeat to *peer* on every link."""
        state = self._state
        detector = self._state.detector

        flags = packets.REALTIME if self._realtime else 0
        if detector.row.doubtful:
            flags |= packets.DOUBTFUL
        if state.reads_direct:
            flags |= packets.READS_DIRECT

        links_heard = peer.paths.heard_mask(max(0, now_ms - detector.timers.suspect_ms))
        quiet = packets.QUIET if self._is_quiet(peer) else 0

        channel = peer.association.current
        if channel is not None and (grant := state.grants.grant(peer.id, channel.boot, now_ms)):
            tail += packets.pack_grant(grant)

        for link in peer.links:
            is_size_recent = now_ms - link.size_heard_ms <= SIZE_HELD_MS
            plain = (
                packets.pack_beat_head(
                    flags,
                    links_heard,
                    link.size_heard if is_size_recent else 0,
                    self.number & 0xFFFFFFFF,
                    now_ms,
                    link.echo_ms,
                    min(now_ms - link.echo_at_ms, 0xFFFFFFFF) if link.echo_ms else 0,
                )
                + tail
            )
            state.send(peer, link, packets.BEAT, plain, out, quiet)
            if size := link.probe_size(self.number):
                # Probe the path MTU with a padded copy, so that losing it costs no heartbeat.
                padded = plain.ljust(size - OVERHEAD, b"\0")
                state.send(peer, link, packets.BEAT, padded, out, quiet)
