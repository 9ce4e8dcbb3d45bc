"""Requests to fence nodes, and whether a node can be fenced.

A request marks the node as unclean and creates an optional fencing action, which keeps the first
reason given. `fencing_orders.py` makes the action required once all of the state is known.
"""

from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.actions.base import new_action
from pcsx.pe.flags import OPTIONAL
from pcsx.pe.model import Action, Node, WorkingSet


def can_fence(work: WorkingSet, node: Node) -> bool:
    """Return whether *node* can be fenced.

    A guest node can be fenced unless it may still be running on a lost host that cannot be fenced.
    Any other node needs a fence device, and also one of: quorum, `no-quorum-policy=ignore`, or
    still being a member of this partition.
    """
    if node.is_guest:
        connection = node.connection
        assert connection is not None and connection.launcher is not None
        return all(host.online or can_fence(work, host) for host in connection.launcher.active)
    options = work.options
    if not (options.fencing_enabled and work.fencing_available):
        return False
    if work.quorate or options.no_quorum_policy == QuorumPolicy.IGNORE:
        return True
    # Without quorum, a partition may fence only its own members. Otherwise a minority could fence
    # the quorate nodes.
    if not node.online:
        return False
    if node.is_pcmk_remote and not options.fence_remote_without_quorum:
        return node.connection is None or all(host.online for host in node.connection.allowed)
    return True


def request(
    work: WorkingSet, node: Node, reason: str, *, delayed: bool = False, explanation: str = ""
) -> None:
    """Request the fencing of *node*. Pass *delayed* if it left, so priority-fencing-delay applies.

    *reason* is Pacemaker's wording, for summaries. *explanation* is the wording for users.
    """
    connection = node.connection
    # A guest node is fenced by restarting its container.
    if node.is_guest:
        assert connection is not None and connection.launcher is not None
        launcher = connection.launcher
        if not launcher.failed and launcher.managed:
            node.to_be_reset = True
            launcher.failed = launcher.must_stop = True
    elif connection is not None and connection.removed and connection.meta.get("container"):
        connection.failed = connection.must_stop = True
    elif node.is_pcmk_remote:
        if connection is None or connection.managed:
            node.to_be_reset = True
        node.unclean = True
        _set_explanation(fence_action(work, node, reason=reason), reason, explanation)
    elif not node.unclean:
        node.unclean = True
        node.fence_delayed = delayed
        _set_explanation(fence_action(work, node, reason=reason), reason, explanation)


def _set_explanation(action: Action, reason: str, explanation: str) -> None:
    """Store *explanation* if *reason* is the one that the action has kept."""
    if action.reason == reason and not action.explanation:
        action.explanation = explanation


def fence_action(
    work: WorkingSet,
    node: Node,
    operation: str | None = None,
    *,
    required: bool = False,
    reason: str | None = None,
) -> Action:
    """Return the fencing action of *node*, which keeps its first reason. Create it if needed.

    It becomes required only if *required* is set and the node can be fenced.
    """
    operation = operation or work.options.fencing_action
    key = f"stonith-{node.name}-{operation}"
    action = work.node_actions.get(key)
    if action is None:
        action = new_action(work, None, key, "stonith", node, required=False)
        action.meta["on_node"] = node.name
        action.meta["on_node_uuid"] = node.id
        action.meta["stonith_action"] = operation
    if required and can_fence(work, node):
        action.flags &= ~OPTIONAL
    if action.reason is None:
        action.reason = reason
    return action
