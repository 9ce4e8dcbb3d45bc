"""Fencing of a node that answers, for the failure of a resource: its cause, and when it may begin.

Such a node harms nothing while it waits. So these nodes are fenced one at a time, and never if the
others would lose quorum. `pe/fence_limits.py` keeps the scheduler from waiting for that.
"""

from __future__ import annotations

from collections.abc import Collection

from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.failure_fencings import FencingCause
from pcsx.pe import Transition
from pcsx.pe.reasons import Why
from pcsx.values import Now


def cause_of(
    transition: Transition, target: int, cluster_state: ClusterState, now: Now
) -> FencingCause | None:
    """Return the failures for which *transition* fences *target*, if that node still answers."""
    name, known = cluster_state.name_of(target), cluster_state.node_table.nodes.get(target)
    facts = (
        each.facts for each in transition.reasons if each.why is Why.FENCED and each.node == name
    )
    failures = [str(text).rpartition(" ") for text in next(facts, ())[2:]]
    if not failures or known is None or not known.present:
        return None
    pairs = tuple((resource, action) for resource, _, action in failures)
    return FencingCause(target, known.boot.counter, pairs, int(now.wall.timestamp()))


def must_wait(cause: FencingCause, cluster_state: ClusterState, intended: Collection[int]) -> bool:
    """Return whether the fencing for *cause* must wait. The nodes *intended* get a case soon."""
    if intended or cluster_state.ledger.being_fenced:
        return True
    if all(id in cluster_state.ledger.failure_fencings.kept_off for id, _ in cause.failures):
        return True  # the transition is older than the second fencing
    return cluster_state.holds_quorum(cause.node)
