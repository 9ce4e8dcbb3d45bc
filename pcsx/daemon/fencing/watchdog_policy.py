"""Decides when this node's watchdog is fed, and what other nodes may conclude from it.

The watchdog is armed when this run of the daemon first has quorum. If the daemon crashes while the
node is cut off, the watchdog resets the machine, whatever starts after the crash. It also resets
the machine:

- if the brain process hangs (the heart process, which feeds the watchdog, checks that);
- if stops that other nodes rely on fail or are late;
- on loss of quorum, where fencing relies on the watchdog.

The node attribute `#watchdog` tells the other nodes what they can rely on. It is the timeout in ms,
followed by `:quorum` if this node resets itself on loss of quorum, as in `10000:quorum`.

A watchdog in `pcsx.toml` is always armed. Any other is armed only while the cluster asks for it.
"""

from __future__ import annotations

from typing import Final

from pcsx.common.fencing_hardware import WatchdogSearch
from pcsx.daemon.state.node_states import WATCHDOG
from pcsx.ring.transport.frames import Guard, Watch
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
        is_offered = bool(self.timeout_ms) and not self.is_withdrawn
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
        """Return the node attribute for the others; its value is empty if no watchdog is armed."""
        if not self.timeout_ms or self.is_withdrawn:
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
        return self._command(Watch.PET) if quorate else []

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
        command = Guard(watch, self.search)
        if command == self._last_command:
            return []
        self._last_command = command
        return [command]
