"""Refuse a cleanup after which a deleted or renamed service could run twice."""

from collections.abc import Collection, Iterator

from pcsx.catalog.tables import COMMAND_AGENTS, NAMING_AGENTS, SCHEDULED_AGENTS
from pcsx.cib.resources.left_alone import nodes_left_alone
from pcsx.cib.resources.named_services import find_replacements, service_ids
from pcsx.daemon.requests.reading import node_named
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.node_states import failed
from pcsx.daemon.state.records import OpRecord
from pcsx.errors import Finding, Refused
from pcsx.protocol import Cleanup
from pcsx.values import parse_bool


def require_safe_cleanup(state: ClusterState, request: Cleanup, ids: Collection[str]) -> None:
    """Raise `Refused` if cleaning up *ids* loses a service that no other name would find."""
    if not state.options.stop_removed_resources:
        return  # `change/rules/deletions.py` refuses the new name instead

    cib = state.ledger.replica.cib
    nodes = state.node_table.nodes.values()
    configured = service_ids(cib)
    running = {id.partition(":")[0] for node in nodes for id in node.history.active}

    for node_name, record in _list_forgotten(state, request):
        id = record.resource.partition(":")[0]
        if id in configured or {"", id, record.resource}.isdisjoint(ids):
            continue

        # A container may be released on purpose. An application's unit exists only for the cluster.
        replacements = find_replacements(cib, record.agent, configured - running)
        if record.agent in COMMAND_AGENTS | SCHEDULED_AGENTS or any(replacements):
            text = (
                f"{id} is still running on {node_name}, and its agent finds it only by that name. "
                "If the cluster forgot it, a new name would start it a second time"
            )
            hint = (
                f"Skip this step, and the cluster stops {id} when maintenance ends. To keep it "
                "running outside the cluster, first set stop-orphan-resources=false."
            )
            raise Refused([Finding.error("forgets-running", id, text, hint=hint)])


def _list_forgotten(state: ClusterState, request: Cleanup) -> Iterator[tuple[str, OpRecord]]:
    """Yield the node and last record of each named service that a cleanup could stop tracking."""
    target = node_named(state.config, request.node).id if request.node else 0
    for node_id, node in state.node_table.nodes.items():
        name = state.name_of(node_id)
        # Otherwise the node reports the resource as unprobed, and it is still stopped.
        can_forget = (
            state.may_be_remote(node_id)
            or parse_bool(node.attributes.get("maintenance", ""))
            or nodes_left_alone(state.ledger.replica.cib, (name,))
        )
        if not (can_forget and node.present) or target not in (0, node_id):
            continue

        for id in node.history.active:
            record = node.history.newest(id)
            if record is None or record.agent not in NAMING_AGENTS:
                continue
            if request.refresh and record.task == "stop" and failed(record):
                continue  # a refresh is the only way to confirm that it was stopped manually

            has_fail_count = any(key.startswith(f"fail-count-{id}#") for key in node.attributes)
            if request.refresh or has_fail_count or node.history.has_failed(id):
                yield name, record
