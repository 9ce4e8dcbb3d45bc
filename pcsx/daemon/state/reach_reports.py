"""Reads the evidence about virtual IPs from the members' attributes and the log, and judges it.

All members compute the same verdicts. `readiness/reachability.py` has the rules.
"""

import json
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from pcsx.common.readiness_model import AddressReach
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.node_states import NodeHistory
from pcsx.daemon.state.readiness_reports import REPORT_PREFIX, readiness_basis, readiness_of
from pcsx.readiness.endpoints import merge_endpoints
from pcsx.readiness.reachability import (
    Observations,
    ReachResult,
    ReachVerdict,
    judge_reach,
)
from pcsx.text.json_input import json_value
from pcsx.text.typed_json import decode

RESULT_PREFIX: Final = f"{REPORT_PREFIX}reach-"
"""The attributes with a member's `ReachResult` for each virtual IP."""


def encode_result(result: ReachResult) -> str:
    """Return *result* as the value of an attribute."""
    return json.dumps(result, separators=(",", ":"))


@lru_cache(maxsize=1024)
def _decode_result(text: str) -> ReachResult | None:
    try:
        return decode(ReachResult, json_value(text))
    except ValueError:  # any resource agent can overwrite the attribute
        return None


def read_result(attributes: Mapping[str, str], id: str) -> ReachResult | None:
    """Return the result for the virtual IP *id* in a node's *attributes*, if it has one."""
    text = attributes.get(RESULT_PREFIX + id)
    return _decode_result(text) if text else None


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
            if is_online and (result := read_result(nodes[number].attributes, id)):
                results[number] = result

        holder = find_holder(state, id)
        is_running = bool(holder) and _are_running(nodes[holder].history, endpoint.resources)

        standbys = []
        for number in state.members:
            report = self._reports.get(state.name_of(number))
            if report is None or number == holder or not state.is_online(number):
                continue
            if id in report.get("endpoints", ()):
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
