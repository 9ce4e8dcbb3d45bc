"""Read tickets and node states from the CIB's status section, and decide which nodes to fence.

As in Pacemaker, a node's state has four fields: `in_ccm` (it is a cluster member), `crmd` (its
daemon is in the process group), `join` (how far it has joined the DC), and `expected` (whether it
should be up).
"""

import re
from typing import Final

from pcsx.cib.evaluate import RuleContext, fill, integer_of, seconds_of, truth_of
from pcsx.cib.objects.status import NodeState
from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.actions import fencing
from pcsx.pe.model import Node, Ticket, WorkingSet
from pcsx.values import INFINITY, parse_bool

_NUMBER: Final = re.compile(r"-?\d+")


def read_tickets(work: WorkingSet) -> None:
    """Create the tickets whose state is known."""
    for state in work.cib.tickets:
        if not state.id:
            continue
        ticket = work.tickets.setdefault(state.id, Ticket(state.id))
        ticket.granted = truth_of(state.granted)
        ticket.standby = truth_of(state.standby)


def node_of_state(work: WorkingSet, state: NodeState) -> Node | None:
    """Return the node of *state*, found by id or else by name."""
    node = work.nodes_by_id.get(state.id.lower()) if state.id else None
    if node is None and state.uname:
        node = work.nodes_by_name.get(state.uname.lower())
    return node


def read_states(work: WorkingSet, context: RuleContext) -> None:
    """Set whether each cluster node is online, and request the fencing of lost nodes.

    A state without an id is ignored. For Pacemaker Remote nodes, only `node_fenced` is read here;
    the rest of their state is valid only once their connection is known to be up (`history.py`).
    """
    for state in work.cib.states:
        node = node_of_state(work, state) if state.id else None
        if node is None:
            continue
        if node.is_pcmk_remote:
            node.remote_fenced = bool(integer_of(state.node_fenced))
            continue

        add_transient(work, node, state, context)
        if truth_of(node.attrs.get("standby")):
            node.standby = True
        if truth_of(node.attrs.get("maintenance")):
            node.in_maintenance = True

        node.unclean = False
        node.seen = True
        if node.attrs.get("shutdown", "0") != "0":
            node.shutting_down = True
        elif state.expected == "member":
            node.expected_up = True

        _determine_online_status(work, node, state)
        if not node.online or node.shutting_down:
            node.base_score = -INFINITY

        if node.online and not work.quorate and work.options.no_quorum_policy == QuorumPolicy.FENCE:
            fencing.request(work, node, "cluster does not have quorum")


def add_transient(work: WorkingSet, node: Node, state: NodeState, context: RuleContext) -> None:
    """Add the transient attributes and utilization of *state*. They override permanent ones."""
    for transient in state.transient:
        node.attrs.update(fill({}, transient.attributes, context, work.cib))
        for name, value in fill({}, transient.utilization, context, work.cib).items():
            node.utilization[name] = integer_of(value) or 0


def _member_since_s(work: WorkingSet, text: str | None) -> int:
    """Return when the node became a member (epoch seconds).

    0 if it is not a member, -1 if it was never seen.
    """
    if text is None:
        return -1
    if _NUMBER.fullmatch(text):
        return max(-1, int(text))

    is_member = parse_bool(text)
    if is_member is None:
        return -1
    return work.now_s if is_member else 0


def _online_since_s(text: str | None) -> int:
    """Return when the node's daemons joined the process group (epoch seconds), or 0."""
    if text is None or text == "offline":
        return 0
    if text == "online":
        return 1  # the time is unknown, and only the sign is used
    return max(0, int(text)) if _NUMBER.fullmatch(text) else 0


def _determine_online_status(work: WorkingSet, node: Node, state: NodeState) -> None:
    member_since_s = _member_since_s(work, state.in_ccm)
    online_since_s = _online_since_s(state.crmd)
    if not work.options.fencing_enabled:
        _determine_status_without_fencing(work, node, state, member_since_s, online_since_s)
        return
    if node.shutting_down:
        node.online = online_since_s > 0
        return

    node.online = member_since_s > 0
    terminate = node.attrs.get("terminate")
    if member_since_s < 0:
        cause = "it has never joined this cluster"
        fencing.request(work, node, "peer has not been seen by the cluster", explanation=cause)
    elif state.join == "banned":
        fencing.request(work, node, "peer failed Pacemaker membership criteria")
    elif truth_of(terminate) or (integer_of(terminate) or 0) > 0:
        if member_since_s <= 0 and online_since_s <= 0 and state.join == "down":
            node.online = False
        else:
            fencing.request(work, node, "fencing was requested")
    elif state.expected is None or state.expected == "down":
        _handle_joining_node(work, node, member_since_s, online_since_s)
    elif member_since_s <= 0:
        reason = "peer is no longer part of the cluster"
        fencing.request(work, node, reason, delayed=True, explanation=_NO_HEARTBEAT_EXPLANATION)
    elif online_since_s <= 0:
        cause = "its daemon has stopped responding"
        fencing.request(work, node, "peer process is no longer available", explanation=cause)
    elif state.join in ("pending", "down"):
        node.pending = node.standby = True
    elif state.join != "member":
        fencing.request(work, node, "peer was in an unknown state")


_NO_HEARTBEAT_EXPLANATION = "it stopped sending heartbeats (a crash, a hang or a network failure)"


def _handle_joining_node(
    work: WorkingSet, node: Node, member_since_s: int, online_since_s: int
) -> None:
    timeout_s = seconds_of(work.options.node_pending_timeout_ms)
    if member_since_s > 0 and online_since_s <= 0 and timeout_s > 0:
        if work.now_s >= member_since_s + timeout_s:
            fencing.request(work, node, "peer pending timed out on joining the process group")
            return
        work.recheck_by(member_since_s + timeout_s)
    if member_since_s > 0 or online_since_s > 0:
        node.pending = node.standby = True


def _determine_status_without_fencing(
    work: WorkingSet, node: Node, state: NodeState, member_since_s: int, online_since_s: int
) -> None:
    node.online = False
    if member_since_s <= 0:
        return
    if online_since_s > 0:
        node.online = state.join == "member"
    elif node.expected_up:
        fencing.request(work, node, "peer is unexpectedly down")
