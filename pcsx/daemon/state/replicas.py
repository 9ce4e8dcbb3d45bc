"""Collects what the instances of replicated services report (`ReplicaState`) from all nodes."""

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Literal

from pcsx.agents.outcome import RUNNING_PROMOTED, plain
from pcsx.cib.state.status import REPLICA, NodeStateRecord
from pcsx.common.health import ReplicaState
from pcsx.daemon.state.node_states import PENDING, NodeHistory, NodeStatusTable
from pcsx.status.agent_health import is_for_line, stored_fields_in

type SteadyRole = Literal["Promoted", "Unpromoted"]


def steady_role(history: NodeHistory, id: str) -> SteadyRole | None:
    """Return the role of the instance *id*; None if it is stopped, failed or changing its role."""
    last = history.slots(id).get(f"{id}_last_0")
    if last is None or last.status == PENDING or not history.is_running(id):
        return None
    is_promoted = last.task == "promote" or plain(last.rc) == RUNNING_PROMOTED
    return "Promoted" if is_promoted else "Unpromoted"


def replicas_on(node: NodeStatusTable) -> dict[str, ReplicaState]:
    """Return the state of each replicated instance that may be running on *node*."""
    states: dict[str, ReplicaState] = {}
    for id, fields in stored_fields_in(node.attributes).items():
        if "replica" not in fields or not node.history.may_run(id):
            continue
        if not steady_role(node.history, id):
            # What it reported before it failed or began to change its role no longer holds. The
            # line is not compared, because it arrives later, and the gap would abort a switchover.
            states[id] = {}
        elif is_for_line(fields, id, node.attributes):
            states[id] = fields["replica"]
    return states


def replica_attributes(nodes: Mapping[int, NodeStatusTable]) -> dict[str, dict[str, str]]:
    """Return the `REPLICA` attributes for the scheduler, by node id."""
    reports = {number: replicas_on(node) for number, node in nodes.items()}
    with_primary = {
        id
        for number, node in nodes.items()
        for id in reports[number]
        if node.is_shown and steady_role(node.history, id) == "Promoted"
    }

    def encode(id: str, state: ReplicaState) -> str:
        # While a primary writes, positions that were read at different times cannot be compared,
        # and each new one would cause a transition.
        return json.dumps(state | {"position": None} if id in with_primary else state)

    return {
        str(number): {REPLICA + id: encode(id, state) for id, state in states.items()}
        for number, states in reports.items()
    }


def with_attributes(state: NodeStateRecord, attributes: Mapping[str, str]) -> NodeStateRecord:
    """Return a node's *state* with more *attributes*, unless it has been fenced or has left."""
    if not attributes or state.expected != "member":
        return state
    merged = {**dict(state.attributes), **attributes}
    return replace(state, attributes=tuple(sorted(merged.items())))
