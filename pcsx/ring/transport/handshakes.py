"""Drives the handshakes with all peers, and reports their outcome to the brain.

The protocol itself is in `session.py`. This module sends its packets, passes incoming ones to the
peer's `Association`, and starts using each new session. A *call* is a handshake initiation.
"""

from typing import Final

from pcsx.ring.codec import Malformed
from pcsx.ring.transport import packets
from pcsx.ring.transport.fragments import Reassembly
from pcsx.ring.transport.frames import Reach, RefusedByPeer, UnknownCaller
from pcsx.ring.transport.heart_port import Datagram, HeartEffect, SendDatagram
from pcsx.ring.transport.heart_state import HeartState, Peer, report
from pcsx.ring.transport.heartbeats import Heartbeats
from pcsx.ring.transport.packets import Dropped, Header, Refusal
from pcsx.ring.transport.seal import SealedChannel
from pcsx.ring.transport.session import Association, Attempt, Gate, has_key, parties_of

UNKNOWN_REPORT_INTERVAL_MS: Final = 500
"""Minimum interval between two reports of handshakes from unknown nodes."""
REFUSAL_REPORT_GAP_MS: Final = 3000
"""An unchanged refusal is reported again if the peer has not repeated it for this long."""
OFFER_REPORT_INTERVAL_MS: Final = 60_000
"""A peer's feature levels are reported again after this long, in case the brain missed them."""


