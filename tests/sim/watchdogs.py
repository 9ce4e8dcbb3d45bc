"""The machines' watchdogs, and the ways in which they go wrong.

A device counts down whatever becomes of the daemon. Its driver takes one call at a time. A device
that has lost its timer is replaced by the heart's own reset. Nothing is promised if the heart
stops as well, so such a device fires after all once its heart is dead or hung.
"""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from random import Random
from typing import Final

from pcsx.common.fencing_hardware import FencingHardware
from pcsx.readiness.watchdogs import check_watchdog
from pcsx.ring.transport.heart_port import (
    ArmWatchdog,
    DisarmWatchdog,
    PetWatchdog,
    WatchdogArmed,
    WatchdogPetted,
)
from tests.sim.machine import Machine
lazy from tests.sim.cluster import Cluster

RECHECK_MS: Final = 100


@dataclass
class Device:
    """One machine's watchdog. `Machine.watchdog_fires_ms` is when it fires."""

    timeout_ms: int = 0
    armed_in_boot: int = 0
    busy_until_ms: int = 0
    """Until when calls block, behind an earlier call or a silent BMC."""
    fails_until_ms: int = 0
    """Until when arming and feeding fail."""
    has_lost_timer: bool = False
    """Whether it has stopped counting until the next successful feed."""
    has_holder: bool = True
    """Whether another process keeps it open when the daemon dies (`system/watchdog_holder.py`)."""
    fires_after: float | None = None
    """The part of its timeout after which it fires, if that differs from the other machines'."""


class Watchdogs:
    """Carries out the hearts' calls to their watchdogs."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self._cluster = cluster
        self._chance = Random(f"watchdogs {seed}")
        self.devices: dict[int, Device] = defaultdict(Device)

    def hardware_of(self, machine: Machine) -> FencingHardware:
        """Return what *machine* has for fencing."""
        default = {"watchdog": "/dev/sim"} if self._cluster.watchdog_ms else {}
        return self._cluster.hardware.get(machine.id, default)

    def repair(self) -> None:
        """End the faults of all devices. Calls that are blocked still take their time."""
        for device in self.devices.values():
            device.fails_until_ms = 0
            device.fires_after = None

    def call(self, machine: Machine, call: ArmWatchdog | PetWatchdog | DisarmWatchdog) -> None:
        """Carry out *call* once the driver is ready for it."""
        match call:
            case ArmWatchdog():
                self._enqueue(machine, lambda: self._arm(machine, call))
            case PetWatchdog():
                self._enqueue(machine, lambda: self._feed(machine))
            case DisarmWatchdog():
                self._enqueue(machine, lambda: self._disarm(machine))

    def on_daemon_exit(self, machine: Machine) -> None:
        """Feed an armed device whose last descriptor the daemon had, as Linux does at the close."""
        device = self.devices[machine.id]
        is_open = machine.watchdog_fires_ms is not None and device.armed_in_boot == machine.boots
        if is_open and not device.has_holder:
            self._restart_timer(machine)

    def _enqueue(self, machine: Machine, act: Callable[[], None]) -> None:
        cluster = self._cluster
        device = self.devices[machine.id]
        done_ms = max(cluster.now_ms, device.busy_until_ms)
        if cluster.faults.watchdog_call_ms is not None:
            done_ms += self._chance.randint(*cluster.faults.watchdog_call_ms)

        if done_ms == cluster.now_ms:
            act()
            return
        device.busy_until_ms = done_ms + 1
        cluster._schedule_call(machine, done_ms - cluster.now_ms, act, "heart")

    def _arm(self, machine: Machine, call: ArmWatchdog) -> None:
        cluster = self._cluster
        device = self.devices[machine.id]
        is_discovered = cluster.discovers_watchdogs

        is_missing = any(check_watchdog("", self.hardware_of(machine), call.search))
        if not cluster.watchdog_ms or (is_discovered and (is_missing or not call.search)):
            cluster._step_heart(machine, WatchdogArmed(0))
            return
        if cluster.now_ms < device.fails_until_ms:
            cluster._step_heart(machine, WatchdogArmed(0, is_discovered, has_failed=True))
            return

        device.timeout_ms = 1000 * call.timeout_s or cluster.watchdog_ms
        device.armed_in_boot = machine.boots
        self._restart_timer(machine)
        cluster._step_heart(machine, WatchdogArmed(device.timeout_ms, is_discovered))

    def _feed(self, machine: Machine) -> None:
        if self._cluster.now_ms < self.devices[machine.id].fails_until_ms:
            self._cluster._step_heart(machine, WatchdogPetted("Input/output error"))
            return

        self._restart_timer(machine)
        self._cluster._step_heart(machine, WatchdogPetted())

    def _disarm(self, machine: Machine) -> None:
        machine.watchdog_fires_ms = None

    def _restart_timer(self, machine: Machine) -> None:
        cluster = self._cluster
        device = self.devices[machine.id]
        device.has_lost_timer = False
        delay_ms = int(device.timeout_ms * (device.fires_after or cluster.faults.watchdog_fires))

        # A check that is already scheduled serves for any later time.
        if (
            machine.watchdog_fires_ms is None
            or cluster.now_ms + delay_ms < machine.watchdog_fires_ms
        ):
            cluster.at(delay_ms, lambda: self._fire_if_due(machine))
        machine.watchdog_fires_ms = cluster.now_ms + delay_ms

    def _fire_if_due(self, machine: Machine) -> None:
        cluster = self._cluster
        if machine.watchdog_fires_ms is None:
            return
        if cluster.now_ms < machine.watchdog_fires_ms:
            cluster.at(
                machine.watchdog_fires_ms - cluster.now_ms, lambda: self._fire_if_due(machine)
            )
            return

        device = self.devices[machine.id]
        is_heart_hung = machine.held_ms("heart") > cluster.now_ms
        if device.has_lost_timer and machine.boots == device.armed_in_boot and not is_heart_hung:
            cluster.at(RECHECK_MS, lambda: self._fire_if_due(machine))
            return

        cluster.log_line(machine, "sim", "the watchdog bites")
        cluster.power_off(machine.id)
