"""The failure detector: decides which peers are up, suspect or down.

*suspect* and *down* are timeouts from the cluster's timing profile. A peer is down once it has been
silent for *down* and no reachable node still hears it. A node whose own heartbeats are late raises
its *self-doubt* score, which lengthens both timeouts (Lifeguard's local health awareness).

Each node reports the set of peers that it hears, called its *row* of the reachability matrix. The
detector collects the rows of all nodes and passes them to the brain, which uses them to find
one-way links. A *boot* is one incarnation of a node's daemon.
"""

from dataclasses import replace
from typing import Final

from pcsx.ring.config import PROFILES, Profile
from pcsx.ring.transport.frames import (
    Boot,
    Doubt,
    PeerState,
    Reach,
    Reachability,
    ReachReason,
    Rows,
    ToBrain,
)

DOUBT_MAX: Final = 7
CALM_MS: Final = 1000
"""Time without delays or load after which the self-doubt score drops by one."""
DOUBT_STEP_MAX_MS: Final = 10_000
"""The most that one point of self-doubt adds to *down*."""
STALL_MAX_MS: Final = 5_000
"""A longer delay is always a stall, because the margin of a fence race could not absorb it."""
BRAIN_SLOW_MS: Final = 5_000
BRAIN_FAILED_MS: Final = 30_000
PRESSURE_PERCENT: Final = 60
ROWS_BATCH_MS: Final = 10
"""How long changed rows are batched before they are sent to the brain."""
NO_BOOT: Final = Boot(0, 0)


class PeerHealth:
    """What this node knows about the health of one peer."""

    __slots__ = (
        "asked_ms",
        "boot",
        "brain_age_ms",
        "expired_at_ms",
        "heard_ms",
        "no_power_ms",
        "node",
        "number",
        "reach",
        "recently_heard",
        "recently_heard_ms",
        "row",
        "since_ms",
        "vouched_ms",
        "why",
    )

    def __init__(self, node: int) -> None:
        self.node = node
        self.boot = NO_BOOT
        self.heard_ms = -1
        self.reach = Reach.UNKNOWN
        self.why = ReachReason.HEARD
        self.since_ms = 0

        self.recently_heard = 0
        """Bit mask (bit id - 1) of the nodes that the peer has recently heard."""
        self.recently_heard_ms = -1
        """When that mask arrived."""
        self.brain_age_ms = 0

        self.vouched_ms: int | None = None
        """When another node last probed the peer successfully on behalf of this node."""
        self.expired_at_ms: int | None = None
        """Since when the peer has met the conditions to be declared down."""
        self.no_power_ms: int | None = None
        """When the fence device reported that the silent peer is powered off."""
        self.asked_ms = 0
        """When other nodes were last asked to probe the peer."""

        self.row: Reachability | None = None
        self.number = 0
        """Sequence number of the newest heartbeat from this boot, on any link."""

    def state(self) -> PeerState:
        """Return the peer's state as it is reported to the brain."""
        return PeerState(self.node, self.reach, self.why, self.boot, self.since_ms)


