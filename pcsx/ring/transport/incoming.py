"""Decrypts the datagrams that arrive from peers, and dispatches them within the heart.

Heartbeats update the link and the failure detector, messages go to the brain, and handshake packets
go to `Handshakes`. An invalid packet raises `Dropped` or `Malformed`, and the caller counts it.
"""

from pcsx.ring.codec import Malformed
from pcsx.ring.port import Note
from pcsx.ring.transport import packets
from pcsx.ring.transport.death_notice import open_death_notice, open_panic_notice, panic_key
from pcsx.ring.transport.failure_detector import BRAIN_SLOW_MS
from pcsx.ring.transport.fragments import Reassembly, unpack_messages
from pcsx.ring.transport.frames import PeerMessage, Reach, Reachability, ReachReason
from pcsx.ring.transport.handshakes import Handshakes
from pcsx.ring.transport.heart_port import Datagram, HeartEffect, ReportToBrain
from pcsx.ring.transport.heart_state import HeartState, Peer, report
from pcsx.ring.transport.heartbeats import Heartbeats
from pcsx.ring.transport.links import Link
from pcsx.ring.transport.packets import HEADER, Dropped, Header, Refusal
from pcsx.ring.transport.peer_probes import PeerProbes
from pcsx.ring.transport.seal import SealedChannel


