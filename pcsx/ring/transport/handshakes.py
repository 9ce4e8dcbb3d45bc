"""Calls to peers and from peers, until both nodes have a session or know why there is none."""

from __future__ import annotations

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

UNKNOWN_MS: Final = 500
"""Shortest time in ms between two reports of calls by unknown nodes."""
REFUSED_MS: Final = 3000
"""A refusal that was not repeated for this long is reported again."""
OFFER_MS: Final = 60_000
"""Time after which a peer's feature levels are reported again: the brain may have missed them."""


class Handshakes:
    """Opens the sessions with all peers. *gate* limits the calls that are answered."""

    def __init__(self, state: HeartState, beats: Heartbeats, gate: Gate) -> None:
        self._state = state
        self._beats = beats
        self._gate = gate
        self._unknown_ms = 0
        """When to report the next call of an unknown node."""

    # --- calls of this node -----------------------------------------------------------------------

    def call(self, association: Association, now_ms: int, out: list[HeartEffect]) -> None:
        """Call the peer on all links at once."""
        state = self._state
        state.counters.handshakes += 1
        links = len(state.config.node(state.local.me).addresses)
        peer = state.peers.get(association.peer.id)
        for packet in association.attempt(now_ms):
            for index, address in enumerate(association.peer.addresses[:links]):
                out.append(SendDatagram(index, address, packet))
            for link in peer.links if peer is not None else ():
                if (second := link.second_target()) is not None:
                    out.append(SendDatagram(link.index, second, packet))

    def answered(
        self, attempt: object, kind: int, event: Datagram, now_ms: int, out: list[HeartEffect]
    ) -> None:
        """Handle a peer's answer to the call *attempt*."""
        if not isinstance(attempt, Attempt):
            raise Dropped("session")
        association = attempt.association
        if kind == packets.COOKIE:
            association.take_cookie(event.data, now_ms)
            return
        self._note_heard(association, now_ms)
        outcome = association.finish(attempt, event.data, now_ms)
        node = association.peer.id
        self._report_offer(self._state.peers.get(node), now_ms, out)
        if outcome.peer_refusal is not None:
            self.refused(node, outcome.peer_refusal, now_ms, out)
        elif outcome.refuse is not None and outcome.channel is not None:
            plain = packets.WIRE.encode(outcome.refuse)
            address = association.peer.addresses[
                min(event.link, len(association.peer.addresses) - 1)
            ]
            packet = outcome.channel.seal(packets.REFUSED, plain)
            out.append(SendDatagram(event.link, address, packet))
        elif outcome.channel is not None:
            self.began(self._state.peers[node], outcome.channel, now_ms, out)

    # --- calls of peers ---------------------------------------------------------------------------

    def called(self, header: Header, event: Datagram, now_ms: int, out: list[HeartEffect]) -> None:
        """Answer a peer's call, or call a peer that requests it."""
        state = self._state
        caller, called = parties_of(event.data)
        peer = state.peers.get(caller)
        association = peer.association if peer is not None else state.former.get(caller)
        if association is None and called == state.local.me:
            self._called_by_unknown(caller, event, now_ms, out)
        if association is None or called != state.local.me:
            raise Dropped("stranger")
        if header.type == packets.CALL:
            silent = peer is None or peer.health.reach is not Reach.UP
            follows = association.asked(event.data, now_ms, silent=silent)
            _note_source(peer, event)
            if follows:
                self.call(association, now_ms, out)
            return
        association.psk_of(event.data)
        if header.flags & packets.TWIN_FLAG and state.local.noise_flag:
            return
        addresses = association.peer.addresses
        if event.link >= len(addresses):
            raise Dropped("link")
        address = addresses[event.link]
        if not self._gate.admits(event.data, event.source, now_ms):
            cookie = self._gate.cookie_for(event.data, header, event.source, association)
            out.append(SendDatagram(event.link, address, cookie))
            raise Dropped("busy")
        self._note_heard(association, now_ms)
        answer = association.answer(event.data, header, now_ms)
        self._report_offer(peer, now_ms, out)
        _note_source(peer, event)
        out.append(SendDatagram(event.link, address, answer.packet))
        if event.source != address:
            out.append(SendDatagram(event.link, event.source, answer.packet))
        state.notices_changed = state.notices_changed or association.current is None
        if answer.peer_refusal is not None:
            self.refused(caller, answer.peer_refusal, now_ms, out)

    def _called_by_unknown(
        self, caller: int, event: Datagram, now_ms: int, out: list[HeartEffect]
    ) -> None:
        """Report a caller that has the cluster's key: this node's configuration may be old."""
        if now_ms >= self._unknown_ms and has_key(self._state.local, event.data):
            self._unknown_ms = now_ms + UNKNOWN_MS
            report([UnknownCaller(caller, event.source.host, event.source.port)], out)

    def _note_heard(self, association: Association, now_ms: int) -> None:
        """Let *association* know whether the peer's present boot is still heard."""
        peer = self._state.peers.get(association.peer.id)
        if peer is not None:
            heard_ms, suspect_ms = peer.health.heard_ms, self._state.detector.timers.suspect_ms
            association.rivals.update(heard_ms, is_silent=now_ms - heard_ms >= suspect_ms)

    # --- the outcome ------------------------------------------------------------------------------

    def began(
        self, peer: Peer, channel: SealedChannel, now_ms: int, out: list[HeartEffect]
    ) -> None:
        """Use a new session with the same or another boot of the peer."""
        state = self._state
        if peer.health.boot != channel.boot:
            peer.paths.forget()
            peer.assembly = Reassembly()
            peer.refused = None
        report(state.detector.born(peer.health, channel.boot, now_ms), out)
        state.notices_changed = True
        # A heartbeat may have been read late; the answer is sent now.
        latest_ms = state.latest_ms
        self._beats.send(peer, self._beats.tail(latest_ms - state.brain_ms), latest_ms, out)
        if peer.refusal is not None:
            state.control(peer, peer.refusal, now_ms, out)

    def refused(self, node: int, refusal: object, now_ms: int, out: list[HeartEffect]) -> None:
        """Report a peer's refusal to the brain if it is new."""
        if not isinstance(refusal, Refusal):
            raise Malformed("no refusal")
        peer = self._state.peers.get(node)
        if peer is None:
            return
        if peer.refused != refusal or now_ms - peer.refused_ms > REFUSED_MS:
            report([RefusedByPeer(node, refusal.verdict, refusal.reason)], out)
        peer.refused, peer.refused_ms = refusal, now_ms

    def _report_offer(self, peer: Peer | None, now_ms: int, out: list[HeartEffect]) -> None:
        """Report a peer's feature levels to the brain if they are new, and once in a while."""
        offer = peer.association.offer if peer is not None else None
        if peer is None or offer is None:
            return
        reported_ms, reports = peer.offered_ms
        if offer != reports or now_ms - reported_ms > OFFER_MS:
            peer.offered_ms = (now_ms, offer)
            report([offer], out)


def _note_source(peer: Peer | None, event: Datagram) -> None:
    """Send packets also to the address that an authentic handshake of *peer* came from."""
    if peer is not None and event.link < len(peer.links):
        peer.links[event.link].came_from(event.source)