class Detector:
    """Decides which silent peers are suspect or down.

    `tick` runs before each heartbeat, which carries the result.
    """

    def __init__(
        self, me: int, boot: Boot, timers: Profile, *, realtime: bool, reports: int = 0
    ) -> None:
        """Start with no peers. This boot has already sent rows up to sequence number *reports*."""
        self.me = me
        self.boot = boot
        self.realtime = realtime
        self.health_of: dict[int, PeerHealth] = {}
        self.set_timers(timers)
        self.score = 0
        self.silent_until_ms = 0
        self.recently_heard = 0
        self.stall_ms = 0
        """How late the latest heartbeat was."""
        self.row = Reachability(me, boot, reports + 1, 0, False)
        self.gossip_beats = 0
        """Number of further heartbeats with which the rows are gossiped."""
        self.probe_targets: list[int] = []
        """Newly suspected peers, which other nodes should be asked to probe."""
        self._is_under_pressure = False
        self._calm_since_ms = 0
        self.rows_due_ms: int | None = None
        self._reported_doubt = Doubt(0, 0)

    def set_timers(self, timers: Profile) -> None:
        """Apply *timers*. Without real-time priority, use at least the *standard* timeouts."""
        standard = PROFILES["standard"]
        self.calm_ms = timers.calm_ms
        self.recent_within_ms = 3 * self.calm_ms
        if not self.realtime:
            timers = replace(
                timers,
                suspect_ms=max(timers.suspect_ms, standard.suspect_ms),
                down_ms=max(timers.down_ms, standard.down_ms),
            )
        self.timers = timers

    @property
    def _doubted_down_ms(self) -> int:
        return self.timers.down_ms + self.score * min(self.timers.down_ms, DOUBT_STEP_MAX_MS)

    def add(self, node: int) -> PeerHealth:
        """Start tracking *node*, and return its health record."""
        self.health_of[node] = health = PeerHealth(node)
        return health

    def remove(self, node: int) -> None:
        """Forget *node*."""
        del self.health_of[node]
        self._mark_rows_changed(0)

    # --- signs of life ------------------------------------------------------------------------

    def record_packet(self, health: PeerHealth, now_ms: int) -> list[ToBrain]:
        """Record a packet from a peer that was silent, and return the state changes."""
        health.heard_ms = now_ms
        health.expired_at_ms = health.vouched_ms = health.no_power_ms = None
        if health.reach is Reach.UP or health.why is ReachReason.BRAIN:
            return []
        return [self._set_state(health, Reach.UP, ReachReason.HEARD, now_ms)]

    def record_session(self, health: PeerHealth, boot: Boot, now_ms: int) -> list[ToBrain]:
        """Record a new session with the peer's incarnation *boot*, and return the state changes."""
        reports: list[ToBrain] = []
        if health.boot != boot:
            if health.reach in (Reach.UP, Reach.SUSPECT) and health.boot != NO_BOOT:
                reports.append(self._set_state(health, Reach.DOWN, ReachReason.REBOOTED, now_ms))
            health.boot = boot
            health.number = 0
            health.recently_heard = 0
            health.recently_heard_ms = -1
            health.brain_age_ms = 0
        health.heard_ms = now_ms
        health.expired_at_ms = health.vouched_ms = health.no_power_ms = None
        self.recently_heard |= 1 << (health.node - 1)
        if health.reach is not Reach.UP:
            reports.append(self._set_state(health, Reach.UP, ReachReason.HEARD, now_ms))
        return reports

    def record_exit(self, health: PeerHealth, why: ReachReason, now_ms: int) -> list[ToBrain]:
        """Record that the peer's daemon has exited, or that the peer has left the cluster."""
        health.heard_ms = -1
        health.recently_heard = 0
        if health.reach is Reach.DOWN and health.why is why:
            return []
        return [*self._update_own_row(now_ms), self._set_state(health, Reach.DOWN, why, now_ms)]

    def store_row(self, row: Reachability, now_ms: int) -> None:
        """Store *row* if it is newer than the known row of its node."""
        health = self.health_of.get(row.node)
        if health is None:
            return
        old = health.row
        if old is not None and (row.boot, row.seq) <= (old.boot, old.seq):
            return
        health.row = row
        if old is None or (old.boot, old.hears, old.doubtful) != (
            row.boot,
            row.hears,
            row.doubtful,
        ):
            self._mark_rows_changed(now_ms)

    def record_brain_age(self, health: PeerHealth, age_ms: int, now_ms: int) -> list[ToBrain]:
        """Update the peer's state from how long its brain has been unresponsive."""
        health.brain_age_ms = age_ms

        # The brain counts as failed only after more than *down*, because after a pause of the whole
        # machine, the first heartbeat reports a brain as old as the pause.
        if age_ms > max(BRAIN_FAILED_MS, self.timers.down_ms + BRAIN_SLOW_MS):
            reach = Reach.DOWN
            why = ReachReason.BRAIN
        elif age_ms > BRAIN_SLOW_MS:
            reach = Reach.SUSPECT
            why = ReachReason.BRAIN
        else:
            reach = Reach.UP
            why = ReachReason.HEARD
        if reach is health.reach:
            return []
        return [self._set_state(health, reach, why, now_ms)]

    def record_indirect_ack(self, target: int, boot: Boot, now_ms: int) -> None:
        """Record that the incarnation *boot* of *target* has answered another node's probe."""
        health = self.health_of.get(target)
        if health is not None and health.boot == boot:
            health.vouched_ms = now_ms

    def record_power_off(self, node: int, boot: Boot, now_ms: int) -> None:
        """Record that the suspect *node* is powered off, unless it has restarted since *boot*."""
        health = self.health_of.get(node)
        if health is not None and health.boot == boot and health.reach is Reach.SUSPECT:
            health.no_power_ms = now_ms

    def record_pressure(self, percent: int) -> None:
        """Record the local CPU or memory pressure (PSI), as a percentage."""
        if percent >= PRESSURE_PERCENT:
            self._is_under_pressure = True

    # --- silence ------------------------------------------------------------------------------

    def tick(self, now_ms: int, late_ms: int) -> list[ToBrain]:
        """Check all peers. *late_ms* is how far behind schedule this call is."""
        self.stall_ms = late_ms
        if self._is_steady(now_ms, late_ms):
            return self.rows_due(now_ms) if self.rows_due_ms is not None else []
        self._update_self_doubt(now_ms, late_ms)
        self._find_suspects(now_ms)
        downs = self._find_down(now_ms)
        reports = self._update_own_row(now_ms)
        reports += self._report_doubt_change()
        reports += downs
        return reports

    def verdict_due_ms(self, now_ms: int) -> int | None:
        """Return when the next silent peer becomes suspect or can be declared down, or None."""
        due = None
        for health in self.health_of.values():
            if health.reach is Reach.SUSPECT and health.why is ReachReason.SILENCE:
                at_ms = self._down_at_ms(health) + 1
            elif health.reach is Reach.UP and not self.recently_heard >> (health.node - 1) & 1:
                at_ms = health.heard_ms + self.timers.suspect_ms * (1 + self.score) + 1
            else:
                continue
            if at_ms > now_ms and (due is None or at_ms < due):
                due = at_ms
        return due

    @property
    def has_news(self) -> bool:
        """Whether this node has just stalled, or has rows to gossip or probes to request."""
        return bool(self.silent_until_ms or self.gossip_beats or self.probe_targets)

    def rows_due(self, now_ms: int) -> list[ToBrain]:
        """Return the rows if they have changed and the batching delay has elapsed."""
        if self.rows_due_ms is None or now_ms < self.rows_due_ms:
            return []
        self.rows_due_ms = None
        rows = [h.row for h in self.health_of.values() if h.row is not None]
        return [Rows(tuple(sorted((self.row, *rows), key=lambda row: row.node)))]

    def rows_to_gossip(self) -> tuple[Reachability, ...]:
        """Return the rows of other nodes, for nodes that do not hear them."""
        return tuple(h.row for h in self.health_of.values() if h.row is not None)

    def _is_steady(self, now_ms: int, late_ms: int) -> bool:
        """Return whether nothing has changed: all peers hear this node, and it is on schedule.

        This is the fast path for nearly every heartbeat. It matters because the heart wakes up with
        cold CPU caches.
        """
        if (
            self.score
            or self.silent_until_ms
            or self._is_under_pressure
            or late_ms > self.timers.beat_ms
        ):
            return False
        since_ms = now_ms - self.recent_within_ms
        own_bit = 1 << (self.me - 1)
        hears = 0
        for node, health in self.health_of.items():
            if health.heard_ms < since_ms or health.reach is not Reach.UP:
                return False
            if not health.recently_heard & own_bit:
                return False
            hears |= 1 << node
        self.recently_heard = hears >> 1  # a row has node 1 in bit 1, this mask in bit 0
        return hears == self.row.hears and not self.row.doubtful

    def _update_self_doubt(self, now_ms: int, late_ms: int) -> None:
        timers = self.timers
        # After a long stall every peer looks silent. Accuse none until they had time to be heard.
        if 2 * late_ms > timers.down_ms or late_ms > STALL_MAX_MS:
            self.silent_until_ms = now_ms + timers.down_ms
        elif self.silent_until_ms and now_ms >= self.silent_until_ms:
            self.silent_until_ms = 0
        if (
            late_ms > timers.beat_ms
            or self._is_under_pressure
            or self._is_unheard_by_majority(now_ms)
        ):
            self.score = min(DOUBT_MAX, self.score + 1)
            self._calm_since_ms = now_ms
        elif self.score and now_ms - self._calm_since_ms >= CALM_MS:
            self.score -= 1
            self._calm_since_ms = now_ms
        self._is_under_pressure = False

    def _is_unheard_by_majority(self, now_ms: int) -> bool:
        """Return whether most reachable peers, and at least two, do not hear this node."""
        own_bit = 1 << (self.me - 1)
        reachable_count = 0
        deaf_count = 0
        since_ms = now_ms - self.recent_within_ms
        for health in self.health_of.values():
            if health.recently_heard_ms >= since_ms and health.reach is Reach.UP:
                reachable_count += 1
                if not health.recently_heard & own_bit:
                    deaf_count += 1
        return deaf_count > 1 and 2 * deaf_count > reachable_count

    def _find_suspects(self, now_ms: int) -> None:
        """Mark peers that have been silent for too long as suspect; update `recently_heard`.

        The state changes are left in `_suspected`, and `_find_down` returns them with its own.
        """
        recent_since_ms = now_ms - self.recent_within_ms
        recently_heard = 0
        self._suspected: list[ToBrain] = []
        suspect_ms = now_ms - self.timers.suspect_ms * (1 + self.score)
        for health in self.health_of.values():
            heard_ms = health.heard_ms
            if heard_ms >= max(0, recent_since_ms):
                recently_heard |= 1 << (health.node - 1)
            elif heard_ms < suspect_ms and not self.silent_until_ms:
                if self._is_heart_alive(health):
                    self._suspected.append(
                        self._set_state(health, Reach.SUSPECT, ReachReason.SILENCE, now_ms)
                    )
                    health.asked_ms = now_ms
                    self.probe_targets.append(health.node)
                elif health.reach is Reach.SUSPECT and health.asked_ms < suspect_ms:
                    health.asked_ms = now_ms
                    self.probe_targets.append(health.node)
        self.recently_heard = recently_heard

    def _is_heart_alive(self, health: PeerHealth) -> bool:
        """Return whether the peer's heart was last known to be alive."""
        if health.reach is Reach.SUSPECT:
            return health.why is ReachReason.BRAIN
        return health.reach is Reach.UP

    def _find_down(self, now_ms: int) -> list[ToBrain]:
        """Declare peers down if they have been silent for too long and no other node hears them.

        The first of them waits up to two heartbeats for other silent peers, so that a network
        partition causes a single membership change.
        """
        reports = self._suspected
        self._suspected = []
        if self.silent_until_ms:
            return reports

        expired = []
        has_other_suspects = False
        first_ms = now_ms
        for health in self.health_of.values():
            if health.reach is not Reach.SUSPECT or health.why is not ReachReason.SILENCE:
                continue
            if self._down_at_ms(health) >= now_ms or self._is_heard_by_others(health, now_ms):
                health.expired_at_ms = None
                has_other_suspects = True
                continue

            if health.expired_at_ms is None:
                health.expired_at_ms = now_ms
            first_ms = min(first_ms, health.expired_at_ms)
            expired.append(health)

        if has_other_suspects and now_ms - first_ms < 2 * self.timers.beat_ms:
            return reports
        reports += [
            self._set_state(health, Reach.DOWN, ReachReason.SILENCE, now_ms) for health in expired
        ]
        return reports

    def _down_at_ms(self, health: PeerHealth) -> int:
        """Return when the silent peer can be declared down.

        A peer that is reported as powered off gets one more heartbeat interval, in case it is a
        virtual machine that has migrated. A node with self-doubt waits for the full timeout.
        """
        down_ms = health.heard_ms + self._doubted_down_ms
        if health.no_power_ms is None or self.score:
            return down_ms
        return min(down_ms, health.no_power_ms + self.timers.beat_ms)

    def _is_heard_by_others(self, silent_peer: PeerHealth, now_ms: int) -> bool:
        """Return whether another node, which has not itself stalled, still hears the peer."""
        vouched_ms = silent_peer.vouched_ms
        if vouched_ms is not None and now_ms - vouched_ms <= self.timers.suspect_ms:
            return True
        bit = 1 << (silent_peer.node - 1)
        return any(
            health.recently_heard & bit and not (health.row is not None and health.row.doubtful)
            for health in self.health_of.values()
            if health.reach is Reach.UP
        )

    # --- reports ------------------------------------------------------------------------------

    def _update_own_row(self, now_ms: int) -> list[ToBrain]:
        """Update this node's row, and return all rows if they are due to be reported."""
        since_ms = now_ms - self._doubted_down_ms
        hears = 0
        for health in self.health_of.values():
            if health.heard_ms >= max(0, since_ms):
                hears |= 1 << health.node
        doubtful = self.silent_until_ms > now_ms
        if (hears, doubtful) != (self.row.hears, self.row.doubtful):
            self.row = Reachability(self.me, self.boot, self.row.seq + 1, hears, doubtful)
            self._mark_rows_changed(now_ms)
            self.rows_due_ms = now_ms
        return self.rows_due(now_ms)

    def _mark_rows_changed(self, now_ms: int) -> None:
        self.gossip_beats = 3
        if self.rows_due_ms is None:
            self.rows_due_ms = now_ms + ROWS_BATCH_MS

    def _report_doubt_change(self) -> list[ToBrain]:
        doubt = Doubt(self.score, self.silent_until_ms)
        if doubt == self._reported_doubt:
            return []
        self._reported_doubt = doubt
        return [doubt]

    def _set_state(
        self, health: PeerHealth, reach: Reach, why: ReachReason, now_ms: int
    ) -> PeerState:
        health.reach = reach
        health.why = why
        health.since_ms = now_ms
        health.expired_at_ms = None
        return health.state()
