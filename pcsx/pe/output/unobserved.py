"""Find the nodes whose resources cannot be seen from here, so that none is reported as stopped.

This is only for reports. The scheduler does not use it.
"""

from collections.abc import Iterable

from pcsx.cib.evaluate import truth_of
from pcsx.cib.objects.status import NodeState
from pcsx.pe.actions.probes import may_be_active
from pcsx.pe.model import Node, Primitive, WorkingSet
from pcsx.pe.read.states import node_of_state


def unobserved_nodes(work: WorkingSet) -> list[Node]:
    """Return the nodes that are not known to be down, and might be running any resource."""
    states = {node_of_state(work, state): state for state in work.cib.states}
    return [node for node in work.nodes if states and _is_unobserved(work, node, states.get(node))]


def _is_unobserved(work: WorkingSet, node: Node, state: NodeState | None) -> bool:
    if state is None:
        return not node.is_pcmk_remote
    if node in work.unseen_remotes:
        return True
    # Nothing starts on a lost node without quorum, so a partition that has it knows what is there.
    if work.quorate or node.is_bundle:
        return False
    if not node.is_pcmk_remote:
        return not node.online and (state.expected != "down" or bool(state.histories))
    machine = node.connection.launcher if node.connection is not None else None
    is_down = node.remote_fenced or (machine is not None and not machine.active)
    return not is_down and not truth_of(state.in_ccm)


def unknown_on(rsc: Primitive, unobserved: Iterable[Node]) -> list[str]:
    """Return the names of the *unobserved* nodes on which the inactive *rsc* might be running."""
    if rsc.active or rsc.pending_task or rsc.is_fence_device or rsc.is_connection:
        return []
    return [node.name for node in unobserved if may_be_active(rsc, node)]
