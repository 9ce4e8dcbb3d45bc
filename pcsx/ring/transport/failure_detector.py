"""The failure detector: which peers are up, suspect or down.

A peer is down if it was silent for *down* and no node that this one hears still hears it. A node
whose own heart was late doubts itself before it suspects others. Each node reports the peers that
it hears as a *row*. The detector collects the rows of all nodes, and the brain finds one-way links
in them.
"""

from __future__ import annotations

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
"""Time without strain after which self-doubt falls by one point."""
BRAIN_SLOW_MS: Final = 5_000
BRAIN_FAILED_MS: Final = 30_000
PRESSURE_PERCENT: Final = 60
ROWS_GATHER_MS: Final = 10
"""Time in ms for which changed rows are collected before they go to the brain."""
NOBODY: Final = Boot(0, 0)


class PeerHealth:
    """The health of one peer, as far as this node has heard it."""

    __slots__ = (
        "asked_ms", "beat", "boot", "brain_age_ms", "fresh", "fresh_ms", "heard_ms", "no_power_ms",
        "node", "number", "reach", "ripe_ms", "row", "since_ms", "vouched_ms", "why",
    )  # fmt: skip

    def __init__(self, node: int) -> None:
        self.node = node
        self.boot = NOBODY
        self.heard_ms = -1
        self.reach = Reach.UNKNOWN
        self.why = ReachReason.HEARD
        self.since_ms = 0
        self.fresh = 0
        """Nodes that the peer heard within three calm heartbeats, as of *fresh_ms*: bit id - 1."""
        self.fresh_ms = -1
        self.brain_age_ms = 0
        self.vouched_ms: int | None = None
        """When another node last got an answer from the peer for this one."""
        self.ripe_ms: int | None = None
        """Time since which the peer could be declared down."""
        self.no_power_ms: int | None = None
        """Time since which the silent peer is known to have no power."""
        self.asked_ms = 0
        """When other nodes were last asked to probe the peer."""
        self.row: Reachability | None = None
        self.beat: bytes | None = None
        self.number = 0
        """Number of the newest heartbeat of this boot, on any link."""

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
        """Start with no peers. Rows up to the number *reports* were already sent in this boot."""
        self.me = me
        self.boot = boot
        self.realtime = realtime
        self.health_of: dict[int, PeerHealth] = {}
        self.set_timers(timers)
        self.score = 0
        self.silent_until_ms = 0
        self.fresh = 0
        self.stall_ms = 0
        """Longest delay of a heartbeat since the one before, in ms."""
        self.row = Reachability(me, boot, reports + 1, 0, False)
        self.gossip_beats = 0
        """Number of heartbeats for which the rows are still passed on."""
        self.asks: list[int] = []
        """Peers that were just suspected: other nodes should probe them."""
        self._strained = False
        self._calm_since_ms = 0
        self.rows_due_ms: int | None = None
        self._reported_doubt = Doubt(0, 0)

    def set_timers(self, timers: Profile) -> None:
        """Use *timers*; without real time, be no faster than the profile *standard*."""
        standard = PROFILES["standard"]
        self.calm_ms = timers.calm_ms
        self.fresh_within_ms = 3 * self.calm_ms
        if not self.realtime:
            timers = replace(
                timers,
                suspect_ms=max(timers.suspect_ms, standard.suspect_ms),
                down_ms=max(timers.down_ms, standard.down_ms),
            )
        self.timers = timers

    def add(self, node: int) -> PeerHealth:
        """Return the new health record of *node*."""
        self.health_of[node] = health = PeerHealth(node)
        return health

    def remove(self, node: int) -> None:
        """Forget *node*."""
        del self.health_of[node]
        self._changed(0)

    # --- signs of life ------------------------------------------------------------------------

    def heard(self, health: PeerHealth, now_ms: int) -> list[ToBrain]:
        """Record a packet of a peer that was silent; return what changed."""
        health.heard_ms = now_ms
        health.ripe_ms = health.vouched_ms = health.no_power_ms = None
        if health.reach is Reach.UP or health.why is ReachReason.BRAIN:
            return []
        return [self._set_state(health, Reach.UP, ReachReason.HEARD, now_ms)]

    def born(self, health: PeerHealth, boot: Boot, now_ms: int) -> list[ToBrain]:
        """Record that the peer is in the boot *boot*; return what changed."""
        reports: list[ToBrain] = []
        if health.boot != boot:
            if health.reach in (Reach.UP, Reach.SUSPECT) and health.boot != NOBODY:
                reports.append(self._set_state(health, Reach.DOWN, ReachReason.REBOOTED, now_ms))
            health.boot = boot
            health.beat = None
            health.number = 0
            health.fresh, health.fresh_ms = 0, -1
            health.brain_age_ms = 0
        health.heard_ms = now_ms
        health.ripe_ms = health.vouched_ms = health.no_power_ms = None
        self.fresh |= 1 << (health.node - 1)
        if health.reach is not Reach.UP:
            reports.append(self._set_state(health, Reach.UP, ReachReason.HEARD, now_ms))
        return reports

    def gone(self, health: PeerHealth, why: ReachReason, now_ms: int) -> list[ToBrain]:
        """Record that the peer's boot has ended, or that it left."""
        health.heard_ms = -1
        health.fresh = 0
        if health.reach is Reach.DOWN and health.why is why:
            return []
        return [*self._own_row(now_ms), self._set_state(health, Reach.DOWN, why, now_ms)]

    def learn(self, row: Reachability, now_ms: int) -> None:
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
            self._changed(now_ms)

    def brain_age(self, health: PeerHealth, age_ms: int, now_ms: int) -> list[ToBrain]:
        """Record how long a peer's brain has been silent. Called when that is, or was, too long."""
        health.brain_age_ms = age_ms
        if age_ms > BRAIN_FAILED_MS:
            reach, why = Reach.DOWN, ReachReason.BRAIN
        elif age_ms > BRAIN_SLOW_MS:
            reach, why = Reach.SUSPECT, ReachReason.BRAIN
        else:
            reach, why = Reach.UP, ReachReason.HEARD
        if reach is health.reach:
            return []
        return [self._set_state(health, reach, why, now_ms)]

    def vouched(self, target: int, boot: Boot, now_ms: int) -> None:
        """Record that *target* answered another node in its boot *boot*."""
        health = self.health_of.get(target)
        if health is not None and health.boot == boot:
            health.vouched_ms = now_ms

    def no_power(self, node: int, boot: Boot, now_ms: int) -> None:
        """Record that *node*, which is silent, has no power in its boot *boot*."""
        health = self.health_of.get(node)
        if health is not None and health.boot == boot and health.reach is Reach.SUSPECT:
            health.no_power_ms = now_ms

    def pressed(self, percent: int) -> None:
        """Record the share of time in which processes of this machine had to wait, in percent."""
        if percent >= PRESSURE_PERCENT:
            self._strained = True

    # --- silence ------------------------------------------------------------------------------

    def tick(self, now_ms: int, late_ms: int) -> list[ToBrain]:
        """Check all peers. This call came *late_ms* too late."""
        self.stall_ms = late_ms
        if self._is_all_well(now_ms, late_ms):
            return self.rows_due(now_ms) if self.rows_due_ms is not None else []
        self._doubt_self(now_ms, late_ms)
        self._suspect(now_ms)
        downs = self._find_down(now_ms)
        reports = self._own_row(now_ms)
        reports += self._changed_doubt()
        reports += downs
        return reports

    def verdict_due_ms(self, now_ms: int) -> int | None:
        """Return when the next silent peer becomes suspect or may be declared down, or None."""
        due = None
        for health in self.health_of.values():
            if health.reach is Reach.SUSPECT and health.why is ReachReason.SILENCE:
                at_ms = self._down_at_ms(health) + 1
            elif health.reach is Reach.UP and not self.fresh >> (health.node - 1) & 1:
                at_ms = health.heard_ms + self.timers.suspect_ms * (1 + self.score) + 1
            else:
                continue
            if at_ms > now_ms and (due is None or at_ms < due):
                due = at_ms
        return due

    @property
    def has_news(self) -> bool:
        """Return whether there is news to send, or a reason to watch the peers closely."""
        return bool(self.silent_until_ms or self.gossip_beats or self.asks)

    def rows_due(self, now_ms: int) -> list[ToBrain]:
        """Return the rows, if they changed and the time to collect them is over."""
        if self.rows_due_ms is None or now_ms < self.rows_due_ms:
            return []
        self.rows_due_ms = None
        rows = [h.row for h in self.health_of.values() if h.row is not None]
        return [Rows(tuple(sorted((self.row, *rows), key=lambda row: row.node)))]

    def rows_to_pass_on(self) -> tuple[Reachability, ...]:
        """Return the rows of other nodes, for nodes that do not hear them."""
        return tuple(h.row for h in self.health_of.values() if h.row is not None)

    def _is_all_well(self, now_ms: int, late_ms: int) -> bool:
        """Return whether nothing changed: all peers hear each other, and this node was on time.

        Nearly every heartbeat ends here. That matters, because a heart wakes with cold caches.
        """
        if self.score or self.silent_until_ms or self._strained or late_ms > self.timers.beat_ms:
            return False
        since_ms, bit, hears = now_ms - self.fresh_within_ms, 1 << (self.me - 1), 0
        for node, health in self.health_of.items():
            if health.heard_ms < since_ms or health.reach is not Reach.UP:
                return False
            if not health.fresh & bit:
                return False
            hears |= 1 << node
        self.fresh = hears >> 1
        return hears == self.row.hears and not self.row.doubtful

    def _doubt_self(self, now_ms: int, late_ms: int) -> None:
        timers = self.timers
        if 2 * late_ms > timers.down_ms:
            self.silent_until_ms = now_ms + timers.down_ms
        elif self.silent_until_ms and now_ms >= self.silent_until_ms:
            self.silent_until_ms = 0
        if late_ms > timers.beat_ms or self._strained or self._unheard(now_ms):
            self.score = min(DOUBT_MAX, self.score + 1)
            self._calm_since_ms = now_ms
        elif self.score and now_ms - self._calm_since_ms >= CALM_MS:
            self.score -= 1
            self._calm_since_ms = now_ms
        self._strained = False

    def _unheard(self, now_ms: int) -> bool:
        """Return whether most of the peers heard, and at least two, do not hear this node."""
        bit, heard, deaf = 1 << (self.me - 1), 0, 0
        since_ms = now_ms - self.fresh_within_ms
        for health in self.health_of.values():
            if health.fresh_ms >= since_ms and health.reach is Reach.UP:
                heard += 1
                deaf += not health.fresh & bit
        return deaf > 1 and 2 * deaf > heard

    def _suspect(self, now_ms: int) -> None:
        """Find the peers that have been silent for too long, and those that are heard."""
        fresh_ms = now_ms - self.fresh_within_ms
        fresh = 0
        self._suspected: list[ToBrain] = []
        suspect_ms = now_ms - self.timers.suspect_ms * (1 + self.score)
        for health in self.health_of.values():
            heard_ms = health.heard_ms
            if heard_ms >= max(0, fresh_ms):
                fresh |= 1 << (health.node - 1)
            elif heard_ms < suspect_ms and not self.silent_until_ms:
                if self._is_trusted(health):
                    self._suspected.append(
                        self._set_state(health, Reach.SUSPECT, ReachReason.SILENCE, now_ms)
                    )
                    health.asked_ms = now_ms
                    self.asks.append(health.node)
                elif health.reach is Reach.SUSPECT and health.asked_ms < suspect_ms:
                    health.asked_ms = now_ms
                    self.asks.append(health.node)
        self.fresh = fresh

    def _is_trusted(self, health: PeerHealth) -> bool:
        """Return whether the peer's heart was last known to be alive."""
        if health.reach is Reach.SUSPECT:
            return health.why is ReachReason.BRAIN
        return health.reach is Reach.UP

    def _find_down(self, now_ms: int) -> list[ToBrain]:
        """Declare the peers down that were silent for too long and that no other node hears.

        The first of them waits up to two heartbeats for other silent peers, so that a cut of the
        network is one change of the view.
        """
        reports, self._suspected = self._suspected, []
        if self.silent_until_ms:
            return reports
        ripe, waiting, first_ms = [], False, now_ms
        for health in self.health_of.values():
            if health.reach is not Reach.SUSPECT or health.why is not ReachReason.SILENCE:
                continue
            if self._down_at_ms(health) >= now_ms or self._is_vouched(health, now_ms):
                health.ripe_ms = None
                waiting = True
                continue
            if health.ripe_ms is None:
                health.ripe_ms = now_ms
            first_ms = min(first_ms, health.ripe_ms)
            ripe.append(health)
        if waiting and now_ms - first_ms < 2 * self.timers.beat_ms:
            return reports
        reports += [
            self._set_state(health, Reach.DOWN, ReachReason.SILENCE, now_ms) for health in ripe
        ]
        return reports

    def _down_at_ms(self, health: PeerHealth) -> int:
        """Return when the silent peer may be declared down.

        A peer without power has only one more heartbeat to be heard, in case a virtual machine was
        moved and runs elsewhere. A node that doubts itself waits the full time.
        """
        down_ms = health.heard_ms + self.timers.down_ms * (1 + self.score)
        if health.no_power_ms is None or self.score:
            return down_ms
        return min(down_ms, health.no_power_ms + self.timers.beat_ms)

    def _is_vouched(self, silent: PeerHealth, now_ms: int) -> bool:
        """Return whether another node, which does not doubt itself, hears the peer."""
        vouched_ms = silent.vouched_ms
        if vouched_ms is not None and now_ms - vouched_ms <= self.timers.suspect_ms:
            return True
        bit = 1 << (silent.node - 1)
        return any(
            health.fresh & bit and not (health.row is not None and health.row.doubtful)
            for health in self.health_of.values()
            if health.reach is Reach.UP
        )

    # --- reports ------------------------------------------------------------------------------

    def _own_row(self, now_ms: int) -> list[ToBrain]:
        """Return the rows, if the peers that this node has heard within *down* have changed."""
        since_ms = now_ms - self.timers.down_ms * (1 + self.score)
        hears = 0
        for health in self.health_of.values():
            if health.heard_ms >= max(0, since_ms):
                hears |= 1 << health.node
        doubtful = self.silent_until_ms > now_ms
        if (hears, doubtful) != (self.row.hears, self.row.doubtful):
            self.row = Reachability(self.me, self.boot, self.row.seq + 1, hears, doubtful)
            self._changed(now_ms)
            self.rows_due_ms = now_ms
        return self.rows_due(now_ms)

    def _changed(self, now_ms: int) -> None:
        self.gossip_beats = 3
        if self.rows_due_ms is None:
            self.rows_due_ms = now_ms + ROWS_GATHER_MS

    def _changed_doubt(self) -> list[ToBrain]:
        doubt = Doubt(self.score, self.silent_until_ms)
        if doubt == self._reported_doubt:
            return []
        self._reported_doubt = doubt
        return [doubt]

    def _set_state(
        self, health: PeerHealth, reach: Reach, why: ReachReason, now_ms: int
    ) -> PeerState:
        health.reach, health.why, health.since_ms = reach, why, now_ms
        health.ripe_ms = None
        return health.state()
