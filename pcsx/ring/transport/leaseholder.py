"""The heart's side of this node's lease: it turns the peers' grants into the filters' deadline.

A *tenure* is the lease under one record in the log. It begins before the record is proposed, and
once it has run out, no grant revives it. So if the DC finds that the grants have paused for a whole
lease, this node stays silent until a later record is committed (docs/internals/leases.md).
"""

from typing import Final

from pcsx.common.lean import dataclass
from pcsx.common.lease_model import NO_DEADLINE_MS, StoredDeadline
from pcsx.ring.config import Profile
from pcsx.ring.quorum import quorum_value
from pcsx.ring.transport.frames import (
    ConfirmTenure,
    EndLease,
    InheritLease,
    LeaseCommand,
    LeaseReport,
    ProposeTenure,
    ReleaseLease,
)
from pcsx.ring.transport.heart_port import HeartEffect, ReportToBrain, StoreDeadline

INHERITED: Final = 0
"""The serial of what an earlier boot has left. Nothing renews it."""


def lease_duration_ms(timers: Profile) -> int:
    """Return the longest lease that has certainly ended when a silent node is declared down."""
    # The last grant is sent up to one calm interval after the node's last heartbeat has arrived.
    return (timers.down_ms - 2 * timers.beat_ms) * 97 // 100


@dataclass(slots=True)
class _Tenure:
    serial: int
    until_ms: int
    weights: tuple[tuple[int, int], ...] = ()
    """The voters whose grants renew it. Without any, `until_ms` is fixed."""
    duration_ms: int = 0


class Leaseholder:
    """Decides until when the services on this node may send packets."""

    def __init__(self) -> None:
        self.deadline_ms: int | None = None
        """When the lease runs out, so that the brain must be told."""

        self._me = 0
        self._boot = 0
        self._stored: StoredDeadline | None = None
        """What the filters have; None until a brain has found that this machine has filters."""
        self._owner = 0
        """The last boot under which the services were allowed to send."""

        self._current: _Tenure | None = None
        self._proposed: _Tenure | None = None
        """A tenure that has begun, and whose record may have been committed."""
        self._requested: _Tenure | None = None
        """A tenure that begins as soon as a quorum's grants are fresh."""

        self._grants: dict[int, int] = {}
        """The newest stamp that each peer has granted."""
        self._usable_grants: dict[int, int] = {}
        self._last_report: LeaseReport | None = None

    def record_grant(self, node: int, stamp_ms: int) -> None:
        """Record that *node* has echoed this node's *stamp_ms*."""
        if stamp_ms > self._grants.get(node, 0):
            self._grants[node] = stamp_ms

    def on_command(self, command: LeaseCommand, timers: Profile, now_ms: int) -> list[HeartEffect]:
        """Carry out a *command* of the brain, in a cluster with these *timers*."""
        self._drop_expired(now_ms)
        proposed = self._proposed

        match command:
            case InheritLease():
                self._inherit(command)

                # Reported as held, it would thaw the processes that have been taken over.
                self._drop_expired(now_ms)
            case ProposeTenure(serial, weights):
                # The log may have the record of the tenure that is replaced, whose end would then
                # no longer silence the services.
                if proposed is not None:
                    self._end()
                duration_ms = lease_duration_ms(timers) if weights else 0
                until_ms = 0 if weights else NO_DEADLINE_MS
                self._requested = _Tenure(serial, until_ms, weights, duration_ms)
            case ConfirmTenure(serial) if proposed is not None and proposed.serial == serial:
                self._current = proposed
                self._proposed = None
                self._owner = self._boot
            case EndLease():
                self._end()
            case ReleaseLease():
                self._end()
                self._current = _Tenure(INHERITED, NO_DEADLINE_MS)

        return self._advance(now_ms)

    def tick(self, now_ms: int) -> list[HeartEffect]:
        """Renew the lease, or find that it has run out."""
        if self._stored is None:
            return []

        self._drop_expired(now_ms)
        effects = self._advance(now_ms)

        # Use these only after the clock has been read again. The heart may have been paused since
        # it read *now_ms*, and a grant that has arrived after the lease's end must not renew it.
        self._usable_grants = dict(self._grants)
        return effects

    def _inherit(self, command: InheritLease) -> None:
        # A node can leave its cluster and join it again without a new heart.
        if self._stored is None:
            self._stored = StoredDeadline(command.until_ms, command.owner)

        self._end()
        self._me = command.node
        self._boot = command.boot
        self._current = _Tenure(INHERITED, self._stored.until_ms)

        # Nobody can have taken over from services that had no deadline.
        is_unlimited = self._stored.until_ms == NO_DEADLINE_MS
        self._owner = command.boot if is_unlimited else self._stored.boot

    def _end(self) -> None:
        self._current = None
        self._proposed = None
        self._requested = None

    def _drop_expired(self, now_ms: int) -> None:
        if self._current is not None and now_ms >= self._current.until_ms:
            self._current = None

        # If its record was committed, the others may take over now, whatever the old one allows.
        if self._proposed is not None and now_ms >= self._proposed.until_ms:
            self._current = None
            self._proposed = None

    def _advance(self, now_ms: int) -> list[HeartEffect]:
        if self._stored is None:
            return []

        for tenure in (self._current, self._proposed, self._requested):
            if tenure is not None and tenure.weights:
                self._renew(tenure, now_ms)

        # With less time left, it might run out before its first renewal.
        requested = self._requested
        if requested is not None and requested.until_ms > now_ms + requested.duration_ms // 2:
            self._proposed = requested
            self._requested = None

        return [*self._store(), *self._report()]

    def _renew(self, tenure: _Tenure, now_ms: int) -> None:
        stamps = {node: ms for node, ms in self._usable_grants.items() if ms <= now_ms}
        stamps[self._me] = now_ms

        if granted_ms := quorum_value(dict(tenure.weights), stamps):
            tenure.until_ms = max(tenure.until_ms, granted_ms + tenure.duration_ms)

    def _store(self) -> list[HeartEffect]:
        tenures = [tenure for tenure in (self._current, self._proposed) if tenure is not None]
        first_end_ms = min((tenure.until_ms for tenure in tenures), default=NO_DEADLINE_MS)
        self.deadline_ms = None if first_end_ms == NO_DEADLINE_MS else first_end_ms

        until_ms = first_end_ms if self._current is not None else 0
        stored = StoredDeadline(until_ms, self._owner)
        if stored == self._stored:
            return []

        self._stored = stored
        return [StoreDeadline(stored)]

    def _report(self) -> list[HeartEffect]:
        assert self._stored is not None
        proposed = self._proposed
        report = LeaseReport(
            boot=self._boot,
            owner=self._owner,
            is_limited=self._stored.until_ms != NO_DEADLINE_MS,
            current=self._current.serial if self._current is not None else None,
            proposed=proposed.serial if proposed is not None else None,
            duration_ms=proposed.duration_ms if proposed is not None else 0,
        )
        if report == self._last_report:
            return []

        self._last_report = report
        return [ReportToBrain(report)]
