"""Decides when this node's watchdog is armed and fed, and what the node announces about it.

The watchdog is armed when this run of the daemon first has quorum. If the daemon crashes while the
node is cut off, the watchdog resets the machine, whatever starts after the crash. It also resets
the machine:

- if the brain process hangs (the heart process, which feeds the watchdog, checks that);
- if resources that other nodes are about to take over have not stopped.

The announcement (`state/watchdog_attribute.py`) is empty while the device has a fault, which nodes
of any release understand.

A watchdog in `pcsx.toml` is armed except in maintenance mode. Any other is armed only while the
cluster asks for it. For another timeout, the watchdog is withdrawn, disarmed and armed again.
"""

from pcsx.common.fencing_hardware import WatchdogFault, WatchdogHealth, WatchdogSearch
from pcsx.common.watchdog_tests import TEST_DURATION, WatchdogTest, WatchdogVerdict
from pcsx.daemon.fencing.watchdog_promise import WatchdogPromise
from pcsx.daemon.state.watchdog_attribute import PAUSED, QUORUM_SUFFIX
from pcsx.ring.transport.frames import Armed, Guard, Watch
from pcsx.values import Now, earlier


class WatchdogPolicy:
    """Decides when this node must stop feeding its own watchdog."""

    def __init__(self, promise: WatchdogPromise) -> None:
        self._promise = promise
        self.timeout_ms = 0
        """The timeout of the armed watchdog in ms; 0 if it is not armed."""
        self.search = WatchdogSearch.NONE
        self.wanted_timeout_s = 0
        """The timeout that the cluster asks for; 0 leaves it to this node's settings."""
        self._requested_timeout_s = 0
        """The value of `wanted_timeout_s` that the heart has been given."""
        self.is_discovered = False
        """Whether the watchdog was armed because of `search`."""
        self.driver = ""
        self.device_fault = WatchdogFault.NONE

        self.last_test: WatchdogTest | None = None
        self.test_began_ms: int | None = None
        """When feeding stopped for the test that is running."""
        self.survived_ms = 0
        """For how long the last test went without a reset; 0 unless it ran to its end."""

        self.fencing_wait_ms = 0
        """`stonith-watchdog-timeout` for this node. 0: not relied on; negative: automatic."""
        self.is_leaving = False
        """Whether the daemon is about to exit and leave services running."""
        self.is_reset_ordered = False
        """Whether this node was ordered to reset itself. The watchdog does it if nothing else."""
        self.is_paused = False
        """Whether the cluster is in maintenance mode, in which no node is reset."""
        self._is_dormant = False
        """Whether the watchdog has been paused, and the heart has not tried to arm it since."""

        self.stops_by_ms: int | None = None
        """When feeding ends unless all resources have stopped, in ms; None: no such deadline."""
        self._are_stops_overdue = False
        self._has_failed_stop = False
        """Whether a resource that had to be stopped may still be running."""

        self._is_promising = False
        self._last_command: Guard | None = None

    def on_armed(self, report: Armed) -> None:
        """Record the heart's *report* about the device."""
        self.timeout_ms = report.timeout_ms
        self.is_discovered = report.is_discovered
        self.driver = report.driver
        self.device_fault = report.fault
        self._is_dormant &= self.is_paused

    def set_maintenance(self, is_maintenance: bool) -> None:
        """Record whether the cluster is in maintenance mode."""
        self.is_paused = is_maintenance
        if is_maintenance:
            self._is_dormant |= bool(self.timeout_ms or self.search)
        elif self.timeout_ms:
            self._is_dormant = False  # it has not been disarmed yet

    @property
    def health(self) -> WatchdogHealth:
        """Return the device's fault, or else when it passed a test."""
        if self.device_fault:
            return WatchdogHealth(self.device_fault)

        test = self.last_test
        if test is None or not self.timeout_ms or test.driver != self.driver:
            return WatchdogHealth()
        if test.verdict is not WatchdogVerdict.PASSED:
            return WatchdogHealth(WatchdogFault.FAILED_TEST)
        return WatchdogHealth(tested_s=test.at_s if test.timeout_ms == self.timeout_ms else 0)

    def start_test(self, now: Now) -> None:
        """Stop feeding the watchdog, to see when it fires. A repeated request changes nothing."""
        if self.test_began_ms is None:
            self.test_began_ms = now.ms
            self.survived_ms = 0

    def cancel_test(self) -> None:
        """Resume feeding, without a result."""
        self.test_began_ms = None

    @property
    def test_ends_ms(self) -> int | None:
        """Return when feeding resumes, because the watchdog has not fired in its test."""
        if self.test_began_ms is None:
            return None
        return self.test_began_ms + TEST_DURATION * self.timeout_ms

    @property
    def is_withdrawn(self) -> bool:
        """Return whether the watchdog is still armed in a way that the cluster no longer wants."""
        is_unwanted = self.is_paused or (self.is_discovered and not self.search)
        return bool(self.timeout_ms) and (is_unwanted or self._has_outdated_timeout)

    @property
    def _has_outdated_timeout(self) -> bool:
        return self._last_command is not None and self._requested_timeout_s != self.wanted_timeout_s

    @property
    def _can_promise(self) -> bool:
        """Return whether fencing wants to rely on the watchdog, and it is armed for that."""
        is_long_enough = self.fencing_wait_ms < 0 or self.fencing_wait_ms > self.timeout_ms
        is_offered = bool(self.timeout_ms) and not self.is_withdrawn and not self.is_leaving
        return is_offered and is_long_enough

    def decide_promise(self, *, is_lease_fresh: bool) -> None:
        """Begin or end the promise. A fault does not end it, as some node may miss the news."""
        # With an old lease, the deadline that the promise sets may have passed already.
        self._is_promising = self._can_promise and (self._is_promising or is_lease_fresh)

    @property
    def awaits_lease(self) -> bool:
        """Return whether only a fresh lease is missing for the promise."""
        return self._can_promise and not self._is_promising

    @property
    def needs_lease(self) -> bool:
        """Return whether the watchdog is armed, and other nodes may rely on this node's lease."""
        return bool(self.timeout_ms) and (self._is_promising or self._promise.is_binding)

    @property
    def attribute(self) -> str:
        """Return the value of `#watchdog`."""
        # Without a value, the scheduler would move services away as soon as maintenance ends.
        if self._is_dormant:
            return PAUSED
        if not self.timeout_ms or self.is_withdrawn or self.health.fault:
            return ""

        suffix = QUORUM_SUFFIX if self._is_promising else ""
        return f"{self.timeout_ms}{suffix}"

    def next_commands(self, now: Now, *, quorate: bool, feed_until_ms: int | None) -> list[Guard]:
        """Return the commands for the heart, if they have changed: `PET` feeds, `BITE` resets."""
        if self.stops_by_ms is not None and now.ms >= self.stops_by_ms:
            self.stops_by_ms = None
            self._are_stops_overdue = True

        if self._last_command is None:
            self._requested_timeout_s = self.wanted_timeout_s

        if (self._are_stops_overdue or self.is_reset_ordered) and self.timeout_ms:
            return self._command(Watch.BITE)

        # Disarm only once no node believes in the watchdog. Such a node would take over from a
        # daemon that has crashed, or before a longer timeout has passed.
        commands: list[Guard] = []
        must_rearm = self.is_withdrawn or self._has_outdated_timeout
        if must_rearm and quorate and not self._promise.is_believed_armed:
            self.timeout_ms = 0
            self._requested_timeout_s = self.wanted_timeout_s
            commands += self._command(Watch.DISARM)

        self._end_test_if_due(now)
        if self.test_began_ms is not None:
            return self._command(Watch.TEST, feed_until_ms)

        last_watch = self._last_command.watch if self._last_command is not None else Watch.DISARM
        is_feeding = bool(self.timeout_ms) and last_watch in (Watch.PET, Watch.TEST)
        may_arm = quorate and (bool(self.timeout_ms) or not self.is_paused)
        if is_feeding or may_arm:
            commands += self._command(Watch.PET, feed_until_ms)
        elif self.is_paused and last_watch is not Watch.DISARM:
            commands += self._command(Watch.DISARM)  # the heart is still looking for a device
        return commands

    def _end_test_if_due(self, now: Now) -> None:
        """End the test here, because the command that started it may have been killed."""
        if self.device_fault:
            self.cancel_test()
        elif self.test_ends_ms is not None and now.ms >= self.test_ends_ms:
            self.test_began_ms = None
            self.survived_ms = TEST_DURATION * self.timeout_ms

    def expect_stops(self, by_ms: int) -> None:
        """Stop feeding the watchdog at *by_ms*, unless all resources have stopped by then."""
        # A second reason to stop does not postpone the takeover that the first one allows.
        self.stops_by_ms = earlier(self.stops_by_ms, by_ms)

    def on_stops_finished(self, *, has_failed: bool) -> None:
        """Record that all stops have ended. If one has failed, the deadline stays."""
        if not has_failed:
            self.cancel_stop_deadline()
        elif self.stops_by_ms is not None:
            self._has_failed_stop = True

    def cancel_stop_deadline(self) -> None:
        """Call off the reset, because no other node will take over a resource that runs here."""
        self.stops_by_ms = None
        self._are_stops_overdue = False
        self._has_failed_stop = False

    def disarm(self) -> list[Guard]:
        """Disarm the watchdog, because no resource runs here that others could take over."""
        # Stay armed after a failed or overdue stop. Only a reset can still end that resource before
        # it starts elsewhere.
        if self._has_failed_stop or self._are_stops_overdue or self.is_reset_ordered:
            return []
        return [] if self._last_command is None else self._command(Watch.DISARM)

    def _command(self, watch: Watch, feed_until_ms: int | None = None) -> list[Guard]:
        if watch is not Watch.TEST:
            self.cancel_test()

        command = Guard(watch, self.search, self._requested_timeout_s, feed_until_ms or 0)
        if command == self._last_command:
            return []
        self._last_command = command
        return [command]
