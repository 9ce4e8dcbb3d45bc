"""Decides when this node's watchdog is fed, and what other nodes may conclude from it.

The watchdog is armed when this run of the daemon first has quorum. If the daemon crashes while the
node is cut off, the watchdog resets the machine, whatever starts after the crash. It also resets
the machine:

- if the brain process hangs (the heart process, which feeds the watchdog, checks that);
- if stops that other nodes rely on fail or are late;
- on loss of quorum, where fencing relies on the watchdog.

The node attribute `#watchdog` tells the other nodes what they can rely on. It is the timeout in ms,
followed by `:quorum` if this node resets itself on loss of quorum, as in `10000:quorum`. It is
empty while the device has a fault, which nodes of any release understand.

A watchdog in `pcsx.toml` is always armed. Any other is armed only while the cluster asks for it.
"""

from __future__ import annotations

from typing import Final

from pcsx.common.fencing_hardware import WatchdogFault, WatchdogHealth, WatchdogSearch
from pcsx.common.watchdog_tests import TEST_DURATION, WatchdogTest, WatchdogVerdict
from pcsx.daemon.state.node_states import WATCHDOG
from pcsx.ring.transport.frames import Armed, Guard, Watch
from pcsx.values import Now

QUORUM_SUFFIX: Final = ":quorum"


class WatchdogPolicy:
    """Decides when this node must stop feeding its own watchdog."""

    def __init__(self) -> None:
        self.timeout_ms = 0
        """The timeout of the armed watchdog in ms; 0 if it is not armed."""
        self.search = WatchdogSearch.NONE
        self.is_discovered = False
        """Whether the watchdog was armed because of `search`."""
        self.driver = ""
        self.device_fault = WatchdogFault.NONE
        self.last_test: WatchdogTest | None = None
        self.test_began_ms: int | None = None
        """When feeding stopped for the test that is running."""
        self._is_announced = False
        """Whether another node may still believe that the watchdog is armed."""
        self.stops_by_ms: int | None = None
        """When all ordered stops must be done, in ms; None: no stops are under way."""
        self.has_failed_stop = False
        """Whether a resource that had to be stopped may still be running, so the node must reset.
        """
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

    @property
    def test_ends_ms(self) -> int | None:
        """Return when feeding resumes, because the watchdog has not fired in its test."""
        if self.test_began_ms is None:
            return None
        return self.test_began_ms + TEST_DURATION * self.timeout_ms

    @property
    def _is_offered(self) -> bool:
        """Return whether other nodes may count on a reset by the watchdog."""
        return bool(self.timeout_ms) and not self.is_withdrawn and not self.health.fault

    @property
    def is_withdrawn(self) -> bool:
        """Return whether the watchdog is still armed, although the cluster no longer wants it."""
        return bool(self.timeout_ms) and self.is_discovered and not self.search

    def set_fencing_reliance(self, wanted_ms: int, *, pair: bool) -> None:
        """Record whether fencing relies on the watchdog; *wanted_ms* is `stonith-watchdog-timeout`.

        The value 0 means no, and a negative one lets the node choose the timeout. A two-node
        cluster never relies on it: if the link failed, both nodes would reset themselves.
        """
        is_long_enough = wanted_ms < 0 or wanted_ms > self.timeout_ms
        self._is_relied_on = bool(wanted_ms) and not pair and self._is_offered and is_long_enough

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
        if not self._is_offered:
            return WATCHDOG, ""
        suffix = QUORUM_SUFFIX if self._is_relied_on else ""
        return WATCHDOG, f"{self.timeout_ms}{suffix}"

    def next_commands(self, now: Now, *, quorate: bool) -> list[Guard]:
        """Return the command for the heart, if it has changed: `PET` feeds, `BITE` resets."""
        is_late = self.stops_by_ms is not None and now.ms >= self.stops_by_ms
        self.has_failed_stop = self.has_failed_stop or is_late
        if self.stops_by_ms is not None and self.has_failed_stop:
            self.stops_by_ms = None
        # The others rely on the old value until all have received the new one.
        must_reset = self.has_failed_stop or (
            (self._is_relied_on or self._may_peers_rely) and not quorate
        )
        if must_reset and self.timeout_ms:
            return self._command(Watch.BITE)
        # Nodes that believe in the watchdog would take over from a daemon that has crashed.
        if self.is_withdrawn and quorate and not self._is_announced:
            self.timeout_ms = 0
            return self._command(Watch.DISARM)

        # The command that started a test may have been killed, so the node ends it.
        if self.test_ends_ms is not None:
            if now.ms < self.test_ends_ms and not self.device_fault:
                return self._command(Watch.TEST)
            self.test_began_ms = None

        was_testing = self._last_command is not None and self._last_command.watch is Watch.TEST
        return self._command(Watch.PET) if quorate or was_testing else []

    def on_resumed(self) -> None:
        """Record that this node executes the DC's orders again, after it had lost quorum."""
        self.stops_by_ms = None
        # Nobody has relied on a reset, so a watchdog that is armed later must not make up for it.
        if not self.timeout_ms:
            self.has_failed_stop = False

    def disarm(self) -> list[Guard]:
        """Disarm the watchdog, because no resource runs here that others could take over."""
        return (
            []
            if self.has_failed_stop or self._last_command is None
            else self._command(Watch.DISARM)
        )

    def _command(self, watch: Watch) -> list[Guard]:
        if watch is not Watch.TEST:
            self.test_began_ms = None

        command = Guard(watch, self.search)
        if command == self._last_command:
            return []
        self._last_command = command
        return [command]
