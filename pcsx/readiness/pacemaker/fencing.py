"""Tell `FenceGrader` which devices Pacemaker's fencer would use, and whether SBD would work.

Unlike pcsx, that fencer ignores the case of host names, runs every cluster-glue plugin, and does
not use a device on a node where its location score is negative or missing.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from pcsx.cib.nodes.fence_reach import configured_host_check, is_configured_for, static_names
from pcsx.cib.nodes.fencing import WATCHDOG_AGENT, Device, devices_of
from pcsx.common.assessment import Assessment, Grade
from pcsx.pe.model import Role, WorkingSet
from pcsx.pe.read.parameters import params_of
from pcsx.readiness.candidates import Candidates
from pcsx.readiness.fence_readiness import FenceDeviceFacts, FenceGrader, FencingFacts
from pcsx.readiness.shared_switches import find_shared_switches

_SBD_COMMAND: Final = "pcsx stonith sbd status"
_CRASH_DETECTORS: Final = ("fence_kdump", "external/kdumpcheck")
NOT_QUERIED: Final = Assessment(Grade.UNCHECKABLE, "fencing was not tested")


class SbdDaemonConfig(NamedTuple):
    """The settings of the sbd daemon on one node."""

    disks: tuple[str, ...]
    watchdog_timeout_s: int


class FenceFailure(NamedTuple):
    """Pacemaker's last attempt to fence *target*, which has failed. Its *time* may be empty."""

    target: str
    time: str

    @property
    def text(self) -> str:
        """The failure as a clause."""
        when = f" at {self.time}" if self.time else ""
        return f"Pacemaker's last attempt to fence {self.target} failed{when}"


