"""Reads the evidence about virtual IPs from the members' attributes and the log, and judges it.

All members compute the same verdicts. `readiness/reachability.py` has the rules.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.node_states import NodeHistory
from pcsx.daemon.state.readiness_reports import REPORT_PREFIX, readiness_basis, readiness_of
from pcsx.readiness.endpoints import merge_endpoints
from pcsx.readiness.model import AddressReach, Endpoint
from pcsx.readiness.reachability import (
    Observations,
    ReachResult,
    ReachVerdict,
    Silence,
    is_success,
    judge_reach,
)
from pcsx.text.json_input import json_value
from pcsx.text.typed_json import decode

RESULT_PREFIX: Final = f"{REPORT_PREFIX}reach-"
"""The attributes with a member's `ReachResult` for each virtual IP."""
LEGACY_PREFIX: Final = f"{REPORT_PREFIX}ports-"
"""The same in release 0.6: the holder, `ADDRESS,PORT,...`, and a port that has stopped answering.

Any value proves to that release that the ports have answered.
"""


def encode_result(result: ReachResult) -> str:
    """Return *result* as the value of an attribute."""
    return json.dumps(result, separators=(",", ":"))


def encode_legacy_result(result: ReachResult, endpoint: Endpoint) -> str:
    """Return *result* for the members that run release 0.6."""
    if not endpoint.ports or not is_success(result.known_ports, endpoint.ports):
        return ""

    words = f"{result.holder} {','.join((endpoint.address, *map(str, endpoint.ports)))}"
    closed_ports = [port for port in endpoint.ports if port not in result.open_ports]
    if closed_ports and result.silence >= Silence.LONG:
        return f"{words} {closed_ports[0]}"
    return words if result.has_reached else ""


@lru_cache(maxsize=1024)
def _decode_result(text: str) -> ReachResult | None:
    try:
        return decode(ReachResult, json_value(text))
    except ValueError:  # any resource agent can overwrite the attribute
        return None


def _decode_legacy_result(text: str) -> ReachResult | None:
    try:
        holder, key, *closed = text.split()
        address, *numbers = key.split(",")
        ports = tuple(map(int, numbers))
        open_ports = tuple(port for port in ports if str(port) not in closed)
        silence = Silence.LONG if closed else Silence.NONE
        return ReachResult(int(holder), address, open_ports, silence, not closed, ports)
    except ValueError:
        return None


def read_result(node: int, attributes: Mapping[str, str], id: str) -> ReachResult | None:
    """Return the result for the virtual IP *id* in the *attributes* of *node*, if it has one."""
    if text := attributes.get(RESULT_PREFIX + id):
        return _decode_result(text)
    if not (text := attributes.get(LEGACY_PREFIX + id)):
        return None

    result = _decode_legacy_result(text)
    is_own = result is not None and result.holder == node
    return result._replace(known_ports=()) if result and is_own else result


def find_holder(state: ClusterState, id: str) -> int:
    """Return the only node that has the virtual IP *id*, or 0."""
    nodes = state.node_table.nodes.items()
    holders = [number for number, node in nodes if node.present and node.history.may_run(id)]
    return holders[0] if len(holders) == 1 else 0


def _are_running(history: NodeHistory, ids: Iterable[str]) -> bool:
    """Return whether each of the primitives *ids*, or one of its instances, is running."""
    for id in ids:
        if history.is_running(id):
            continue
        instances = (name for name in history.resources if name.startswith(f"{id}:"))
        if not any(map(history.is_running, instances)):
            return False
    return True


class ReachReports:
    """The endpoints in the members' present readiness reports, and their verdicts."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._reports = readiness_of(state)
        basis = readiness_basis(state.ledger.replica.cib)
        self.endpoints = merge_endpoints(self._reports.values(), basis)

    def judge(self, id: str) -> ReachVerdict:
        """Return the verdict on the virtual IP *id*, which must be one of the `endpoints`."""
        state = self._state
        nodes = state.node_table.nodes
        endpoint = self.endpoints[id]
        stored = state.ledger.reach_records.get(endpoint.address)

        results = {}
        for number in sorted(state.members):
            is_online = state.is_online(number)
            if is_online and (result := read_result(number, nodes[number].attributes, id)):
                results[number] = result

        holder = find_holder(state, id)
        is_running = bool(holder) and _are_running(nodes[holder].history, endpoint.resources)
        known_ports = {port for result in results.values() for port in result.known_ports}
        # Release 0.6 probes no address without a port, and reports only once all ports answer.
        can_legacy_probe = bool(endpoint.ports) and known_ports.issuperset(endpoint.ports)
        standbys = []
        for number in state.members:
            report = self._reports.get(state.name_of(number))
            if report is None or number == holder or not state.is_online(number):
                continue
            is_legacy = "endpoints" not in report
            if id in report.get("endpoints", ()) or (is_legacy and can_legacy_probe):
                standbys.append(number)

        seen = Observations(holder, is_running, standbys, results)
        return judge_reach(id, endpoint, stored, seen)


def reachability_of(state: ClusterState) -> dict[str, AddressReach]:
    """Return the verdict on each virtual IP, for clients."""
    reports = ReachReports(state)
    addresses = {}
    for id, endpoint in reports.endpoints.items():
        verdict = reports.judge(id)
        holder = find_holder(state, id)
        failed_nodes = filter(state.config.has, verdict.record.failed_nodes)
        addresses[id] = AddressReach(
            address=endpoint.address,
            resources=[*endpoint.resources],
            node=state.name_of(holder) if holder else "",
            state=verdict.state,
            was_reached=bool(verdict.record.known_ports),
            port=verdict.closed_port,
            tried_from=[*map(state.name_of, verdict.tried_from)],
            failed_on=[*map(state.name_of, failed_nodes)],
            is_clients_only=endpoint.is_clients_only,
            is_slow=endpoint.is_slow,
        )
    return addresses
