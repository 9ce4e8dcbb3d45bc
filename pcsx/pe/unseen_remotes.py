"""Keep services from starting while a remote node that nobody has seen yet may be running them.

A remote node outlives a restart of all cluster nodes, but their knowledge of its resources does
not. Normally the connection starts, and the probes on the node precede all other starts. This
module covers the two cases in which that cannot happen. Only pcsx marks nodes as `UNSEEN`, so
Pacemaker's CIBs are not affected.
"""

from __future__ import annotations

from collections.abc import Iterator

from pcsx.cib.status import UNREACHABLE, UNSEEN
from pcsx.pe.actions import fencing
from pcsx.pe.actions.probes import may_be_active
from pcsx.pe.flags import RUNNABLE
from pcsx.pe.model import Action, Node, Primitive, Role, WorkingSet


def fence_unreachable(work: WorkingSet) -> None:
    """Request the fencing of each unseen node that has not responded, unless it is left alone."""
    for node, connection, reach in _unseen_nodes(work):
        if reach == UNREACHABLE and connection.managed and work.options.fencing_enabled:
            cause = "it has not responded since the cluster started"
            fencing.request(work, node, "peer has not been seen by the cluster", explanation=cause)


def block_starts(work: WorkingSet) -> None:
    """Block what might duplicate a service on an unseen node whose connection is unmanaged."""
    for node, connection, _ in _unseen_nodes(work):
        if connection.managed:
            continue
        for action in _risky_actions(work, node):
            action.flags &= ~RUNNABLE
            action.reason = (
                f"it might be running on {node.name}, whose connection is unmanaged (run pcsx "
                f"resource manage {node.name}, or pcsx stonith confirm {node.name} if it is off)"
            )


def _unseen_nodes(work: WorkingSet) -> Iterator[tuple[Node, Primitive, str]]:
    """Yield each unseen remote node, with its connection and the value of `UNSEEN`."""
    if not work.options.startup_fencing:
        return
    for state in work.cib.states:
        node = work.nodes_by_name.get((state.uname or "").lower())
        if node is not None and node.is_remote and node.connection is not None:
            blocks = (block for transient in state.transient for block in transient.attributes)
            for pair in (pair for block in blocks for pair in block.pairs if pair.name == UNSEEN):
                yield node, node.connection, pair.value or ""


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
