"""Keep resources running, and in their role, while a resource that depends on them cannot stop.

Like Pacemaker, flag propagation ensures this only between two primitives. If a group, a clone or a
bundle is on either side of the order, the impossible stop does not reach the other side's members,
so this module blocks their actions.
"""

from collections.abc import Iterator

from pcsx.pe.constraints.propagate import IMPLYING, Propagation, is_stuck_stop
from pcsx.pe.flags import OPTIONAL, PSEUDO, RUNNABLE
from pcsx.pe.model import Action, Clone, Resource, WorkingSet


def block_under_stuck_stops(work: WorkingSet, propagation: Propagation) -> None:
    """Block each stop and demote that must follow an impossible stop, directly or in a chain."""
    stuck = [
        candidate
        for candidate in work.actions
        if candidate.node is not None and is_stuck_stop(candidate)
    ]
    for stop in stuck:
        for rsc, task in _waiting_for_stop(stop):
            for action in _actions_to_block(rsc, task, stop):
                if action.flags & RUNNABLE:
                    propagation.block(action, because=stop)
                    _mark_clones_held(action.rsc)
                    stuck += [action] if action.task == "stop" else []


def _mark_clones_held(rsc: Resource | None) -> None:
    while rsc is not None:
        if isinstance(rsc, Clone):
            rsc.is_held = True
        rsc = rsc.parent


def _waiting_for_stop(stop: Action) -> Iterator[tuple[Resource, str]]:
    """Yield the resources whose stop or demote must wait for *stop*, each with that task."""
    assert stop.rsc is not None
    completions = [stop]
    rsc = stop.rsc
    while rsc.parent is not None:
        rsc = rsc.parent
        for task in ("stopped", "confirmed-post_notify_stopped"):
            completions += rsc.actions_by_key.get(f"{rsc.id}_{task}_0", ())
    for link in (
        link for completion in completions for link in completion.after if link.kind & IMPLYING
    ):
        then = link.then
        if then.task in ("stop", "demote") and then.rsc is not None and then.rsc.topmost is not rsc:
            yield then.rsc, then.task


def _actions_to_block(rsc: Resource, task: str, stop: Action) -> Iterator[Action]:
    """Yield the actions in *rsc* that must not run, because its *task* waits for *stop*.

    Stops on other nodes may run, so that those nodes can still leave. Fencing ends any role.
    """
    actions = [
        action
        for primitive in rsc.primitives()
        for action in primitive.actions
        if not action.flags & (OPTIONAL | PSEUDO)
    ]
    blocked = {
        (action.rsc, action.node)
        for action in actions
        if action.task == task and (task == "demote" or action.node is stop.node)
    }
    for action in actions:
        if action.task in (task, "stop") and (action.rsc, action.node) in blocked:
            yield action
        elif action.task == "promote" and task == "demote" and blocked:
            yield action  # the promoted role is still occupied
