"""Decides when this node's watchdog is fed, and what other nodes may conclude from it.

The watchdog is armed when this run of the daemon first has quorum. If the daemon crashes while the
node is cut off, the watchdog resets the machine, whatever starts after the crash. It also resets
the machine:

- if the brain process hangs (the heart process, which feeds the watchdog, checks that);
- if resources that other nodes are about to take over have not stopped;
- on loss of quorum, where fencing relies on the watchdog.

The node attribute `#watchdog` tells the other nodes what they can rely on. It is the timeout in ms,
followed by `:quorum` if this node resets itself on loss of quorum, as in `10000:quorum`. It is
empty while the device has a fault, which nodes of any release understand.

A watchdog in `pcsx.toml` is always armed. Any other is armed only while the cluster asks for it.
When the cluster asks for another timeout, the watchdog is withdrawn, disarmed and armed again.
"""

from __future__ import annotations

from pcsx.common.fencing_hardware import WatchdogFault, WatchdogHealth, WatchdogSearch
from pcsx.common.watchdog_tests import TEST_DURATION, WatchdogTest, WatchdogVerdict
from pcsx.daemon.state.node_states import WATCHDOG
from pcsx.daemon.state.watchdog_attribute import QUORUM_SUFFIX
from pcsx.ring.transport.frames import Armed, Guard, Watch
from pcsx.values import Now, earlier


class WatchdogPolicy:
    """Decides when this node must stop feeding its own watchdog."""

    def __init__(self) -> None:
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

        self._is_announced = False
        """Whether another node may still believe that the watchdog is armed."""

        self.stops_by_ms: int | None = None
        """When feeding ends unless all resources have stopped, in ms; None: no such deadline."""
        self._are_stops_overdue = False
        self._has_failed_stop = False
        """Whether a resource that had to be stopped may still be running."""

        self._is_relied_on = False
        self._may_peers_rely = False
        """Whether another node may still have an attribute value that ends in `:quorum`."""
        self._last_command: Guard | None = None

    def on_armed(self, report: Armed) -> None:
        """Record the heart's *report* about the device."""
        self.timeout_ms = report.timeout_ms
        self.is_discovered = report.is_discovered
        self.driver = report.driver
        self.device_fault = report.fault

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
        is_unwanted = self.is_discovered and not self.search
        return bool(self.timeout_ms) and (is_unwanted or self._has_outdated_timeout)

    @property
    def _has_outdated_timeout(self) -> bool:
        return self._last_command is not None and self._requested_timeout_s != self.wanted_timeout_s

    def set_fencing_reliance(self, wanted_ms: int, *, pair: bool) -> None:
        """Record whether fencing relies on the watchdog; *wanted_ms* is `stonith-watchdog-timeout`.

        The value 0 means no, and a negative one lets the node choose the timeout. A two-node
        cluster never relies on it: if the link failed, both nodes would reset themselves.
        """
        is_long_enough = wanted_ms < 0 or wanted_ms > self.timeout_ms
        is_offered = bool(self.timeout_ms) and not self.is_withdrawn

        # A fault does not end the reset on loss of quorum. Some node may have missed the news.
        self._is_relied_on = bool(wanted_ms) and not pair and is_offered and is_long_enough

    def on_attribute_sent(self, value: str) -> None:
        """Record that *value* is being sent as this node's attribute.

        Other nodes may receive it, and rely on it, before its delivery is confirmed here.
        """
        self._may_peers_rely = self._may_peers_rely or value.endswith(QUORUM_SUFFIX)
        self._is_announced = self._is_announced or bool(value)

    def on_attribute_delivered(self, value: str) -> None:
        """Record the attribute *value* that all other nodes have received."""
        self._may_peers_rely = value.endswith(QUORUM_SUFFIX)
        self._is_announced = bool(value)

    @property
    def attribute(self) -> tuple[str, str]:
        """Return the node attribute for the others; its value is empty unless a watchdog works."""
        if not self.timeout_ms or self.is_withdrawn or self.health.fault:
            return WATCHDOG, ""
        suffix = QUORUM_SUFFIX if self._is_relied_on else ""
        return WATCHDOG, f"{self.timeout_ms}{suffix}"

    def next_commands(self, now: Now, *, quorate: bool) -> list[Guard]:
        """Return the command for the heart, if it has changed: `PET` feeds, `BITE` resets."""
        if self.stops_by_ms is not None and now.ms >= self.stops_by_ms:
            self.stops_by_ms = None
            self._are_stops_overdue = True

        if self._last_command is None:
            self._requested_timeout_s = self.wanted_timeout_s

        # Reset on loss of quorum also while a withdrawal is on its way, because the others rely on
        # the old attribute value until all have received the new one.
        is_reset_expected = self._is_relied_on or self._may_peers_rely
        must_reset = self._are_stops_overdue or (is_reset_expected and not quorate)
        if must_reset and self.timeout_ms:
            return self._command(Watch.BITE)

        # Change the timeout only once no node knows the old one. A node that still knew a shorter
        # timeout would take over before the reset.
        if self._has_outdated_timeout and quorate and not self._is_announced:
            self.timeout_ms = 0
            self._requested_timeout_s = self.wanted_timeout_s
            return [*self._command(Watch.DISARM), *self._command(Watch.PET)]

        # Disarm only once no node believes in the watchdog. Such a node would take over from a
        # daemon that has crashed.
        if self.is_withdrawn and quorate and not self._is_announced:
            self.timeout_ms = 0
            return self._command(Watch.DISARM)

        self._end_test_if_due(now)
        if self.test_began_ms is not None:
            return self._command(Watch.TEST)

        was_testing = self._last_command is not None and self._last_command.watch is Watch.TEST
        return self._command(Watch.PET) if quorate or was_testing else []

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
        if self._has_failed_stop or self._are_stops_overdue:
            return []
        return [] if self._last_command is None else self._command(Watch.DISARM)

    def _command(self, watch: Watch) -> list[Guard]:
        if watch is not Watch.TEST:
            self.cancel_test()

        command = Guard(watch, self.search, self._requested_timeout_s)
        if command == self._last_command:
            return []
        self._last_command = command
        return [command]
