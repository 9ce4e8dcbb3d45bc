"""The heart: the process that owns this node's sessions, links, failure detector and watchdog.

`Heart` maintains a session with each peer and sends heartbeats on every link. It reports only
changes to the brain (the daemon's main process), so an idle cluster causes no reports. It keeps
working while the brain is busy, and each heartbeat says how long the brain has been unresponsive.
While the node is in a cluster, most of the work is delegated to `RingHeart`.
"""

import json
from collections.abc import Callable
from itertools import count

from pcsx.ring.codec import Malformed
from pcsx.ring.config import MAX_NODES, WITNESS, RingConfig
from pcsx.ring.feature_levels import FEATURES, Range
from pcsx.ring.port import Note
from pcsx.ring.transport.failure_detector import Detector
from pcsx.ring.transport.frames import (
    AskDirect,
    AskGrantAges,
    AskStats,
    Boot,
    ConfigureHeart,
    DirectSession,
    DirectSessions,
    GrantAges,
    GrantLeases,
    Guard,
    HeartStats,
    LeaseCommand,
    RelayGrant,
    ToHeart,
    Transmit,
    Unconfigure,
)
from pcsx.ring.transport.grants import Grants
from pcsx.ring.transport.heart_counters import HeartCounters
from pcsx.ring.transport.heart_port import (
    Bind,
    Datagram,
    FromBrain,
    HeartEffect,
    HeartEvent,
    Pressure,
    ReportToBrain,
    StoreDeathNotices,
    WatchdogArmed,
    WatchdogPetted,
)
from pcsx.ring.transport.leaseholder import Leaseholder
from pcsx.ring.transport.packets import MAGIC, OVERHEAD, Dropped
from pcsx.ring.transport.ring_heart import RingHeart
from pcsx.ring.transport.seal import PACKET_CIPHERS, PacketCiphers
from pcsx.ring.transport.session import Gate, LocalIdentity
from pcsx.ring.transport.watchdog_feeder import WatchdogFeeder
from pcsx.values import Now, Tick, earlier
lazy from pcsx.replies import TransportStats


