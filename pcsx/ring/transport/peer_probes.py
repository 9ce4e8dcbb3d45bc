"""Messages between the failure detectors of the nodes: gossip and indirect probes, as in SWIM.

Nodes gossip their *rows*, the sets of peers that each one hears. A node that stops hearing a peer
asks up to `HELPERS` other nodes to ping it, and each of them sends a `Vouch` if the peer answers.
"""

from typing import Final

from pcsx.ring.codec import Malformed
from pcsx.ring.transport import packets
from pcsx.ring.transport.frames import Reach
from pcsx.ring.transport.heart_port import HeartEffect
from pcsx.ring.transport.heart_state import HeartState, Peer

GOSSIP_ROWS: Final = 24
"""Number of rows in a packet."""
HELPERS: Final = 3


class PeerProbes:
    """The failure detector's messages to and from other nodes."""

    def __init__(self, state: HeartState) -> None:
        self._state = state

    def send_due(self, now_ms: int, out: list[HeartEffect]) -> None:
        """Send the failure detector's pending gossip and probe requests."""
        detector = self._state.detector
        if detector.gossip_beats:
            detector.gossip_beats -= 1
            self._gossip(now_ms, out)
        if detector.probe_targets:
            for target in detector.probe_targets:
                self._request_probes(target, now_ms, out)
            detector.probe_targets.clear()

    def _gossip(self, now_ms: int, out: list[HeartEffect]) -> None:
        state = self._state
        rows = state.detector.rows_to_gossip()
        for start in range(0, len(rows), GOSSIP_ROWS):
            plain = packets.WIRE.encode(packets.Gossip(rows[start : start + GOSSIP_ROWS]))
            for peer in state.peers.values():
                if peer.health.reach is Reach.UP:
                    state.send(peer, state.best_link(peer, now_ms), packets.CONTROL, plain, out)

    def _request_probes(self, target: int, now_ms: int, out: list[HeartEffect]) -> None:
        """Ask other peers to probe *target*, preferring those that have heard it recently."""
        bit = 1 << (target - 1)
        helpers = sorted(
            (peer for peer in self._state.peers.values() if peer.health.reach is Reach.UP),
            key=lambda peer: (not peer.health.recently_heard & bit, peer.id),
        )
        for helper in helpers[:HELPERS]:
            self._state.send_control(helper, packets.Ask(target), now_ms, out)

    def on_message(self, peer: Peer, message: object, now_ms: int, out: list[HeartEffect]) -> None:
        """Handle a message from the failure detector of *peer*."""
        state = self._state
        match message:
            case packets.Gossip(rows):
                for row in rows:
                    state.detector.store_row(row, now_ms)
            case packets.Ask(target):
                target_peer = state.peers.get(target)
                if target_peer is not None and target_peer is not peer:
                    state.send_control(target_peer, packets.Ping(peer.id), now_ms, out)
            case packets.Ping(asker):
                state.send_control(peer, packets.Pong(asker), now_ms, out)
            case packets.Pong(asker):
                requester = state.peers.get(asker)
                if requester is not None:
                    vouch = packets.Vouch(peer.id, peer.health.boot)
                    state.send_control(requester, vouch, now_ms, out)
            case packets.Vouch(target, boot):
                state.detector.record_indirect_ack(target, boot, now_ms)
            case _:
                raise Malformed("unexpected handshake message in a session")
