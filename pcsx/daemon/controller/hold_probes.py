"""Chooses the probes that could end a hold of the ownership record.

A reachable holder is asked about the resource itself. A remote or guest node that is no longer
configured cannot be asked, and the scheduler knows nothing of it without a history. So the DC
probes its connection, which reconnects it for a drain, or else the machine that it ran in.
"""

from dataclasses import replace
from typing import Final, NamedTuple

from pcsx.daemon.controller.claim_evidence import ClaimEvidence
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ownership import Claim
from pcsx.pe.transition import GraphAction

_RESOURCE_META: Final = ("clone", "globally_unique", "master_", "promoted_", "container", "notify")
"""The prefixes of the meta attributes that describe a resource, and not one of its operations."""


class HoldProbe(NamedTuple):
    """A probe on *node* for *claim*. *action* has its resource, agent, parameters and timeout."""

    claim: Claim
    node: int
    action: GraphAction
    reconnects: bool = False
    """Whether it probes the connection to the holder of *claim*, and not the claimed resource."""

    @property
    def key(self) -> tuple[str | None, bool, int]:
        """Return what is probed. The claims of one node share the probe of its connection."""
        return self.action.resource, self.claim.promoted and not self.reconnects, self.node


def probes_for(
    claim: Claim, held: GraphAction, state: ClusterState, evidence: ClaimEvidence
) -> list[HoldProbe]:
    """Return the probes that could release *claim*, which holds back the action *held*."""
    if evidence.holder(claim.node).is_reachable:
        # The holder also probes with the parameters that it has started the resource with.
        meta = tuple(
            (key, value)
            for key, value in held.meta
            if key.startswith(_RESOURCE_META) and not key.startswith("notify_")
        )
        action = replace(held, resource=claim.resource, meta=meta)
        return [] if evidence.is_migrating(claim) else [HoldProbe(claim, claim.node, action)]

    name = state.name_of(claim.node)
    deleted = state.ledger.remotes.deleted
    nodes = state.node_table.nodes

    # While a connection has a history, the scheduler drains or fences its node.
    if name not in deleted or any(node.history.may_run(name) for node in nodes.values()):
        return []

    def deleted_action(id: str) -> GraphAction:
        agent, params = deleted[id]
        return replace(held, resource=id, agent=agent, params=params, meta=())

    if name not in state.ledger.remotes.machines:
        return [HoldProbe(claim, state.me, deleted_action(name), reconnects=True)]

    probes = []
    for machine in evidence.machine_claims(claim.node):
        if not evidence.holder(machine.node).is_reachable:
            continue

        history = nodes[machine.node].history
        if history.is_running(machine.resource):
            member = state.attended.get(machine.node, machine.node)
            probes.append(HoldProbe(claim, member, deleted_action(name), reconnects=True))
        elif machine.resource in deleted and not history.may_run(machine.resource):
            probes.append(HoldProbe(machine, machine.node, deleted_action(machine.resource)))
    return probes
