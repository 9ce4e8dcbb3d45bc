"""The heartbeat process (the heart) of a node that is in a cluster.

`RingHeart` wires up the components and runs their timers. Each component has a module:
`heartbeats`, `message_queue`, `peer_probes`, `handshakes`, `incoming` and `peer_changes`. Their
shared state is in `heart_state`. The brain is the daemon's main process.
"""

from collections.abc import Iterator
from typing import Final

from pcsx.ring.config import RingConfig
from pcsx.ring.transport import packets
from pcsx.ring.transport.failure_detector import Detector
from pcsx.ring.transport.frames import (
    Farewell,
    NoPower,
    Reach,
    ReachReason,
    ToHeart,
)
from pcsx.ring.transport.grants import Grants
from pcsx.ring.transport.handshakes import Handshakes
from pcsx.ring.transport.heart_counters import HeartCounters
from pcsx.ring.transport.heart_port import DeathNotice, HeartEffect, StoreDeathNotices
from pcsx.ring.transport.heart_state import HeartState, report
from pcsx.ring.transport.heartbeats import Heartbeats
from pcsx.ring.transport.incoming import Incoming
from pcsx.ring.transport.leaseholder import Leaseholder
from pcsx.ring.transport.message_queue import MessageQueue
from pcsx.ring.transport.peer_changes import PeerChanges
from pcsx.ring.transport.peer_probes import PeerProbes
from pcsx.ring.transport.session import Gate, LocalIdentity

LEAVE_NOTICE_REPEATS: Final = 5
CLEANUP_INTERVAL_BEATS: Final = 16
"""Expired sessions and fragments are dropped once in this many heartbeats."""


class RingHeart(HeartState):
    """The heart's state for one incarnation of the daemon in one cluster.

    *grants*, *leaseholder*, *gate* and *handshake_ids* outlive this object, and are reused if the
    node joins another ring.
    """

    def __init__(
        self,
        config: RingConfig,
        local: LocalIdentity,
        detector: Detector,
        counters: HeartCounters,
        now_ms: int,
        *,
        grants: Grants,
        leaseholder: Leaseholder,
        gate: Gate,
        handshake_ids: Iterator[int],
        realtime: bool,
    ) -> None:
        super().__init__(config, local, detector, counters, grants, leaseholder, now_ms)
        self.messages = MessageQueue(self)
        self.beats = Heartbeats(self, now_ms, realtime=realtime)
        self.changes = PeerChanges(self, handshake_ids)
        self._probes = PeerProbes(self)
        self._handshakes = Handshakes(self, self.beats, gate)
        self.incoming = Incoming(self, self.beats, self._handshakes, self._probes)
        self.is_unconfigure_pending = False
        """Whether to leave the ring as soon as the leave notices are sent."""
        self._verdict_due_ms: int | None = None

    def next_ms(self) -> int:
        """Return when `tick` is due."""
        due_ms = self.beats.next_ms()
        for other_ms in (self.detector.rows_due_ms, self.messages.due_ms, self._verdict_due_ms):
            if other_ms is not None and other_ms < due_ms:
                due_ms = other_ms
        return due_ms

    def on_frame(self, frame: ToHeart, now_ms: int, out: list[HeartEffect]) -> None:
        """Handle a command from the brain that concerns the peers."""
        match frame:
            case Farewell():
                if self.leave_notices_left is None:
                    self.leave_notices_left = LEAVE_NOTICE_REPEATS
                    self._send_leave_notice(out)
                    self.notices_changed = True
            case NoPower(node, boot):
                self.detector.record_power_off(node, boot, now_ms)
                self._verdict_due_ms = self.detector.verdict_due_ms(now_ms)

    def tick(self, now_ms: int, out: list[HeartEffect]) -> None:
        """Send queued fragments, run the failure detector, and send a heartbeat if one is due."""
        detector = self.detector
        beats = self.beats
        if self.messages.parts:
            self.messages.send_parts(now_ms, out)

        if now_ms >= beats.due_ms:
            late_ms = now_ms - beats.due_ms
            self.counters.record_delay(now_ms, late_ms, detector.timers.beat_ms)
            report(detector.tick(now_ms, late_ms), out)
            if self.leave_notices_left is None:
                self._send_heartbeats(now_ms, out)
            elif self.leave_notices_left:
                self.leave_notices_left -= 1
                self._send_leave_notice(out)
            beats.schedule_next(now_ms, late_ms)
        elif self._verdict_due_ms is not None and now_ms >= self._verdict_due_ms:
            report(detector.tick(now_ms, 0), out)
        else:
            report(detector.rows_due(now_ms), out)

        # A row uses the node id as the bit number, whereas `recently_heard` keeps node 1 in bit 0.
        is_steady = (
            self._verdict_due_ms is None and detector.recently_heard == detector.row.hears >> 1
        )
        self._verdict_due_ms = None if is_steady else detector.verdict_due_ms(now_ms)

    def _send_heartbeats(self, now_ms: int, out: list[HeartEffect]) -> None:
        """Send a heartbeat to every peer, and do the periodic session maintenance."""
        tail = self.beats.begin(now_ms - self.brain_heard_ms)
        is_cleanup_due = self.beats.number % CLEANUP_INTERVAL_BEATS == 0
        for peer in self.peers.values():
            association = peer.association
            if is_cleanup_due:
                association.expire(now_ms)
                peer.assembly.expire(now_ms)
            if association.end_if_expired(now_ms):
                self.notices_changed = True
            silent = peer.health.reach is not Reach.UP and peer.health.why is not ReachReason.BRAIN
            if association.needs_handshake(now_ms, silent=silent):
                self._handshakes.call(association, now_ms, out)
            if association.current is not None:
                self.beats.send(peer, tail, now_ms, out)
        self._probes.send_due(now_ms, out)

    def _send_leave_notice(self, out: list[HeartEffect]) -> None:
        for peer in self.peers.values():
            if peer.association.current is not None:
                for link in peer.links:
                    self.send(peer, link, packets.FAREWELL, b"", out)

    def death_notices(self) -> StoreDeathNotices:
        """Return a death notice for each session, or none if the node is leaving cleanly.

        The supervisor sends these to the peers if the daemon crashes.
        """
        self.notices_changed = False
        notices = []
        if self.leave_notices_left is None:
            for node in sorted(self.peers):
                peer = self.peers[node]
                for channel in peer.association.channels[:1]:
                    key = channel.notice_key_out
                    suite = channel.suite
                    notices.append(DeathNotice(peer.node.addresses, channel.theirs, key, suite))
        return StoreDeathNotices(self.local.boot, tuple(notices))
