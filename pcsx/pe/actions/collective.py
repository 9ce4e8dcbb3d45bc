"""Create the actions of groups, clones and bundles.

Besides the actions of its members, each of them gets pseudo actions that mark when a task begins
(`start`, `stop`, ...) and when all members have finished it (`running`, `stopped`, ...).
"""

from collections.abc import Iterable

from pcsx.pe.actions.make import ensure_action
from pcsx.pe.actions.notify import create_notify_actions
from pcsx.pe.actions.primitive import create_actions as create_primitive_actions
from pcsx.pe.flags import MIGRATABLE, OPTIONAL, PSEUDO, RUNNABLE
from pcsx.pe.model import (
    Action,
    Bundle,
    Clone,
    Primitive,
    Resource,
    ResourceGroup,
    WorkingSet,
)
from pcsx.values import INFINITY

_ANY_FLAG = ~0


def create_actions(work: WorkingSet, rsc: Resource) -> None:
    """Create all actions of *rsc* and of everything in it."""
    match rsc:
        case Primitive():
            create_primitive_actions(work, rsc)
        case ResourceGroup():
            _create_group(work, rsc)
        case Clone():
            _create_clone(work, rsc)
        case Bundle():
            _create_bundle(work, rsc)


def pseudo_action(
    work: WorkingSet, rsc: Resource, task: str, *, required: bool, runnable: bool = True
) -> Action:
    """Return the pseudo action of a group, clone or bundle for *task*."""
    action = ensure_action(work, rsc, task, None, required=required)
    action.flags |= PSEUDO
    if runnable:
        action.flags |= RUNNABLE
    return action


def _create_group(work: WorkingSet, group: ResourceGroup) -> None:
    for member in group.children:
        create_actions(work, member)
    tasks = ["start", "running", "stop", "stopped"]
    if group.promotable:
        tasks += ["demote", "demoted", "promote", "promoted"]
    for task in tasks:
        pseudo_action(work, group, task, required=False)


def _create_clone(work: WorkingSet, clone: Clone) -> None:
    for instance in clone.children:
        create_actions(work, instance)
    _create_start_stop_pseudo_actions(work, clone, clone.children)
    if clone.promotable:
        for instance in clone.children:
            create_actions(work, instance)
        _create_promotion_pseudo_actions(work, clone)
        for instance in clone.children:
            instance.priority = clone.priority


def _create_bundle(work: WorkingSet, bundle: Bundle) -> None:
    for replica in bundle.replicas:
        for part in (replica.ip, replica.container, replica.connection):
            if part is not None:
                create_actions(work, part)
    _create_start_stop_pseudo_actions(
        work, bundle, [replica.container for replica in bundle.replicas]
    )
    if bundle.inner is None:
        return
    create_actions(work, bundle.inner)
    if bundle.inner.promotable:
        for task in ("promote", "promoted", "demote", "demoted"):
            action = pseudo_action(work, bundle, task, required=False)
            if task in ("promoted", "demoted"):
                action.priority = INFINITY


class _InstanceSummary:
    """A summary of the actions that are planned for the instances of a clone or bundle."""

    __slots__ = ("active", "restarting", "starting", "stopping")

    def __init__(self, instances: Iterable[Resource]) -> None:
        self.active = self.starting = self.stopping = self.restarting = False
        for instance in instances:
            starting = stopping = False
            for rsc in instance.primitives():
                self.active |= bool(rsc.active)
                starting |= _has_required_action(rsc, "start", RUNNABLE)
                stopping |= _has_required_action(rsc, "stop", RUNNABLE | PSEUDO)
            self.starting |= starting
            self.stopping |= stopping
            self.restarting |= starting and stopping


def _has_required_action(rsc: Resource, task: str, mask: int) -> bool:
    """Return whether *rsc* has a required action for *task* with any of the flags in *mask*."""
    return any(
        action.flags & mask and not action.flags & OPTIONAL
        for action in rsc.actions_by_key.get(f"{rsc.id}_{task}_0", ())
    )


def _create_start_stop_pseudo_actions(
    work: WorkingSet, collective: Clone | Bundle, instances: list[Resource] | list[Primitive]
) -> None:
    """Create the pseudo actions that mark when the instances start and stop, and when all have."""
    summary = _InstanceSummary(instances)
    start = pseudo_action(work, collective, "start", required=summary.starting)
    running = pseudo_action(
        work,
        collective,
        "running",
        required=summary.starting,
        runnable=summary.active or summary.starting,
    )
    running.priority = INFINITY
    stop = pseudo_action(work, collective, "stop", required=summary.stopping)
    stopped = pseudo_action(work, collective, "stopped", required=summary.stopping)
    stopped.priority = INFINITY
    if not summary.restarting:
        stop.flags |= MIGRATABLE
    if isinstance(collective, Clone) and collective.notify:
        create_notify_actions(work, collective, start, running)
        create_notify_actions(work, collective, stop, stopped)


def _create_promotion_pseudo_actions(work: WorkingSet, clone: Clone) -> None:
    promoting = demoting = False
    for rsc in clone.primitives():
        promoting |= _has_required_action(rsc, "promote", _ANY_FLAG)
        demoting |= _has_required_action(rsc, "demote", _ANY_FLAG)
    for task, completed, required in (
        ("promote", "promoted", promoting),
        ("demote", "demoted", demoting),
    ):
        action = pseudo_action(work, clone, task, required=required)
        done = pseudo_action(work, clone, completed, required=required)
        done.priority = INFINITY
        if clone.notify:
            create_notify_actions(work, clone, action, done)