class Heart:
    """The state machine of the heart process, driven through `step` and `deadline_ms`.

    *entropy* returns random bytes. *suites* are the packet ciphers, in order of preference.
    *features* is the range of supported feature levels. *realtime* is true if the process has
    real-time priority.
    """

    def __init__(
        self,
        entropy: Callable[[int], bytes],
        *,
        suites: PacketCiphers = PACKET_CIPHERS,
        features: Range = FEATURES,
        realtime: bool = True,
    ) -> None:
        self.deadline_ms: int | None = None
        self.counters = HeartCounters()
        self.ring: RingHeart | None = None
        """None before the first `ConfigureHeart`, and after this node has left the ring."""
        self._entropy = entropy
        self._ciphers = suites
        self._features = features
        self._realtime = realtime
        self._gate = Gate(entropy)
        self._handshake_ids = count(1)
        """The brain's part of the heartbeats."""
        self._reported_sessions: tuple[DirectSession, ...] | None = None
        """The direct path sessions last reported to the brain, or None if it has not asked."""
        self._watchdog = WatchdogFeeder()
        self._leaseholder = Leaseholder()
        self._grants: Grants | None = None

    @property
    def is_leaving(self) -> bool:
        """Whether this node is still sending its leave notice."""
        return self.ring is not None and bool(self.ring.leave_notices_left)

    def step(self, event: HeartEvent, now: Now) -> list[HeartEffect]:
        """Handle *event*; return the effects."""
        out: list[HeartEffect] = []
        now_ms = now.ms
        ring = self.ring
        if ring is not None and now_ms > ring.latest_ms:
            ring.latest_ms = now_ms
        if event.__class__ is Datagram:
            assert isinstance(event, Datagram)
            self._on_datagram(event, now_ms, out)
        elif isinstance(event, FromBrain):
            if ring is not None:
                ring.brain_heard_ms = now_ms
            for frame in event.frames:
                self._on_frame(frame, now_ms, out)
            if self.ring is not None:
                self.ring.messages.flush(now_ms, out)
                self.ring.beats.send_early_if_near(now_ms)
        elif isinstance(event, Tick):
            self._tick(now_ms, out)
        elif isinstance(event, WatchdogPetted):
            out += self._watchdog.on_petted(event, now_ms)
        elif isinstance(event, WatchdogArmed):
            out += self._watchdog.on_armed(event, now_ms)
        elif isinstance(event, Pressure) and ring is not None:
            ring.detector.record_pressure(event.percent)

        ring = self.ring
        if self._reported_sessions is not None and (
            ring is None or ring.notices_changed or event.__class__ is Tick
        ):
            self._report_direct_sessions(now_ms, out)
        if ring is not None and ring.notices_changed:
            out.append(ring.death_notices())

        due_ms = earlier(self._watchdog.deadline_ms, self._leaseholder.deadline_ms)
        if ring is not None:
            ring_due_ms = ring.next_ms()
            if due_ms is None or ring_due_ms < due_ms:
                due_ms = ring_due_ms
        self.deadline_ms = due_ms
        return out

    def _report_direct_sessions(self, now_ms: int, out: list[HeartEffect]) -> None:
        """Report the direct path sessions to the brain if they or their links have changed."""
        sessions: tuple[DirectSession, ...] = ()
        if self.ring is not None:
            sessions = self.ring.direct_sessions(now_ms)
            self.ring.reads_direct = True
        if sessions != self._reported_sessions:
            self._reported_sessions = sessions
            out.append(ReportToBrain(DirectSessions(sessions)))

    def _on_datagram(self, event: Datagram, now_ms: int, out: list[HeartEffect]) -> None:
        """Handle a datagram, or count why it was dropped."""
        self.counters.received += 1
        try:
            if len(event.data) < OVERHEAD or event.data[0] != MAGIC:
                raise Dropped("malformed")
            if self.ring is None:
                # This node is waiting to join a cluster. The reason appears in JSON and metrics,
                # so it keeps its released name.
                raise Dropped("lobby")
            self.ring.incoming.take(event, now_ms, out)
        except Dropped as dropped:
            self.counters.drop(dropped.reason)
        except Malformed:
            self.counters.drop("malformed")

    @property
    def _brain_heard_ms(self) -> int | None:
        return self.ring.brain_heard_ms if self.ring is not None else None

    def _tick(self, now_ms: int, out: list[HeartEffect]) -> None:
        out += self._watchdog.tick(now_ms, self._brain_heard_ms)
        out += self._leaseholder.tick(now_ms)

        ring = self.ring
        if ring is None:
            return
        ring.tick(now_ms, out)
        if ring.is_unconfigure_pending and not ring.leave_notices_left:
            self._leave(out)

    # --- commands from the brain ------------------------------------------------------------------

    def _on_frame(self, frame: ToHeart, now_ms: int, out: list[HeartEffect]) -> None:
        ring = self.ring
        match frame:
            case Transmit():
                if ring is not None:
                    ring.messages.add(frame, now_ms)
                else:
                    for _ in frame.nodes:
                        self.counters.drop("nosession")
            case ConfigureHeart():
                self._configure(frame, now_ms, out)
            case Unconfigure():
                if ring is not None and ring.leave_notices_left:
                    ring.is_unconfigure_pending = True
                else:
                    self._leave(out)
            case AskDirect():
                self._report_direct_sessions(now_ms, out)
            case AskStats():
                out.append(ReportToBrain(HeartStats(self._stats(now_ms))))
            case Guard():
                out += self._watchdog.on_command(frame, now_ms, self._brain_heard_ms)
            case GrantLeases(nodes) if ring is not None:
                ring.grants.grantees = frozenset(nodes)
            case RelayGrant(stamp_ms):
                self._leaseholder.record_grant(WITNESS, stamp_ms)
            case AskGrantAges(nodes=nodes) if ring is not None:
                out.append(ReportToBrain(GrantAges(frame, ring.grants.measure_ages(nodes, now_ms))))
            case _ if ring is not None and isinstance(frame, LeaseCommand):
                out += self._leaseholder.on_command(frame, ring.detector.timers, now_ms)
            case _ if ring is not None:
                ring.on_frame(frame, now_ms, out)

    def _configure(self, frame: ConfigureHeart, now_ms: int, out: list[HeartEffect]) -> None:
        """Apply the configuration in *frame*. Unchanged peers and links keep their sessions."""
        config = RingConfig.from_bytes(frame.config)
        own_node = next((node for node in config.nodes if node.id == frame.me), None)
        assert own_node is not None, "this node is not in its own ring"
        assert all(0 < node.id <= MAX_NODES for node in config.nodes), "ids are 1 to 64"
        local = LocalIdentity.of(frame, config, self._entropy, self._ciphers, self._features)
        ring = self.ring
        if (
            ring is None
            or _boot_identity(ring.local) != _boot_identity(local)
            or ring.leave_notices_left is not None
        ):
            ring = self.ring = self._new_ring(config, local, now_ms)
            out.append(Note("heart", f"node {local.me} of {config.name}, {config.profile}"))
            out.append(Bind(own_node.addresses))
        elif ring.config.node(local.me).addresses != own_node.addresses:
            out.append(Bind(own_node.addresses))
        ring.changes.apply(config, local, now_ms, out, behind=frame.behind)

    def _new_ring(self, config: RingConfig, local: LocalIdentity, now_ms: int) -> RingHeart:
        previous = self.ring
        last_row_seq = 0
        if previous is not None and previous.detector.boot == local.boot:
            # Continue the row numbers. After force-new the boot is the same, and peers would ignore
            # lower ones.
            last_row_seq = previous.detector.row.seq

        self._grants = self._grants or Grants(now_ms)
        return RingHeart(
            config,
            local,
            Detector(
                local.me, local.boot, config.timers, realtime=self._realtime, reports=last_row_seq
            ),
            self.counters,
            now_ms,
            grants=self._grants,
            leaseholder=self._leaseholder,
            gate=self._gate,
            handshake_ids=self._handshake_ids,
            realtime=self._realtime,
        )

    def _leave(self, out: list[HeartEffect]) -> None:
        """Forget all peers and close all sockets."""
        if self._grants is not None:
            self._grants.grantees = frozenset()
        self.ring = None
        self.deadline_ms = None
        out += (Bind(()), StoreDeathNotices(Boot(0, 0), ()))

    def _stats(self, now_ms: int) -> bytes:
        """Return the counters and the state of each link as JSON."""
        stats: TransportStats = {"rt": self._realtime, **self.counters.stats()}
        if self.ring is not None:
            stats["doubt"] = self.ring.detector.score
            stats["peers"] = {
                str(node): peer.stats(now_ms) for node, peer in self.ring.peers.items()
            }
        return json.dumps(stats, separators=(",", ":")).encode()


def _boot_identity(local: LocalIdentity) -> tuple[int, Boot, bytes, int]:
    """Return the values that identify this incarnation of the daemon and its cluster."""
    return (local.me, local.boot, local.cluster, local.lineage)