class Handshakes:
    """Establishes the sessions with all peers. *gate* rate-limits incoming handshakes."""

    def __init__(self, state: HeartState, beats: Heartbeats, gate: Gate) -> None:
        self._state = state
        self._beats = beats
        self._gate = gate
        self._next_unknown_report_ms = 0
        """The earliest time at which another handshake from an unknown node is reported."""

    # --- outgoing handshakes ----------------------------------------------------------------------

    def call(self, association: Association, now_ms: int, out: list[HeartEffect]) -> None:
        """Start a handshake with the peer on all links at once."""
        state = self._state
        state.counters.handshakes += 1
        link_count = len(state.config.node(state.local.me).addresses)
        peer = state.peers.get(association.peer.id)
        for packet in association.start_attempt(now_ms):
            for index, address in enumerate(association.peer.addresses[:link_count]):
                out.append(SendDatagram(index, address, packet))
            if peer is None:
                continue

            for link in peer.links:
                if (alternate := link.next_alternate()) is not None:
                    out.append(SendDatagram(link.index, alternate, packet))

    def on_response(
        self, attempt: object, kind: int, event: Datagram, now_ms: int, out: list[HeartEffect]
    ) -> None:
        """Handle a peer's response or cookie for the handshake *attempt*."""
        if not isinstance(attempt, Attempt):
            raise Dropped("session")
        association = attempt.association
        if kind == packets.COOKIE:
            association.take_cookie(event.data, now_ms)
            return

        self._update_rivals(association, now_ms)
        outcome = association.finish(attempt, event.data, now_ms)
        node = association.peer.id
        self._report_offer(self._state.peers.get(node), now_ms, out)

        if outcome.peer_refusal is not None:
            self.on_refusal(node, outcome.peer_refusal, now_ms, out)
        elif outcome.refuse is not None and outcome.channel is not None:
            plain = packets.WIRE.encode(outcome.refuse)
            address = association.peer.addresses[
                min(event.link, len(association.peer.addresses) - 1)
            ]
            packet = outcome.channel.seal(packets.REFUSED, plain)
            out.append(SendDatagram(event.link, address, packet))
        elif outcome.channel is not None:
            self.on_session_established(self._state.peers[node], outcome.channel, now_ms, out)

    # --- incoming handshakes ----------------------------------------------------------------------

    def on_initiation(
        self, header: Header, event: Datagram, now_ms: int, out: list[HeartEffect]
    ) -> None:
        """Respond to a peer's handshake, or start one if the peer is requesting it."""
        state = self._state
        caller, callee = parties_of(event.data)
        peer = state.peers.get(caller)
        association = peer.association if peer is not None else state.removed_peers.get(caller)
        if association is None and callee == state.local.me:
            self._report_unknown_caller(caller, event, now_ms, out)
        if association is None or callee != state.local.me:
            raise Dropped("stranger")

        if header.type == packets.CALL:
            silent = peer is None or peer.health.reach is not Reach.UP
            should_call = association.on_request(event.data, now_ms, silent=silent)
            _record_source(peer, event)
            if should_call:
                self.call(association, now_ms, out)
            return

        association.psk_of(event.data)  # raises `Dropped` unless the sender has the cluster key
        addresses = association.peer.addresses
        if event.link >= len(addresses):
            raise Dropped("link")
        address = addresses[event.link]
        if not self._gate.admits(event.data, event.source, now_ms):
            cookie = self._gate.cookie_for(event.data, header, event.source, association)
            out.append(SendDatagram(event.link, address, cookie))
            raise Dropped("busy")

        self._update_rivals(association, now_ms)
        reply = association.answer(event.data, header, now_ms)
        self._report_offer(peer, now_ms, out)
        _record_source(peer, event)

        out.append(SendDatagram(event.link, address, reply.packet))
        if event.source != address:
            out.append(SendDatagram(event.link, event.source, reply.packet))

        state.notices_changed = state.notices_changed or association.current is None
        if reply.peer_refusal is not None:
            self.on_refusal(caller, reply.peer_refusal, now_ms, out)

    def _report_unknown_caller(
        self, caller: int, event: Datagram, now_ms: int, out: list[HeartEffect]
    ) -> None:
        """Report an unknown node that has the cluster key, as our configuration may be stale."""
        if now_ms >= self._next_unknown_report_ms and has_key(self._state.local, event.data):
            self._next_unknown_report_ms = now_ms + UNKNOWN_REPORT_INTERVAL_MS
            report([UnknownCaller(caller, event.source.host, event.source.port)], out)

    def _update_rivals(self, association: Association, now_ms: int) -> None:
        """Tell *association* whether the peer's current incarnation is still sending packets."""
        peer = self._state.peers.get(association.peer.id)
        if peer is not None:
            heard_ms = peer.health.heard_ms
            suspect_ms = self._state.detector.timers.suspect_ms
            association.rivals.update(heard_ms, is_silent=now_ms - heard_ms >= suspect_ms)

    # --- outcomes ---------------------------------------------------------------------------------

    def on_session_established(
        self, peer: Peer, channel: SealedChannel, now_ms: int, out: list[HeartEffect]
    ) -> None:
        """Start using a new session, with the same or a new incarnation of the peer."""
        state = self._state
        if peer.health.boot != channel.boot:
            peer.paths.forget()
            peer.assembly = Reassembly()
            peer.refused = None
        report(state.detector.record_session(peer.health, channel.boot, now_ms), out)
        state.notices_changed = True
        # *now_ms* may be the arrival time of a heartbeat that was read late.
        latest_ms = state.latest_ms
        self._beats.send(peer, self._beats.tail(latest_ms - state.brain_heard_ms), latest_ms, out)

    def on_refusal(self, node: int, refusal: object, now_ms: int, out: list[HeartEffect]) -> None:
        """Report a peer's refusal to the brain if it is new."""
        if not isinstance(refusal, Refusal):
            raise Malformed("no refusal")
        peer = self._state.peers.get(node)
        if peer is None:
            return
        if peer.refused != refusal or now_ms - peer.refused_ms > REFUSAL_REPORT_GAP_MS:
            report([RefusedByPeer(node, refusal.verdict, refusal.reason)], out)
        peer.refused = refusal
        peer.refused_ms = now_ms

    def _report_offer(self, peer: Peer | None, now_ms: int, out: list[HeartEffect]) -> None:
        """Report a peer's feature levels to the brain when they change, and periodically."""
        offer = peer.association.offer if peer is not None else None
        if peer is None or offer is None:
            return
        reported_ms, reported_offer = peer.last_reported_offer
        if offer != reported_offer or now_ms - reported_ms > OFFER_REPORT_INTERVAL_MS:
            peer.last_reported_offer = (now_ms, offer)
            report([offer], out)


def _record_source(peer: Peer | None, event: Datagram) -> None:
    """Also send packets to the source address of an authenticated handshake from *peer*."""
    if peer is not None and event.link < len(peer.links):
        peer.links[event.link].record_source(event.source)
