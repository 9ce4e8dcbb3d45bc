"""Reads the inputs of failover readiness from the state of the cluster.

They come from the log and from the members' reports, so all members compute the same result.
"""

from collections.abc import Iterator

from pcsx.cib.document import Cib, by_sections
from pcsx.cib.edit.procedures import failed_moves
from pcsx.cib.nodes.remote import NodeKind
from pcsx.common.health import AgentHealth, HealthFields, ReplicaState
from pcsx.common.readiness_model import LossFacts, MemberFaults, ReadinessFacts, UncontrolledCopy
from pcsx.daemon.controller.held_actions import held_resources_of
from pcsx.daemon.fencing.known_devices import KnownDevices
from pcsx.daemon.readiness.fencing_facts import fencing_facts
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.extra_copies import extra_copies_of
from pcsx.daemon.state.lease_proof import find_sufficient_lease
from pcsx.daemon.state.reach_reports import reachability_of
from pcsx.daemon.state.readiness_reports import (
    NO_VOTE,
    forecast_of,
    read_own_faults,
    readiness_basis,
    readiness_of,
)
from pcsx.daemon.state.replicas import replicas_on
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.daemon.status.answers import device_faults
from pcsx.readiness.decoding import NO_FAULTS, NO_FORECAST
from pcsx.readiness.obstacles import LossAnalysis, RecoveryFacts
from pcsx.readiness.shared_switches import find_shared_switches
from pcsx.ring.quorum import Voters
from pcsx.ring.transport.frames import Reach, ReachReason
from pcsx.status.agent_health import fields_in, lines_in


def readiness_facts(
    cluster_state: ClusterState, known: KnownDevices, takeover: Takeover
) -> ReadinessFacts:
    """Return the inputs of `readiness.verdict`. *known* has the fence devices in use."""
    recovery = _recovery_facts(cluster_state, takeover)
    losses = LossAnalysis(recovery)
    names = recovery.names
    members = {id: names[id] for id in recovery.faults}
    forecast = forecast_of(cluster_state)
    reports = readiness_of(cluster_state)
    power_faults = [*device_faults(cluster_state)]
    all_names = {*names.values(), *(node.name for node in cluster_state.config.nodes)}
    shared = find_shared_switches(known.devices, all_names)

    def analyse_loss(id: int) -> LossFacts:
        faulty = [*dict.fromkeys(f["device"] for f in power_faults if f["node"] == names[id])]
        if not cluster_state.fencing:
            return losses.analyse(id, None, faulty)
        broken = (*faulty, *(forecast or NO_FORECAST)["failed_devices"])
        fencing = fencing_facts(cluster_state, known, id, members, broken)
        why = next((why for nodes, why in shared.items() if names[id] in nodes), "")
        return losses.analyse(id, fencing._replace(shared_switch=why), faulty)

    cib = cluster_state.ledger.replica.cib
    health = {name: _unhealthy(cluster_state, id) for id, name in names.items()}
    replicas: dict[str, dict[str, ReplicaState]] = {}
    for id, name in names.items():
        for resource, state in replicas_on(cluster_state.node_table.nodes[id]).items():
            replicas.setdefault(resource, {})[name] = state
    basis = readiness_basis(cib)
    can_fence = (
        known.devices.devices or known.devices.watchdog_timeout_ms or cluster_state.has_leases
    )
    return {
        "nodes": [*map(analyse_loss, names)],
        "faults": {names[id]: faults for id, faults in recovery.faults.items()},
        "readiness": reports,
        "checked": [name for name, report in reports.items() if report["basis"] == basis],
        "forecast": forecast,
        "health": {name: lines for name, (lines, _) in health.items()},
        "health_fields": {name: fields for name, (_, fields) in health.items()},
        "replicas": replicas,
        "failed_moves": _failed_moves(cib),
        "extra_copies": [
            UncontrolledCopy(copy["resource"].partition(":")[0], copy["node"])
            for copy in extra_copies_of(cluster_state)
        ],
        "needs_witness": losses.needs_witness,
        "is_single_node": len(cluster_state.config.nodes) == 1,
        "has_services": _has_services(cib),
        "lacks_fence_device": cluster_state.fencing and not can_fence,
        "held": sorted({hold["resource"] for hold in held_resources_of(cluster_state)}),
        "reachability": reachability_of(cluster_state),
    }


@by_sections("nodes")
def _failed_moves(cib: Cib) -> dict[str, list[str]]:
    return failed_moves(cib)


@by_sections("resources")
def _has_services(cib: Cib) -> bool:
    section = cib.section("resources")
    resources = section.iter("primitive", "bundle") if section is not None else ()
    return any(resource.get("class") != "stonith" for resource in resources)


def _unhealthy(state: ClusterState, id: int) -> tuple[dict[str, str], dict[str, HealthFields]]:
    """Return the agents' warnings and errors on the node *id*, and their fields, by resource."""
    node = state.node_table.nodes[id]
    all_fields = fields_in(node.attributes)
    lines = {}
    fields = {}
    for instance, line in lines_in(node.attributes).items():
        health = AgentHealth.from_line(line, all_fields.get(instance))
        if health.severity and node.history.may_run(instance):
            resource = instance.partition(":")[0]
            lines[resource] = line
            if instance in all_fields:
                fields[resource] = all_fields[instance]
    return lines, fields


def _faults_of(cluster_state: ClusterState, id: int) -> MemberFaults:
    reach = cluster_state.reach.get(id)
    is_slow = reach is not None and (reach.reach, reach.why) == (Reach.SUSPECT, ReachReason.BRAIN)
    return {**(read_own_faults(cluster_state, id) or NO_FAULTS), "slow": is_slow}


def _remote_machines(cluster_state: ClusterState) -> Iterator[int]:
    for remote in cluster_state.remotes:
        implied = cluster_state.implied.get(remote.name)
        node_state = cluster_state.node_table.nodes.get(remote.id)
        if implied and implied.kind is NodeKind.REMOTE and node_state and node_state.present:
            yield remote.id


def _recovery_facts(state: ClusterState, takeover: Takeover) -> RecoveryFacts:
    members = [id for id in state.members if state.is_shown_online(id)]
    voters = Voters(state.config)
    nodes = state.node_table.nodes

    def needs_confirmation(id: int) -> bool:
        if state.declarations.covers_all_services or find_sufficient_lease(state, id):
            return False
        if id in voters.pair:
            return state.freezes_alone
        return takeover.needs_confirmation(id, nodes.get(id))

    return RecoveryFacts(
        voters,
        is_quorate=state.quorum.quorate,
        names={id: state.name_of(id) for id in (*members, *_remote_machines(state))},
        faults={id: _faults_of(state, id) for id in members},
        without_vote={id for id in members if NO_VOTE in nodes[id].attributes},
        is_beside_pacemaker=bool(state.beside_pacemaker),
        is_in_maintenance=state.options.maintenance_mode,
        needs_confirmation=() if state.fencing else {*filter(needs_confirmation, members)},
    )
