"""Decides when the heart arms and feeds the watchdog, and whether the device is working.

A call to a driver can fail, or block for as long as a BMC is silent. The calls therefore run
outside the heart's loop, one at a time, and their results return as events.

Other nodes assume that this node is reset soon after its lease allows no more feeds, unless its
services have stopped. After a failed feed the timer may not be running, and a late feed starts it
later than assumed. Two things keep the assumption true:

- The fault is reported to the brain, which tells the others not to rely on the watchdog.
- That message might not reach them. So whenever the heart stops feeding in order to be reset, and
  the watchdog does not fire, the heart resets the machine itself.
"""

from dataclasses import replace
from typing import Final

from pcsx.common.fencing_hardware import LATEST_RESET, WatchdogFault
from pcsx.ring.port import Note, Priority
from pcsx.ring.transport.frames import Armed, Guard, Watch
from pcsx.ring.transport.heart_port import (
    ArmWatchdog,
    DisarmWatchdog,
    HeartEffect,
    PetWatchdog,
    ReportToBrain,
    ResetWithoutWatchdog,
    WatchdogArmed,
    WatchdogPetted,
)

# These three are fractions of the watchdog's timeout.
FEED_INTERVAL: Final = 0.1
SLOWEST_FEED: Final = 0.25
BRAIN_SILENCE: Final = 0.5
"""How long feeding continues while the brain is unresponsive."""

FEED_INTERVAL_MS_MAX: Final = 1000
ARM_RETRY_MS: Final = 2000
"""How often arming is repeated, because a driver may be loaded or a BMC become ready later."""
SLOWEST_ARMING_MS: Final = 10_000
"""Arming may include loading a driver."""
LAST_FEED_LEAD_MS: Final = 20
"""The last feed of a lease is made this early, because a feed after its end is not allowed."""
WAKING_GRACE_MS: Final = 2500
"""How long a machine that was paused past its reset has for killing its services."""


