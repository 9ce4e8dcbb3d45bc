"""Decides whether the end of a node's lease would prove that nothing is active there any more."""

from collections.abc import Collection

from pcsx.catalog.model import LeaseScope
from pcsx.catalog.tables import lease_scope_of
from pcsx.cib.document import Cib
from pcsx.cib.resources.duplicable import duplicable_resources
from pcsx.cib.resources.lease_coverage import read_lease_coverage
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.lease_records import LeaseRecord
from pcsx.daemon.state.node_states import NodeHistory


def list_uncovered(
    cib: Cib, history: NodeHistory, gaps: Collection[str], suspected: Collection[str] = ()
) -> list[str]:
    """Return the primitives that may be active on a node, and that its lease does not cover.

    *gaps* are those that the node cannot silence. The instances in *suspected* may be active,
    whatever the node's *history* says.
    """
    coverage = read_lease_coverage(cib)
    known_uncovered = coverage.uncovered.union(gaps)
    covered = (coverage.filtered.keys() | coverage.harmless) - set(gaps)
    uncovered = {id for id in map(_primitive_of, suspected) if id not in covered}

    # The history has the agent that has started it. The configuration may have another, or none.
    for instance in history.active:
        id = _primitive_of(instance)
        agents = {record.agent for record in history.slots(instance).values()}
        if id in known_uncovered or LeaseScope.UNKNOWN in map(lease_scope_of, agents):
            uncovered.add(id)

    # What has not been probed may have been left running by an earlier daemon.
    probed = set(map(_primitive_of, history.resources))
    uncovered |= known_uncovered - probed
    if coverage.has_bundles and not probed:
        uncovered |= {bundle.get("id", "") for bundle in cib.tree.iter("bundle")}

    return sorted(uncovered - duplicable_resources(cib))


def find_sufficient_lease(state: ClusterState, node: int) -> LeaseRecord | None:
    """Return the lease of *node* if it has one that covers all that may be active there."""
    record = state.ledger.find_lease(node)
    if record is None or list_uncovered_on(state, node):
        return None
    return record


def list_uncovered_on(state: ClusterState, node: int) -> list[str]:
    """Return `list_uncovered` for *node*, from what it has reported and what the log has."""
    record = state.ledger.leases.get(node)
    gaps = [id for id, _ in record.gaps] if record is not None else []
    claimed = [claim.resource for claim in state.ledger.claims if claim.node == node]

    cib = state.ledger.replica.cib
    status = state.node_table.nodes.get(node)
    if status is None:
        return list_uncovered(cib, NodeHistory(), gaps, claimed)
    return list_uncovered(cib, status.history, gaps, [*claimed, *status.starting])


def _primitive_of(instance: str) -> str:
    return instance.partition(":")[0]
