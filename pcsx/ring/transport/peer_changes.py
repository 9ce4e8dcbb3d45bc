"""Applies a cluster configuration to the heart's peers: adds, updates, removes or rejects them.

Peers and links that have not changed keep their sessions. A *boot* is one incarnation of a peer's
daemon.
"""

from collections.abc import Iterator
from typing import Final

from pcsx.ring.config import RingConfig, RingNode
from pcsx.ring.feature_levels import level_mismatch, speaks
from pcsx.ring.transport.frames import Reach, ReachReason
from pcsx.ring.transport.heart_port import HeartEffect
from pcsx.ring.transport.heart_state import HeartState, Peer, report
from pcsx.ring.transport.links import PeerLinks
from pcsx.ring.transport.packets import Refusal
from pcsx.ring.transport.session import Association, LocalIdentity
from pcsx.values import count_of

MAX_REMOVED_PEERS: Final = 64


class PeerChanges:
    """Applies configurations. *handshake_ids* yields an id for each outgoing handshake."""

    def __init__(self, state: HeartState, handshake_ids: Iterator[int]) -> None:
        self._state = state
        self._handshake_ids = handshake_ids

    def apply(
        self,
        config: RingConfig,
        local: LocalIdentity,
        now_ms: int,
        out: list[HeartEffect],
        *,
        behind: bool,
    ) -> None:
        """Apply *config* and the node identity *local*.

        If *config* is stale (*behind*), do not notify the nodes that it lacks: they may have
        rejoined.
        """
        state = self._state
        state.detector.set_timers(config.timers)
        rekey = state.local.psks[0] != local.psks[0]
        state.config = config
        state.local = local

        own_node = config.node(local.me)
        for node in config.nodes:
            if node.id != local.me:
                peer = self._update(node, own_node)
                self._reject_fenced_boot(peer, now_ms, out)
                self._reject_incompatible_version(peer, now_ms, out)
                # End the sessions in a retired cipher suite, or a peer could stay in it after the
                # change is complete.
                if peer.association.drop_retired_suite():
                    state.notices_changed = True
                if rekey or peer.association.uses_stale_key:
                    peer.association.renew()

        # A removed peer has only its old keys. Drop it once their cipher suite is retired.
        for id, association in list(state.removed_peers.items()):
            if not set(association.local.suites).issubset(local.suites):
                del state.removed_peers[id]
        for removed_id in sorted(set(state.peers) - {node.id for node in config.nodes}):
            self._remove(state.peers.pop(removed_id), now_ms, out, notify=not behind)

    def _update(self, node: RingNode, own_node: RingNode) -> Peer:
        """Add or update *node*. Its sessions are closed only if its key or ours has changed."""
        state = self._state
        state.removed_peers.pop(node.id, None)

        link_count = min(len(own_node.addresses), len(node.addresses))
        options = dict(state.config.options)
        priorities = tuple(
            _parse_priority(options.get(f"link{i}_priority")) for i in range(link_count)
        )
        paths = PeerLinks(node.addresses[:link_count], priorities)

        peer = state.peers.get(node.id)

        # Start a new association if this node's secret has changed, or the peer has none of its
        # former keys. The secret is compared because the configuration may not have its latest key
        # yet. During a change of the cipher suite a node keeps one of its keys, and so its session.
        identity = state.local.identity
        if (
            peer is None
            or not any(map(node.has_key, peer.node.keys))
            or peer.association.local.identity != identity
        ):
            association = Association(state.local, node, state.directory, self._handshake_ids)
            if peer is not None:
                association.inherit_from(peer.association)
                peer.association = association

        if peer is None:
            peer = Peer(node, association, paths, state.detector.add(node.id))
            state.peers[node.id] = peer
            return peer

        old_links = [(link.address, link.priority) for link in peer.links]
        if old_links != [(link.address, link.priority) for link in paths.links]:
            for link, previous in zip(paths.links, peer.links, strict=False):
                link.inherit_from(previous)
            peer.paths = paths
            peer.links = paths.links

        peer.node = peer.association.peer = node
        peer.association.local = state.local
        return peer

    def _reject_fenced_boot(self, peer: Peer, now_ms: int, out: list[HeartEffect]) -> None:
        """Close the sessions of a fenced boot, and reject it if it is still sending heartbeats."""
        boot = peer.health.boot.counter
        # `over` is the counter of the peer's last boot that the log records as having ended.
        if not 0 < boot <= peer.node.over:
            return
        if peer.health.reach not in (Reach.UP, Reach.SUSPECT):
            association = peer.association
            if association.current is not None and association.newest_boot == peer.health.boot:
                association.close()  # Otherwise the fenced boot could return without a handshake.
            return
        reason = (
            f"node {peer.id} (daemon run ID {boot}) was declared down and must restart to rejoin"
        )
        self._state.send_control(peer, Refusal("FENCED", reason), now_ms, out)
        peer.association.close()
        report(self._state.detector.record_exit(peer.health, ReachReason.SILENCE, now_ms), out)

    def _reject_incompatible_version(self, peer: Peer, now_ms: int, out: list[HeartEffect]) -> None:
        """Reject a peer that does not support the cluster's new feature level."""
        local = self._state.local
        offer = peer.association.offer
        if offer is None or peer.association.current is None or offer.boot != peer.health.boot:
            return

        # Only a node that supports the level itself may refuse others for it.
        if not speaks(local.features, local.level):
            return
        if reason := level_mismatch(offer.features, local.level):
            self._state.send_control(peer, Refusal("VERSION", reason), now_ms, out)
            peer.association.close()

    def _remove(self, peer: Peer, now_ms: int, out: list[HeartEffect], *, notify: bool) -> None:
        """Close the sessions of a node that is no longer configured. If *notify*, tell it why."""
        state = self._state
        if notify:
            reason = f"node {peer.id} was removed from the cluster"
            state.send_control(peer, Refusal("REMOVED", reason), now_ms, out)
            peer.association.removed = True
            if len(state.removed_peers) >= MAX_REMOVED_PEERS:
                state.removed_peers.pop(next(iter(state.removed_peers)))
            state.removed_peers[peer.id] = peer.association
        peer.association.close()
        report(state.detector.record_exit(peer.health, ReachReason.REMOVED, now_ms), out)
        state.detector.remove(peer.id)
        state.notices_changed = True


def _parse_priority(text: str | None) -> int:
    """Return the integer value of an option, or 0."""
    return count_of(text or "")
