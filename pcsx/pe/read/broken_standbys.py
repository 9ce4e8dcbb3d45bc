"""Read the history of a standby on which a resource's probe has failed.

Pacemaker counts such a resource as active there. It then stops the healthy instance as well,
because the resource seems to run twice, or bans it from all nodes if the agent has returned "not
configured". But a failed probe on a node where the cluster has never started the resource says
nothing about the healthy instance. The node marks that case with the attribute `NEVER_STARTED`,
which Pacemaker's CIBs do not have.

The resource might still be running on the standby. So it is stopped there (`standby_stops.py`). If
that fails, the node is fenced, or else the resource is held where it is.
"""

from pcsx.cib.objects.constraints import LocationConstraint
from pcsx.cib.objects.status import ResourceOperations
from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.cib.state.status import NEVER_STARTED, PROBE_FAILED
from pcsx.pe.actions import fencing
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Node, OnFail, Primitive, Requires, Role, WorkingSet
from pcsx.pe.read.consequences import fence_for_failure, mark_known
from pcsx.pe.read.entries import DONE, HistoryReader
from pcsx.pe.read.index import in_order
from pcsx.pe.reasons import Why
from pcsx.pe.scores import add_node_score, ban
from pcsx.values import INFINITY, score_of


def has_failed_probe(node: Node, history: ResourceOperations) -> bool:
    """Return whether *history* has only a failed probe, and the attempts to stop the resource."""
    return node.attrs.get(NEVER_STARTED + history.id) == PROBE_FAILED


def is_excluded(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether an administrator has declared that *rsc* need not be probed on *node*.

    A node that boots for its repair may probe before it has received that constraint. If the result
    counted, the node would be powered off again.
    """
    ids = {rsc.base_id, rsc.topmost.id}
    return any(
        isinstance(constraint, LocationConstraint)
        and (constraint.node, constraint.resource_discovery) == (node.name, "never")
        and constraint.rsc in ids
        and score_of(constraint.score) <= -INFINITY
        for constraint in work.cib.constraints
    )


def is_standby(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether *rsc* is healthy on other nodes, so that *node* can be dealt with alone.

    Otherwise the resource may well be running on *node*, as after a takeover. It must then be
    recovered in order with the resources that depend on it.
    """
    if rsc.is_connection or rsc.removed or rsc in work.protected:
        return False
    if not rsc.managed or (node.in_maintenance and not node.is_lost):
        return False
    if any(node in member.active for member in rsc.top.primitives()):
        return False
    instances = _instances(work, rsc) if rsc.anonymous_clone is not None else [rsc]
    return any(
        not instance.failed and _is_in_use(work, instance, other)
        for instance in instances
        for other in instance.active
    )


def _instances(work: WorkingSet, rsc: Primitive) -> list[Primitive]:
    return [other for other in work.by_base_id[rsc.base_id] if isinstance(other, Primitive)]


def _is_in_use(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether the cluster has started or monitored *rsc* on *node*, not just found it."""
    entries = work.history.operations(node, rsc) if work.history is not None else ()
    is_adopted = rsc.anonymous_clone is None  # its dependents run there too, not on the standby
    return is_adopted or any(entry.task != "monitor" or entry.interval_ms for entry in entries)


def read_standby(work: WorkingSet, rsc: Primitive, node: Node, history: ResourceOperations) -> None:
    """Record the failures in *history* without counting *rsc* as active on *node*."""

    # Reading a history changes the resource, whose state must remain that of the healthy instance.
    healthy_state = rsc.role, rsc.next_role, rsc.pending_task, rsc.pending_node
    was_managed = rsc.managed, rsc.blocked
    rsc.role = Role.UNKNOWN
    reader = HistoryReader(work, rsc, node, history, is_never_started=True)
    entries = in_order(history.operations)
    reader.read(entries)
    is_stopped = rsc.role == Role.STOPPED
    rsc.role, rsc.next_role, rsc.pending_task, rsc.pending_node = healthy_state
    rsc.managed, rsc.blocked = was_managed

    if is_stopped:
        mark_known(rsc, node)
        return

    for instance in _instances(work, rsc):
        ban(instance, node)
    note(work, Why.FAILED_HERE, rsc, node, "its probe", "its state on that node is unknown")

    has_stop_failed = any(
        entry.task == "stop" and entry.status >= DONE and entry.exit_code for entry in entries
    )
    if node.online and not node.unclean and not has_stop_failed:
        mark_known(rsc, node)
        work.standby_stops.append((rsc, node))
    elif work.options.fencing_enabled and (not node.online or node.unclean):
        fencing.request(work, node, f"{rsc.id} is thought to be active there")
    elif reader.severity == OnFail.FENCE:
        fence_for_failure(work, rsc, node)
    else:
        mark_known(rsc, node)
        work.stuck_standbys.append((rsc, node))


def hold_in_place(work: WorkingSet) -> None:
    """Leave each resource where it is if it can neither be stopped on a standby nor fenced there.

    Starting or promoting it elsewhere could run it twice. It is unmanaged and not blocked, because
    the resources that depend on a blocked one are stopped. Those that it depends on stay too.
    """
    stopping_policies = (QuorumPolicy.STOP, QuorumPolicy.DEMOTE)
    must_give_up = not work.quorate and work.options.no_quorum_policy in stopping_policies
    for rsc, node in work.stuck_standbys:
        # The other members of its group might be in use by the hidden instance.
        work.standby_stops = [
            stop for stop in work.standby_stops if (stop[0].top, stop[1]) != (rsc.top, node)
        ]
        if rsc.anonymous_clone is not None and not rsc.top.promotable:
            continue
        if must_give_up and rsc.requires != Requires.NOTHING:
            continue  # the other partition may take over, and this one cannot start anything
        why = f"it cannot be probed or stopped on {node.name}, so it might be running there"
        affected = _instances(work, rsc) if rsc.top.promotable else (rsc,)
        for instance in affected:
            instance.managed = False
            instance.held_in_place = bool(instance.active)
            for home in instance.active:
                add_node_score(instance, home, INFINITY)
            note(work, Why.BLOCKED, instance, node, why)
