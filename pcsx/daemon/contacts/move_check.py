"""Decides whether a member may use a node's new address (docs/internals/ring.md 8.16).

The machine at that address may be a clone, while the original still runs the node's resources. So a
restarted daemon at a new address is accepted only once its earlier run (*boot*) is known to have
ended, wherever that can be known.
"""

from collections.abc import Collection

from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.ring.config import WITNESS
from pcsx.ring.log.raft import Log
from pcsx.ring.transport.frames import Reach, ReachReason


def explain_move_refusal(
    state: ClusterState,
    log: Log,
    node: int,
    *,
    nonce: object,
    has_quorum: bool,
    can_fence: bool,
    moving: Collection[int],
) -> str:
    """Return why *node* must not use its new address yet, with advice; empty if it may.

    *nonce* identifies the requesting boot, and *has_quorum* is whether that has quorum. *moving*
    are the nodes that recently made such a request.
    """
    name = state.name_of(node)
    reach = state.reach.get(node)
    if state.reaches(node) in (Reach.UP, Reach.SUSPECT):
        return f"{name} is still sending heartbeats from its current address"
    # A boot counter of 0 means that no boot of the node is known.
    is_same_boot = reach is not None and reach.boot.counter and reach.boot.nonce == nonce
    # The same process, or a node that is known to be down, cannot have a running original.
    if is_same_boot or state.is_clean_down(node):
        return ""

    # The other voters have accepted it as that node, so no original can have quorum. This member
    # would wait for ever to fence the node, because the witness does not vote for a second leader.
    if has_quorum and not state.quorum.quorate:
        return ""

    node_state = state.node_table.nodes.get(node)
    is_idle = node_state is None or not node_state.history.active
    if is_idle and reach is not None and reach.why is ReachReason.LEFT:
        return ""

    # With quorum, the old boot can be fenced or confirmed down, so wait for that.
    if log.solo.target is not None or _can_have_quorum(state, log):
        if is_idle and not can_fence:
            return ""
        return (
            f"{name} might still be running resources at its current address. The address cannot "
            f"be changed until {name} has been fenced. If the machine at that address is powered "
            f"off, run this on another node: pcsx stonith confirm {name}"
        )

    # Without quorum nothing can be fenced, and the move may be what restores quorum. Refuse only if
    # the original could form a quorum with the absent nodes.
    absent = set(log.voters.ids) - {*state.members, *moving, WITNESS}
    if absent:
        names = " and ".join(state.name_of(id) for id in sorted(absent))
        return (
            f"the address of {name} cannot be changed, because it might still be running at its "
            f"current address and could form a quorum with {names}. Start {names} first"
        )
    return ""


def _can_have_quorum(state: ClusterState, log: Log) -> bool:
    """Return whether the present members can elect a leader."""
    # With `wait_for_all`, members that have all restarted wait for the very node that has moved.
    reports = (log.log_states.get(id) for id in state.members if id != state.me)
    if log.blocked and all(report is not None and report.blocked for report in reports):
        return False
    return log.voters.have_quorum(log.with_witness(state.members))