class PacemakerFencing:
    """The fencing of the cluster *work*. The *broken* devices cannot start on any node."""

    def __init__(
        self,
        work: WorkingSet,
        broken: Collection[str],
        sbd: SbdDaemonConfig | None,
        missing_agents: Collection[tuple[str, str]],
    ) -> None:
        self._options = work.options
        self._broken = broken
        self._sbd = sbd
        self._missing_agents = missing_agents
        self.devices = tuple(_registered_devices(work))
        self._config = replace(devices_of(work.cib.cib, work.wall), devices=self.devices)
        self._failed_starts = {
            (failure.rsc.base_id, failure.node.name)
            for failure in work.failures
            if failure.operation.task == "start" and failure.node not in failure.rsc.active
        }
        # A report may have stars in place of all addresses.
        addressed = (d for d in self.devices if "*" not in d.param("ip") + d.param("ipaddr"))
        self._shared = find_shared_switches(
            replace(self._config, devices=tuple(addressed)), [node.name for node in work.nodes]
        )

    @property
    def is_diskless_sbd(self) -> bool:
        """Whether sbd is running with nothing but a watchdog."""
        if not self._options.have_watchdog:
            return False
        if self._sbd is not None:
            return not self._sbd.disks
        return bool(self._options.watchdog_timeout_ms) and not any(d.is_sbd for d in self.devices)

    def assess(self, target: str, executors: Sequence[str]) -> Assessment:
        """Return how certain it is that one of the members *executors* can fence *target*."""
        devices = {d.id: self._describe(d, target, executors) for d in self.devices}
        levels = self._config.levels_for(target)
        shared = next((why for nodes, why in self._shared.items() if target in nodes), "")
        grader = grader_for(target, executors, levels, devices, shared)
        assessment = grader.assess()
        usable = grader.usable_levels
        if assessment.grade is not Grade.FAILS:
            disk_devices = [id for id in usable[0] if devices[id].is_sbd]
            return self._assess_disks(disk_devices[0]) if disk_devices else NOT_QUERIED
        # The fencer falls back on the watchdog only if no device claims the node.
        tries_watchdog = any("watchdog" in level for level in levels) or not (levels or usable)
        if self._options.have_watchdog and tries_watchdog:
            return self._assess_watchdog(target, assessment)
        return assessment

    def first_level(self, target: str, executors: Sequence[str]) -> list[Device]:
        """Return the devices that *executors* would use first to fence *target*, if any."""
        facts = {device.id: self._describe(device, target, executors) for device in self.devices}
        usable = grader_for(target, executors, self._config.levels_for(target), facts).usable_levels
        devices = {device.id: device for device in self.devices}
        return [devices[id] for id in usable[0]] if usable else []

    def _describe(self, device: Device, target: str, executors: Sequence[str]) -> FenceDeviceFacts:
        covers_target = is_configured_for(device, target)
        if configured_host_check(device) == "static-list":
            covers_target = target.lower() in map(str.lower, static_names(device))
        users = {(device.id, node) for node in executors if node not in device.banned}
        unusable = "it only detects a kernel crash" if device.agent in _CRASH_DETECTORS else ""
        if users and all((device.agent, node) in self._missing_agents for _, node in users):
            unusable = f"{device.agent} is not installed on {min(users)[1]}"
        return FenceDeviceFacts(
            covers_target,
            device.banned,
            unusable,
            is_broken=device.id in self._broken or users <= self._failed_starts,
            is_sbd=device.is_sbd,
            may_report_power=True,
            running_on=(),
        )

    def _assess_disks(self, device: str) -> Assessment:
        if self._sbd is not None and not self._sbd.disks:
            why = f"{device} fences through a disk, but SBD_DEVICE is not set"
            return Assessment(Grade.SUSPECT, why, _SBD_COMMAND)
        if self._sbd is not None and not self._options.have_watchdog:
            why = f"{device} needs sbd, which Pacemaker has not found running (have-watchdog)"
            return Assessment(Grade.SUSPECT, why, _SBD_COMMAND)
        return NOT_QUERIED

    def _assess_watchdog(self, target: str, without_it: Assessment) -> Assessment:
        watchdog_s = self._sbd.watchdog_timeout_s if self._sbd else 0
        command = f"pcsx property set stonith-watchdog-timeout={2 * watchdog_s or 'SECONDS'}"
        if not self._options.watchdog_timeout_ms and not self.devices:
            why = "there is no fence device, and stonith-watchdog-timeout is not set"
            return Assessment(Grade.FAILS, why, command)
        if not (wait_ms := self._config.watchdog_ms(target)):
            return without_it
        if 0 < wait_ms <= watchdog_s * 1000:
            why = f"stonith-watchdog-timeout does not exceed SBD_WATCHDOG_TIMEOUT ({watchdog_s} s)"
            return Assessment(Grade.SUSPECT, why, command)
        return NOT_QUERIED


def grader_for(
    target: str,
    executors: Sequence[str],
    levels: Sequence[tuple[str, ...]],
    devices: Mapping[str, FenceDeviceFacts],
    shared_switch: str = "",
) -> FenceGrader:
    """Return a grader that has only the configuration, and no result of any device."""
    covering = [(id,) for id, device in devices.items() if device.covers_target is not False]
    facts = FencingFacts(
        target,
        executors,
        levels or covering,
        devices,
        are_levels_pending=False,
        has_watchdog=False,
        is_reported_as_uncovered=False,
        evidence={},
        basis="",
        history=(),
        shared_switch=shared_switch,
    )
    return FenceGrader(facts)


def _registered_devices(work: WorkingSet) -> Iterator[Device]:
    candidates = Candidates(work.cib.cib, work.wall)
    for id, rsc in candidates.primitives.items():
        if not rsc.is_fence_device or rsc.target_role == Role.STOPPED:
            continue
        # Stickiness counts too, so a node on which the device is running can use it.
        hosts = {node.name for instance in work.by_base_id.get(id, ()) for node in instance.active}
        banned = (
            node.name
            for node in candidates.work.nodes
            if min(rsc.allowed.get(node, -1), rsc.top.allowed.get(node, 0)) < 0
            if node.name not in hosts
        )
        params = params_of(candidates.work, rsc, None)
        if rsc.agent[2] != WATCHDOG_AGENT:
            yield Device(id, rsc.agent[2], tuple(sorted(params.items())), banned=tuple(banned))
