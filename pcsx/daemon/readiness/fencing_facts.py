"""Reads what `readiness.fence_readiness` needs to know about the fencing of one node."""

from collections.abc import Collection, Iterator, Mapping

from pcsx.cib.nodes.fence_reach import covering
from pcsx.cib.nodes.fencing import Device
from pcsx.common.fencing_hardware import WATCHDOG_HEALTH, WatchdogHealth
from pcsx.daemon.fencing.known_devices import KnownDevices
from pcsx.daemon.fencing.power_watch import cuts_power
from pcsx.daemon.readiness.fence_evidence import fencing_checksum
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.lease_proof import find_sufficient_lease
from pcsx.daemon.state.readiness_reports import read_fence_evidence
from pcsx.daemon.state.takeover_wait import is_watchdog_usable
from pcsx.daemon.state.watchdog_attribute import PAUSED
from pcsx.readiness.fence_readiness import FenceDeviceFacts, FencingFacts, PastFencing
from pcsx.text.released_texts import NO_POWER


def fencing_facts(
    state: ClusterState,
    known: KnownDevices,
    target: int,
    members: Mapping[int, str],
    broken_devices: Collection[str],
) -> FencingFacts:
    """Return the facts about the fencing of *target* by the online *members* (names by id)."""
    name = state.name_of(target)
    devices = known.devices
    nodes = state.node_table.nodes

    def has_passed_check(device: Device, member: int) -> bool:
        newest = nodes[member].history.newest(device.id)
        return newest is not None and newest.task != "stop" and not newest.rc

    def device_facts(device: Device) -> FenceDeviceFacts:
        metadata = known.metadata_of(device.id)
        unusable = known.unusable_for(device, name)
        may_report_power = metadata is None or cuts_power(device, metadata, name)
        candidates = () if may_report_power else members
        return FenceDeviceFacts(
            covers_target=known.reach_from_any_node(device, name),
            banned=device.banned,
            unusable=unusable.why if unusable else "",
            is_broken=device.id in broken_devices,
            is_sbd=device.is_sbd,
            may_report_power=may_report_power,
            running_on={members[id] for id in candidates if has_passed_check(device, id)},
        )

    # Without configured levels, each device is a level of its own.
    levels = devices.levels_for(name) or tuple((id,) for id in known.devices_on_any_node(name))
    existing = filter(None, (devices.get(id) for level in levels for id in level))
    reports = {member: read_fence_evidence(state, id) or {} for id, member in members.items()}
    evidence = {member: report[name] for member, report in reports.items() if name in report}
    announced = state.watchdog_of(target)
    wanted_ms = devices.watchdog_ms(name)
    # A paused watchdog is armed again when maintenance ends, and nothing fails over until then.
    is_paused = bool(wanted_ms) and announced.value == PAUSED
    attributes = nodes[target].attributes if target in nodes else {}
    watchdog_health = WatchdogHealth.decode(attributes.get(WATCHDOG_HEALTH, ""))
    is_uncovered = not devices.devices or (target in members and not covering(name, devices))
    return FencingFacts(
        target=name,
        # The members that could fence the target.
        executors=[member for id, member in members.items() if id != target],
        levels=levels,
        devices={device.id: device_facts(device) for device in existing},
        are_levels_pending=devices.is_unmatched(name),
        has_watchdog=is_paused or is_watchdog_usable(announced, wanted_ms=wanted_ms),
        is_reported_as_uncovered=is_uncovered,
        evidence=evidence,
        basis=fencing_checksum(known, name) if evidence else "",
        history=[*_past_fencings(state, target)],
        has_lease=find_sufficient_lease(state, target) is not None,
        watchdog_health=watchdog_health if wanted_ms else WatchdogHealth(),
    )


def _past_fencings(state: ClusterState, target: int) -> Iterator[PastFencing]:
    cases = (case for case in state.ledger.fencings.values() if case.target == target)
    for case in sorted(cases, key=lambda case: case.case):
        if case.action != "on" and case.verdict in ("done", "failed"):
            yield PastFencing(
                is_done=case.verdict == "done",
                reason=case.reason,
                devices=tuple(case.device.split(",")),
                was_already_off=NO_POWER.matches(case.reason),
                began_s=case.began_s,
                ended_s=case.ended_s,
                has_restarted=case.lost and state.newest_boot(target) > case.boot,
            )
