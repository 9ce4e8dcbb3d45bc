"""The peers and sessions that the heart's components share while the node is in a cluster.

`HeartState` also encrypts and sends packets to peers. Each component modifies only its own fields.
"""

from pcsx.ring.config import RingConfig, RingNode
from pcsx.ring.transport import packets
from pcsx.ring.transport.failure_detector import Detector, PeerHealth
from pcsx.ring.transport.fragments import Reassembly
from pcsx.ring.transport.frames import DirectSession, FeatureOffer, ToBrain
from pcsx.ring.transport.grants import Grants
from pcsx.ring.transport.heart_counters import HeartCounters
from pcsx.ring.transport.heart_port import HeartEffect, ReportToBrain
from pcsx.ring.transport.leaseholder import Leaseholder
from pcsx.ring.transport.links import Link, PeerLinks
from pcsx.ring.transport.packets import Refusal
from pcsx.ring.transport.session import Association, Directory, LocalIdentity
lazy from pcsx.replies import PeerStats


class Peer:
    """Another cluster node, with its sessions, links and health.

    *refusal* is what this node keeps sending the peer to refuse it. *refused* is the latest refusal
    received from the peer.
    """

    __slots__ = (
        "assembly",
        "association",
        "health",
        "id",
        "last_reported_offer",
        "links",
        "node",
        "paths",
        "refused",
        "refused_ms",
    )

    def __init__(
        self, node: RingNode, association: Association, paths: PeerLinks, health: PeerHealth
    ) -> None:
        self.id = node.id
        self.node = node
        self.association = association
        self.paths = paths
        self.links = paths.links
        self.health = health
        self.assembly = Reassembly()
        self.refused: Refusal | None = None
        self.refused_ms = 0
        self.last_reported_offer: tuple[int, FeatureOffer | None] = (0, None)
        """When the peer's feature levels were last reported to the brain, and what they were."""

    def stats(self, now_ms: int) -> PeerStats:
        """Return the state of the peer and of each link to it."""
        heard_ms = self.health.heard_ms
        channel = self.association.current
        return {
            "reach": self.health.reach.name,
            "why": self.health.why.name,
            "silent_ms": now_ms - heard_ms if heard_ms >= 0 else None,
            "brain_age_ms": self.health.brain_age_ms,
            "session": channel is not None,
            "cipher_suite": channel.suite if channel is not None else None,
            "lost_messages": self.assembly.lost,
            "links": [link.stats(now_ms) for link in self.links],
        }


class HeartState:
    """The peers of a node in the ring *config*, their sessions and the failure detector."""

    def __init__(
        self,
        config: RingConfig,
        local: LocalIdentity,
        detector: Detector,
        counters: HeartCounters,
        grants: Grants,
        leaseholder: Leaseholder,
        now_ms: int,
    ) -> None:
        self.config = config
        self.local = local
        self.detector = detector
        self.counters = counters
        self.grants = grants
        self.leaseholder = leaseholder
        self.peers: dict[int, Peer] = {}
        self.removed_peers: dict[int, Association] = {}
        """Nodes that were removed from the cluster, kept so that they can be told so."""
        self.directory: Directory = {}
        self.brain_heard_ms = now_ms
        """When the last frame from the brain arrived."""
        self.latest_ms = now_ms
        """The latest time seen. Quiet heartbeats are read late, stamped with their arrival time."""
        self.leave_notices_left: int | None = None
        """Number of leave notices still to be sent, or None if this node is not leaving."""
        self.notices_changed = False
        """Whether the supervisor's death notices (`death_notice.py`) need to be updated."""
        self.reads_direct = False
        """Whether the brain reads the direct path."""

    def direct_sessions(self, now_ms: int) -> tuple[DirectSession, ...]:
        """Return the current session and the best link of each peer, for the direct path."""
        sessions = []
        for peer in self.peers.values():
            channel = peer.association.current
            link = self.best_link(peer, now_ms)
            if channel is None or channel.direct_keys is None:
                continue

            # While a peer's address is changing, only the heart sends to both addresses.
            is_read = channel.reads_direct and link.alternate is None
            session = DirectSession(
                peer.id,
                channel.boot,
                channel.mine,
                channel.theirs,
                channel.direct_keys,
                is_read,
                link.index,
                link.address.host,
                link.address.port,
                link.size,
            )
            sessions.append(session)
        return tuple(sessions)

    def best_link(self, peer: Peer, now_ms: int) -> Link:
        """Return the best link for data."""
        return peer.paths.best(now_ms, self.detector.timers.suspect_ms)

    def send(
        self,
        peer: Peer,
        link: Link,
        kind: int,
        plain: bytes,
        out: list[HeartEffect],
        flags: int = 0,
    ) -> None:
        """Encrypt *plain* and send it on *link*. Every packet of a session passes through here."""
        channel = peer.association.current
        if channel is None:
            self.counters.drop("nosession")
            return
        self.counters.sent += 1
        link.send(channel.seal(kind, plain, flags), out)

    def send_control(
        self, peer: Peer, message: packets.Control, now_ms: int, out: list[HeartEffect]
    ) -> None:
        """Send *message* to the heart of *peer* if there is a session."""
        if peer.association.current is not None:
            plain = packets.WIRE.encode(message)
            self.send(peer, self.best_link(peer, now_ms), packets.CONTROL, plain, out)


def report(frames: list[ToBrain], out: list[HeartEffect]) -> None:
    """Send *frames* to the brain."""
    out += [ReportToBrain(frame) for frame in frames]
