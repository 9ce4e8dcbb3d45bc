"""The lease that lets a node run services while other nodes rely on its watchdog.

The watchdog is fed while the lease is held, or once nothing that must run once can be running here.
Each confirmation of a leader by a quorum renews the lease (docs/internals/watchdogs.md).
"""

from enum import Enum, auto

from pcsx.daemon.state.lease_times import GRACE_MS, LeaseTimes


class LeaseState(Enum):
    """How far the loss of the lease has got."""

    UNUSED = auto()
    """No node relies on this node's watchdog."""
    HELD = auto()
    LOST = auto()
    """The services are being stopped. Unless that succeeds, the watchdog fires."""
    CLEARED = auto()
    """The lease is lost, and all services that must run once have stopped."""


class WatchdogLease:
    """Decides until when the watchdog may be fed, and when the services must stop."""

    def __init__(self) -> None:
        self.state = LeaseState.UNUSED
        self._last_feed_ms = 0
        self._kill_after_feed_ms = 0

    @property
    def is_lost(self) -> bool:
        """Return whether this node must not run anything that must run once."""
        return self.state in (LeaseState.LOST, LeaseState.CLEARED)

    @property
    def feed_until_ms(self) -> int | None:
        """Return the latest time for a feed; None if there is no limit."""
        is_limited = self.state in (LeaseState.HELD, LeaseState.LOST)
        return self._last_feed_ms if is_limited else None

    @property
    def ends_ms(self) -> int:
        """Return when the services must begin to stop, unless the lease is renewed."""
        return self.kill_at_ms - GRACE_MS

    @property
    def kill_at_ms(self) -> int:
        """Return when the services that have not stopped are killed."""
        return self._last_feed_ms + self._kill_after_feed_ms

    def advance(
        self, times: LeaseTimes, *, confirmed_ms: int, now_ms: int, is_quorate: bool
    ) -> None:
        """Renew the lease from the confirmation at *confirmed_ms*, or else lose it when it ends."""
        self._kill_after_feed_ms = times.kill_after_feed_ms
        last_feed_ms = confirmed_ms + times.feed_ms
        ends_ms = last_feed_ms + times.kill_after_feed_ms - GRACE_MS

        # A confirmation that is too old for a feed does not postpone the reset. If it counted, the
        # services would get their SIGTERM too late.
        is_timely = now_ms < min(last_feed_ms, ends_ms)

        if self.state is LeaseState.UNUSED:
            self._last_feed_ms = last_feed_ms
            self.state = LeaseState.HELD
        elif is_timely and (is_quorate or not self.is_lost):
            # Shorter timers apply only from their next renewal, like the quorum that was granted.
            self._last_feed_ms = max(self._last_feed_ms, last_feed_ms)
            self.state = LeaseState.HELD

        if now_ms >= self.ends_ms:
            self.give_up()

    def give_up(self) -> None:
        """Lose the lease, if it is held."""
        if self.state is LeaseState.HELD:
            self.state = LeaseState.LOST

    def on_services_stopped(self) -> None:
        """Record that nothing that must run once can be running here any more."""
        if self.state is LeaseState.LOST:
            self.state = LeaseState.CLEARED

    def release(self) -> None:
        """Record that no node relies on the watchdog any more."""
        self.state = LeaseState.UNUSED
