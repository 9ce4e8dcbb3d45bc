"""The facts from which `pe.reserve.verdict` computes the reserve.

They come from the log and from the members' reports, so all members have the same ones.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pcsx.cib.fencing import Devices
from pcsx.cib.remote import NodeKind
from pcsx.daemon.member.answers import covering, device_faults
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.reserve_reports import (
    NO_VOTE,
    OWN_FAULTS,
    forecast_of,
    readiness_basis,
    readiness_of,
    report_of,
)
from pcsx.daemon.state.takeover_wait import Takeover, watchdog_wait_ms
from pcsx.pe.reserve.readiness import KINDS
from pcsx.pe.reserve.verdict import Obstacle
from pcsx.pe.reserve.wording import listed
from pcsx.ring.config import WITNESS
from pcsx.ring.quorum import Voters
from pcsx.ring.transport.frames import Reach, ReachReason


def reserve_facts(
    cluster_state: ClusterState, devices: Devices, takeover: Takeover
) -> dict[str, Any]:
    """Return the facts as JSON. *devices* are the fence devices in use."""
    members = [id for id in cluster_state.members if cluster_state.is_shown_online(id)]
    faults = {id: _faults_of(cluster_state, id) for id in members}
    losses = _Losses(cluster_state, devices, takeover, faults)
    reports = readiness_of(cluster_state)
    basis = readiness_basis(cluster_state.ledger.replica.cib)
    return {
        "nodes": [losses.of(id) for id in (*members, *_remote_machines(cluster_state))],
        "faults": {cluster_state.name_of(id): own for id, own in faults.items()},
        "readiness": reports,
        "checked": [name for name, report in reports.items() if report["basis"] == basis],
        "forecast": forecast_of(cluster_state),
    }


def without_details(facts: dict[str, Any], readable: set[str]) -> dict[str, Any]:
    """Return *facts* for a user with limited rights, who may read the elements *readable*.

    Reasons are left out, because they quote parameters and constraints.
    """

    def name(id: str) -> str:
        return id if id in readable else "a resource"

    def bare(report: dict[str, Any]) -> dict[str, Any]:
        files = {
            name(id): {file.partition("=")[0]: checksum for file, checksum in files.items()}
            for id, files in report["files"].items()
            if id in readable
        }
        why = "pcsx cluster check shows the reason to an administrator"
        return {kind: dict.fromkeys(map(name, report[kind]), why) for kind in KINDS} | {
            "files": files,
            "validated": [*map(name, report["validated"])],
        }

    def down(each: dict[str, str]) -> dict[str, str]:
        names = {key: name(each[key]) for key in ("service", "resource")}
        return names | {"why": "no other node can run it"}

    forecast = facts["forecast"]
    if forecast is not None:
        forecast = forecast | {
            "down": {node: [*map(down, found)] for node, found in forecast["down"].items()},
            "idle": {id: "no node can run it" for id in forecast["idle"] if id in readable},
            "failed_devices": sorted(readable.intersection(forecast["failed_devices"])),
        }
    reports = {node: bare(report) for node, report in facts["readiness"].items()}
    return facts | {"readiness": reports, "forecast": forecast}


def _faults_of(cluster_state: ClusterState, id: int) -> dict[str, Any]:
    reach = cluster_state.reach.get(id)
    is_slow = reach is not None and (reach.reach, reach.why) == (Reach.SUSPECT, ReachReason.BRAIN)
    return (report_of(cluster_state, id, OWN_FAULTS) or {}) | {"slow": is_slow}


def _remote_machines(cluster_state: ClusterState) -> Iterator[int]:
    for remote in cluster_state.remotes:
        implied = cluster_state.implied.get(remote.name)
        known = cluster_state.node_table.nodes.get(remote.id)
        if implied and implied.kind is NodeKind.REMOTE and known and known.present:
            yield remote.id


class _Losses:
    """Finds out whether the others have quorum without a node, and how they can fence it."""

    def __init__(
        self,
        cluster_state: ClusterState,
        devices: Devices,
        takeover: Takeover,
        faults: dict[int, dict[str, Any]],
    ) -> None:
        self._cluster_state, self._devices, self._takeover = cluster_state, devices, takeover
        self._faults, self._voters = faults, Voters(cluster_state.config)
        self._device_faults = [*device_faults(cluster_state)]
        nodes = cluster_state.node_table.nodes
        self._unable = {
            id
            for id, own in faults.items()
            if own.get("disk") or own["slow"] or NO_VOTE in nodes[id].attributes
        }

    def of(self, id: int) -> dict[str, Any]:
        """Return the facts about the loss of *id*. All devices of one of `fence_ways` must work."""
        state = self._cluster_state
        name = state.name_of(id)
        ways = self._fence_ways(id) if state.fencing else []
        obstacle = self._of_quorum(id) or self._of_recovery(id, ways)
        return {
            "name": name,
            "remote": id not in self._faults,
            "obstacle": obstacle and [obstacle.why, obstacle.next],
            "fence_ways": ways,
            "faulty_devices": [f["device"] for f in self._device_faults if f["node"] == name],
        }

    def _of_quorum(self, id: int) -> Obstacle | None:
        state = self._cluster_state
        others = self._faults.keys() - {id}
        if not state.quorum.quorate:
            return Obstacle("there is no quorum")
        if not others:
            return Obstacle("no other node is online")
        able = others - self._unable
        if any(not self._faults[each].get("witness") for each in able):
            able.add(WITNESS)
        if self._has_quorum(able):
            return None
        if not self._has_quorum(others | {WITNESS}):
            is_whole = all(each in self._faults for each in self._voters.ids if each != WITNESS)
            why = "the other nodes have too few votes for quorum"
            return Obstacle(why, "pcsx quorum status" if is_whole else "")
        silent = [state.name_of(each) for each in sorted(others & self._unable)]
        silent += ["the witness"] * (self._voters.has_witness and WITNESS not in able)
        return Obstacle(f"quorum is lost: {listed(silent)} cannot vote", "pcsx quorum status")

    def _has_quorum(self, nodes: set[int]) -> bool:
        """Return whether *nodes* can go on; one node of a pair does by the solo rule."""
        return self._voters.have_quorum(nodes) or not nodes.isdisjoint(self._voters.pair)

    def _of_recovery(self, id: int, ways: list[list[str]]) -> Obstacle | None:
        state, is_member = self._cluster_state, id in self._faults
        if state.options.maintenance_mode:
            return Obstacle("nothing is recovered while the cluster is in maintenance")
        if state.fencing and not ways:
            has_line = not self._devices.devices or (
                is_member and not covering(state.name_of(id), self._devices)
            )
            why = "it cannot be fenced, because no other node has a device for it"
            return Obstacle(why, "" if has_line else "pcsx stonith config")
        if state.fencing or not is_member:
            return None
        if id in self._voters.pair:
            waits = state.freezes_alone
        else:
            waits = self._takeover.needs_confirmation(id, state.node_table.nodes.get(id))
        why = "its services start elsewhere only when you confirm that it is off"
        return Obstacle(why) if waits else None

    def _fence_ways(self, id: int) -> list[list[str]]:
        """Return the levels of devices that can fence *id*. Its watchdog needs no device."""
        state, devices = self._cluster_state, self._devices
        name = state.name_of(id)
        others = {state.name_of(each) for each in self._faults if each != id}
        usable = [each.id for each in covering(name, devices) if others.difference(each.banned)]
        levels = devices.levels_for(name) or [(device,) for device in usable]
        ways = [list(level) for level in levels if all(map(devices.get, level))]
        known, wanted_ms = state.node_table.nodes.get(id), devices.watchdog_ms(name)
        bites = watchdog_wait_ms(known, wanted_ms=wanted_ms, keep_ms=0) is not None
        return [*ways, []] if bites else ways
