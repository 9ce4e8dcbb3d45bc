"""Keep services from starting while a remote node that nobody has seen yet may be running them.

A remote node outlives a restart of all cluster nodes, but their knowledge of its resources does
not. Normally the connection starts, and the probes on the node precede all other starts. This
module covers the cases in which that does not happen. Only pcsx marks nodes as `UNSEEN`, so
Pacemaker's CIBs are not affected.
"""

from collections.abc import Iterator

from pcsx.cib.state.status import UNREACHABLE, UNSEEN
from pcsx.pe.actions import fencing
from pcsx.pe.actions.probes import may_be_active
from pcsx.pe.constraints.propagate import Propagation
from pcsx.pe.flags import OPTIONAL, RUNNABLE
from pcsx.pe.model import Action, Node, Role, WorkingSet


def read_unseen(work: WorkingSet) -> None:
    """Mark the unseen nodes. Fence those that have not responded, unless they are left alone."""
    if not work.options.startup_fencing:
        return
    for state in work.cib.states:
        node = work.nodes_by_name.get((state.uname or "").lower())
        if node is None or node.connection is None:
            continue
        blocks = (block for transient in state.transient for block in transient.attributes)
        reach = next((p.value for block in blocks for p in block.pairs if p.name == UNSEEN), None)
        if reach is not None:
            work.unseen_remotes.append(node)
        if reach == UNREACHABLE and node.connection.managed and work.options.fencing_enabled:
            cause = "it has not responded since the cluster started"
            fencing.request(work, node, "peer has not been seen by the cluster", explanation=cause)


def block_starts(work: WorkingSet, propagation: Propagation) -> None:
    """Block what might duplicate a service on an unseen node that is neither probed nor fenced."""
    for node in work.unseen_remotes:
        assert node.connection is not None
        if node.unclean or any(map(_is_due_start, node.connection.actions)):
            continue
        for action in _risky_actions(work, node):
            action.reason = f"it might be running on {node.name}, which is not connected"
            propagation.block(action, because=action)


def _is_due_start(action: Action) -> bool:
    return action.task == "start" and action.flags & (RUNNABLE | OPTIONAL) == RUNNABLE


def _risky_actions(work: WorkingSet, node: Node) -> Iterator[Action]:
    """Yield the starts and promotions that could duplicate what is running on *node*.

    A resource that runs elsewhere is not running on *node*, and the same goes for a promoted role.
    Another instance of an anonymous clone is no duplicate.
    """
    for top in work.resources:
        primitives = list(top.primitives())
        promoted = {rsc.base_id for rsc in primitives if rsc.role == Role.PROMOTED}
        for rsc in primitives:
            if not may_be_active(rsc, node):
                continue
            is_risky = {
                "start": not rsc.active and rsc.anonymous_clone is None,
                "promote": rsc.base_id not in promoted,
            }
            yield from (action for action in rsc.actions if is_risky.get(action.task))
