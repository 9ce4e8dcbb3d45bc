"""Find or create an action of a resource, and work out whether it is runnable.

The same arguments always return the same action. Each call reevaluates whether it can run.
"""

from typing import Final

from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.actions.base import matching_actions, new_action
from pcsx.pe.actions.fencing import can_fence, request
from pcsx.pe.flags import ON_DC, OPTIONAL, PSEUDO, RUNNABLE
from pcsx.pe.model import Action, Node, Requires, Resource, Role, WorkingSet
from pcsx.pe.reasons import QuorumBlock

_TASKS_WITH_REQUIREMENTS: Final = frozenset(("start", "promote"))


def ensure_action(
    work: WorkingSet,
    rsc: Resource,
    task: str,
    node: Node | None,
    *,
    required: bool,
    interval_ms: int = 0,
    key: str | None = None,
) -> Action:
    """Return the action of *rsc* for *task*. Create it if none matches.

    An action that was once required stays required. A one-off action of an unmanaged resource on a
    node is always optional.
    """
    key = key or f"{rsc.id}_{task}_{interval_ms}"
    existing = matching_actions(rsc, key, node)
    if existing:
        action = existing[0]
    else:
        action = new_action(work, rsc, key, task, node, required=required, interval_ms=interval_ms)
        action.requires = requirement_of(rsc, task)
        if task == "lrm_delete":
            action.flags |= ON_DC
    if action.flags & PSEUDO:
        if required:
            action.flags &= ~OPTIONAL
        return action
    if not rsc.managed and action.node is not None and not action.interval_ms:
        action.flags |= OPTIONAL
    elif required:
        action.flags &= ~OPTIONAL
    update_runnable(work, action)
    return action


def requirement_of(rsc: Resource, task: str) -> Requires:
    """Return what *task* requires. Only starting and promoting require anything."""
    if task not in _TASKS_WITH_REQUIREMENTS:
        return Requires.NOTHING
    return Requires.FENCING if rsc.requires == Requires.UNFENCING else rsc.requires


def update_runnable(work: WorkingSet, action: Action) -> None:
    """Update whether *action* can run: by its node, its requirements, and quorum."""
    rsc = action.rsc
    node = action.node
    assert rsc is not None
    if node is None:
        action.flags &= ~RUNNABLE
    elif not action.flags & ON_DC and not node.online and (not node.is_guest or node.to_be_reset):
        action.flags &= ~RUNNABLE
        if rsc.managed and action.task == "stop" and not node.unclean:
            request(work, node, "stop is unrunnable")
    elif not action.flags & ON_DC and node.pending:
        action.flags &= ~RUNNABLE
    elif action.requires == Requires.NOTHING:
        action.reason = None
        if node.is_guest and not can_fence(work, node):
            action.flags &= ~RUNNABLE
        else:
            action.flags |= RUNNABLE
    else:
        _apply_quorum_policy(work, rsc, action)


def _apply_quorum_policy(work: WorkingSet, rsc: Resource, action: Action) -> None:
    match quorum_policy_for(work, rsc):
        case QuorumPolicy.STOP:
            action.flags &= ~RUNNABLE
            action.reason = QuorumBlock.STOP
        case QuorumPolicy.FREEZE if not _is_active(rsc) or rsc.next_role > rsc.role:
            action.flags &= ~RUNNABLE
            action.reason = QuorumBlock.FREEZE
        case _:
            action.flags |= RUNNABLE


def quorum_policy_for(work: WorkingSet, rsc: Resource) -> QuorumPolicy:
    """Return the quorum policy that applies to *rsc* now.

    With `no-quorum-policy=demote` this may lower the next role of *rsc*.
    """
    policy = work.options.no_quorum_policy
    if work.quorate:
        return QuorumPolicy.IGNORE
    if policy != QuorumPolicy.DEMOTE:
        return policy
    if rsc.role in (Role.PROMOTED, Role.UNPROMOTED):
        if rsc.next_role > Role.UNPROMOTED:
            rsc.next_role = Role.UNPROMOTED
        return QuorumPolicy.IGNORE
    return QuorumPolicy.STOP


def _is_active(rsc: Resource) -> bool:
    """Return whether every part of *rsc* is active.

    A copy on an offline node that is not unclean counts only if *rsc* is unmanaged.
    """
    if rsc.children:
        return all(_is_active(child) for child in rsc.children)
    return any(node.unclean or node.online or not rsc.managed for node in rsc.active)