class WatchdogFeeder:
    """The heart's side of the watchdog. `tick` must be called at `deadline_ms`."""

    def __init__(self) -> None:
        self.deadline_ms: int | None = None
        self._command = Guard(Watch.DISARM)
        self._device = WatchdogArmed(0)
        self._fault = WatchdogFault.NONE
        self._recovers_ms: int | None = None
        """When the fault ends, if all feeds succeed until then."""
        self._next_call_ms: int | None = None
        """When to arm or feed the device next; None if there is nothing to arm."""
        self._call_began_ms: int | None = None
        """When the arming or feed that has not returned yet was requested."""
        self._is_call_obsolete = False
        """Whether the device was disarmed after that request."""
        self._needs_last_feed = False
        """Whether the feed from which a test counts is still to be made."""
        self._reset_ms: int | None = None
        """When the heart resets the machine, unless feeding resumes."""
        self._ticked_ms: int | None = None

    def on_command(
        self, command: Guard, now_ms: int, brain_heard_ms: int | None
    ) -> list[HeartEffect]:
        """Carry out the brain's *command*."""
        previous = self._command
        self._command = command
        is_renewal = command == replace(previous, feed_until_ms=command.feed_until_ms)
        if not is_renewal:
            self._needs_last_feed = command.watch is Watch.TEST

        if command.watch is not Watch.DISARM:
            if not is_renewal or self._reset_ms is not None:
                self._next_call_ms = now_ms
            return self.tick(now_ms, brain_heard_ms)
        if previous.watch is Watch.DISARM:
            return []

        self._device = WatchdogArmed(0)
        self._fault = WatchdogFault.NONE
        self._is_call_obsolete = self._call_began_ms is not None
        self._next_call_ms = self._reset_ms = self.deadline_ms = None
        return [DisarmWatchdog()]

    def on_armed(self, result: WatchdogArmed, now_ms: int) -> list[HeartEffect]:
        """Record the *result* of arming, and report it to the brain."""
        if not self._end_call():
            return []

        self._device = result
        self._fault = WatchdogFault.NONE
        if result.timeout_ms:
            self._next_call_ms = now_ms
        elif self._command.search or result.has_failed:
            self._fault = WatchdogFault.UNARMED
            self._next_call_ms = now_ms + ARM_RETRY_MS
        else:
            self._next_call_ms = None

        self._update_deadline()
        return [self._report()]

    def on_petted(self, result: WatchdogPetted, now_ms: int) -> list[HeartEffect]:
        """Judge the *result* of a feed."""
        is_late = self._is_call_overdue(now_ms)
        if not self._end_call():
            return []

        if result.error:
            return self._fail(WatchdogFault.FAILING, f"a feed failed ({result.error})")
        if is_late:
            return self._fail(WatchdogFault.HANGING, "a feed took too long")
        if not self._fault:
            return []

        # One good feed is not enough, or a device that works half of the time would be relied on.
        if self._recovers_ms is None:
            self._recovers_ms = now_ms + self._device.timeout_ms
        if now_ms < self._recovers_ms:
            return []

        self._fault = WatchdogFault.NONE
        return [Note("heart", "the watchdog is working again", Priority.NOTICE), self._report()]

    def tick(self, now_ms: int, brain_heard_ms: int | None) -> list[HeartEffect]:
        """Do what is due. *brain_heard_ms* is None if this node is not in a ring."""
        effects: list[HeartEffect] = []
        if self._is_call_overdue(now_ms):
            effects += self._fail(WatchdogFault.HANGING, "its driver is not responding")

        must_reset = self._must_reset(now_ms, brain_heard_ms)
        self._schedule_reset(now_ms, must_reset=must_reset)
        if self._reset_ms is not None and now_ms >= self._reset_ms:
            self._reset_ms = None
            effects.append(ResetWithoutWatchdog())

        if self._next_call_ms is not None and now_ms >= self._next_call_ms:
            self._next_call_ms = self._next_call_after(now_ms)
            if not must_reset and not self._has_lease_ended(now_ms):
                effects += self._begin_call(now_ms)

        self._ticked_ms = now_ms
        self._update_deadline()
        return effects

    def _must_reset(self, now_ms: int, brain_heard_ms: int | None) -> bool:
        """Return whether the armed watchdog must be left to fire."""
        if not self._device.timeout_ms:
            return False
        if self._command.watch is Watch.BITE or brain_heard_ms is None:
            return True
        if self._has_lease_ended(now_ms):
            return True

        # Without this condition, a node with a hung brain would never reset itself.
        return now_ms - brain_heard_ms > self._part_of_timeout(BRAIN_SILENCE)

    def _has_lease_ended(self, now_ms: int) -> bool:
        return 0 < self._command.feed_until_ms < now_ms

    def _schedule_reset(self, now_ms: int, *, must_reset: bool) -> None:
        if not must_reset:
            self._reset_ms = None
            return

        if self._reset_ms is None:
            unfed_since_ms = min(now_ms, self._command.feed_until_ms or now_ms)
            self._reset_ms = unfed_since_ms + self._part_of_timeout(LATEST_RESET)

        # The watchdog was paused together with this process, or it would have fired. A reset is too
        # late for any promise now, and the brain kills the services as soon as a reset would.
        was_paused = (
            self._ticked_ms is not None and now_ms - self._ticked_ms > self._device.timeout_ms
        )
        if was_paused and self._has_lease_ended(now_ms) and self._reset_ms <= now_ms:
            self._reset_ms = now_ms + WAKING_GRACE_MS

    def _next_call_after(self, now_ms: int) -> int:
        regular_ms = now_ms + self._interval_ms

        # The services count on the whole timeout after the lease for their stops.
        last_feed_ms = self._command.feed_until_ms - LAST_FEED_LEAD_MS
        if self._device.timeout_ms and now_ms < last_feed_ms:
            return min(regular_ms, last_feed_ms)
        return regular_ms

    def _begin_call(self, now_ms: int) -> list[HeartEffect]:
        # Make one call at a time. Feeds that queued up behind a blocked one would restart the timer
        # after feeding has ended.
        if self._call_began_ms is not None:
            return []

        command = self._command
        call: HeartEffect
        if not self._device.timeout_ms and command.watch is Watch.PET:
            call = ArmWatchdog(command.search, command.timeout_s)
        elif self._device.timeout_ms and (command.watch is Watch.PET or self._needs_last_feed):
            call = PetWatchdog()
        else:
            return []

        self._needs_last_feed = False
        self._call_began_ms = now_ms
        return [call]

    def _end_call(self) -> bool:
        """Record that the call has returned, and return whether its result still matters."""
        is_current = self._call_began_ms is not None and not self._is_call_obsolete
        self._call_began_ms = None
        self._is_call_obsolete = False
        return is_current

    def _is_call_overdue(self, now_ms: int) -> bool:
        if self._call_began_ms is None or self._command.watch is Watch.DISARM:
            return False
        # A device that is not armed yet has no timeout, and the call is then its arming.
        limit_ms = self._part_of_timeout(SLOWEST_FEED) or SLOWEST_ARMING_MS
        return now_ms - self._call_began_ms > limit_ms

    def _fail(self, fault: WatchdogFault, why: str) -> list[HeartEffect]:
        self._recovers_ms = None

        # A silent BMC makes each feed first hang and then fail. That is one fault.
        if self._fault in (WatchdogFault.FAILING, WatchdogFault.HANGING):
            return []

        self._fault = fault
        text = f"the watchdog cannot be relied on, because {why}"
        return [Note("heart", text, Priority.ERROR), self._report()]

    def _report(self) -> ReportToBrain:
        device = self._device
        armed = Armed(device.timeout_ms, device.is_discovered, self._fault, device.driver)
        return ReportToBrain(armed)

    @property
    def _interval_ms(self) -> int:
        """The time between feeds, or between attempts to arm a device that is not armed."""
        return min(self._part_of_timeout(FEED_INTERVAL), FEED_INTERVAL_MS_MAX) or ARM_RETRY_MS

    def _part_of_timeout(self, fraction: float) -> int:
        return int(fraction * self._device.timeout_ms)

    def _update_deadline(self) -> None:
        times_ms = (self._next_call_ms, self._reset_ms)
        self.deadline_ms = min((ms for ms in times_ms if ms is not None), default=None)