class Incoming:
    """Handles all datagrams while the node is in a cluster."""

    def __init__(
        self, state: HeartState, beats: Heartbeats, handshakes: Handshakes, probes: PeerProbes
    ) -> None:
        self._state = state
        self._beats = beats
        self._handshakes = handshakes
        self._probes = probes

    def take(self, event: Datagram, now_ms: int, out: list[HeartEffect]) -> None:
        """Handle a datagram whose header is complete. If it raises `Dropped`, nothing changed."""
        state = self._state
        data = event.data
        header = HEADER.unpack_from(data)
        _, kind, _, _, session, counter = header

        if packets.BEAT <= kind < packets.DEATH_NOTICE:
            channel = state.directory.get(session)
            if not isinstance(channel, SealedChannel):
                raise Dropped("session")
            peer = state.peers.get(channel.node)
            if peer is None:
                raise Dropped("session")
            plain = channel.open(data, counter)
            self._on_decrypted(peer, channel, kind, plain, event, now_ms, out)
        elif kind == packets.DEATH_NOTICE or kind == packets.PANIC:
            self._on_death_notice(data, kind, session, now_ms, out)
        elif state.leave_notices_left is not None:
            raise Dropped("leaving")
        elif kind == packets.RESPONSE or kind == packets.COOKIE:
            self._handshakes.on_response(state.directory.get(session), kind, event, now_ms, out)
        elif kind == packets.INIT or kind == packets.CALL:
            self._handshakes.on_initiation(Header(*header), event, now_ms, out)
        else:
            raise Dropped("type")

    def _on_decrypted(
        self,
        peer: Peer,
        channel: SealedChannel,
        kind: int,
        plain: bytes,
        event: Datagram,
        now_ms: int,
        out: list[HeartEffect],
    ) -> None:
        """Handle the decrypted contents of a packet."""
        if kind == packets.REFUSED:
            peer.association.reject(channel)
            self._handshakes.on_refusal(peer.id, packets.WIRE.decode(plain), now_ms, out)
            return

        if not channel.confirmed and peer.association.confirm(channel, now_ms):
            self._handshakes.on_session_established(peer, channel, now_ms, out)

        health = peer.health
        health.heard_ms = max(health.heard_ms, now_ms)
        if health.reach is not Reach.UP:
            report(self._state.detector.record_packet(health, now_ms), out)

        if event.link >= len(peer.links):
            raise Dropped("link")
        link = peer.links[event.link]
        link.record_packet(len(event.data), event.source, now_ms)

        if kind == packets.BEAT:
            self._on_heartbeat(peer, channel, link, plain, now_ms, out)
        elif kind == packets.WHOLE:
            messages = unpack_messages(plain)
            if messages is None:
                raise Malformed("invalid message packet")
            out += [
                ReportToBrain(PeerMessage(peer.id, channel.boot, message)) for message in messages
            ]
        elif kind == packets.PART:
            message = peer.assembly.take(plain, now_ms)
            if message is not None:
                out.append(ReportToBrain(PeerMessage(peer.id, channel.boot, message)))
        elif kind == packets.CONTROL:
            control = packets.WIRE.decode(plain)
            if isinstance(control, Refusal):
                self._handshakes.on_refusal(peer.id, control, now_ms, out)
            else:
                self._probes.on_message(peer, control, now_ms, out)
        elif kind == packets.FAREWELL:
            self._on_peer_exit(peer, ReachReason.LEFT, now_ms, out)

        if not event.data[packets.FLAGS_AT] & packets.QUIET:
            self._beats.send_early_if_near(now_ms)

    def _on_heartbeat(
        self,
        peer: Peer,
        channel: SealedChannel,
        link: Link,
        plain: bytes,
        now_ms: int,
        out: list[HeartEffect],
    ) -> None:
        """Update the link, and what is known about the peer. See `packets.unpack_beat`."""
        detector = self._state.detector
        health = peer.health
        (
            flags,
            links_heard,
            size_heard,
            number,
            sent_ms,
            echo_ms,
            held_ms,
            brain_age_ms,
            _stall_ms,
            recently_heard,
            reachable,
            row_seq,
        ) = packets.unpack_beat(plain)

        link.record_heartbeat(
            number=number,
            sent_ms=sent_ms,
            echo_ms=echo_ms,
            held_ms=held_ms,
            reaches=bool(links_heard >> link.index & 1),
            size=size_heard,
            now_ms=now_ms,
        )
        channel.reads_direct = bool(flags & packets.READS_DIRECT)

        # The same heartbeat arrives on every link. Only its first copy updates the peer's health.
        if number <= health.number:
            return
        health.number = number

        self._state.grants.record_stamp(peer.id, channel.boot, sent_ms)
        self._state.leaseholder.record_grant(peer.id, packets.unpack_grant(plain))

        # The nodes that the peer has heard within its last three heartbeats, as a bit mask.
        health.recently_heard = recently_heard
        health.recently_heard_ms = now_ms

        # The nodes that it can reach form its row of the reachability matrix. A heartbeat keeps
        # node 1 in bit 0, but a row uses the node id as the bit number.
        known_row = health.row
        if known_row is None or known_row.seq != row_seq or known_row.boot != channel.boot:
            is_doubtful = bool(flags & packets.DOUBTFUL)
            reachable_by_id = reachable << 1
            row = Reachability(peer.id, channel.boot, row_seq, reachable_by_id, is_doubtful)
            detector.store_row(row, now_ms)

        if brain_age_ms > BRAIN_SLOW_MS or health.why is ReachReason.BRAIN:
            report(detector.record_brain_age(health, brain_age_ms, now_ms), out)

    def _on_death_notice(
        self, data: bytes, kind: int, session: int, now_ms: int, out: list[HeartEffect]
    ) -> None:
        """Handle a notice that the peer's daemon has crashed, or that its kernel has panicked."""
        channel = self._state.directory.get(session)
        if not isinstance(channel, SealedChannel):
            raise Dropped("session")

        key = channel.notice_key_in
        suite = channel.suite
        if kind == packets.DEATH_NOTICE:
            why = ReachReason.DIED
            boot, status = open_death_notice(data, key, suite)
            text = f"the daemon of node {channel.node} died with status {status}"
        else:
            why = ReachReason.PANIC
            boot = open_panic_notice(data, panic_key(key, suite), suite)
            text = f"the kernel of node {channel.node} panicked"

        peer = self._state.peers.get(channel.node)
        # A replayed notice about an earlier incarnation must not take down the current one.
        if peer is None or boot != channel.boot or boot != peer.association.newest_boot:
            raise Dropped("session")

        peer.association.ended = boot
        out.append(Note("heart", text))
        self._on_peer_exit(peer, why, now_ms, out)

    def _on_peer_exit(
        self, peer: Peer, why: ReachReason, now_ms: int, out: list[HeartEffect]
    ) -> None:
        peer.association.close()
        peer.assembly = Reassembly()
        report(self._state.detector.record_exit(peer.health, why, now_ms), out)
        self._state.notices_changed = True
