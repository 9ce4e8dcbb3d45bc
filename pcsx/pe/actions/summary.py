"""The flags of the actions of groups, clones and bundles, derived from their members' actions."""

from typing import Final

from pcsx.pe.actions.base import newest_action
from pcsx.pe.flags import OPTIONAL, PSEUDO, RUNNABLE
from pcsx.pe.model import Action, Bundle, Collective, Node, Resource, ResourceGroup, ResourceKind

BASE_TASK: Final = {
    "running": "start",
    "stopped": "stop",
    "promoted": "promote",
    "demoted": "demote",
}
"""The task that each completion action belongs to."""

_STOPPING_TASKS: Final = frozenset(("stop", "demote"))
_ROLE_TASKS: Final = frozenset(("promote", "promoted", "demote", "demoted", "notify", "notified"))


class Summary:
    """Computes and caches the action flags of groups, clones and bundles.

    Use it only after all actions of the members have been created.
    """

    __slots__ = ("_by_node", "_combined", "_members", "changes")

    def __init__(self) -> None:
        self.changes = 0
        """A counter that invalidates the cache. Increment it after changing a member's action."""
        self._combined: dict[int, tuple[int, int, int]] = {}
        """By the id of an action of a clone or bundle: `changes` and the combined flags."""
        self._members: dict[tuple[int, Node | None], list[Action]] = {}
        self._by_node: dict[int, _ActionsByNode] = {}
        """The instances' actions on each node, by the id of the clone's or bundle's action."""

    def flags_of(self, action: Action, node: Node | None = None) -> int:
        """Return the flags of *action*; for a group, clone or bundle, those its members imply.

        This also updates the flags of *action* itself. With *node*, only actions of primitive
        instances on that node count.
        """
        rsc = action.rsc
        if rsc is None or rsc.kind == ResourceKind.PRIMITIVE:
            return action.flags
        if isinstance(rsc, ResourceGroup):
            return self._group_flags(rsc, action, node)
        assert isinstance(rsc, Collective)
        return self._instance_flags(rsc, action, node)

    def seen_from(self, action: Action, node: Node | None) -> int:
        """Return the flags of *action* that matter to an action on *node*."""
        rsc = action.rsc
        if rsc is None or rsc.kind == ResourceKind.PRIMITIVE:
            return action.flags
        flags = self.flags_of(action)
        if node is None or rsc.kind != ResourceKind.CLONE:
            return flags
        return self.flags_of(action, node) | (flags & RUNNABLE)

    def _group_flags(self, group: ResourceGroup, action: Action, node: Node | None) -> int:
        task = original_task(action)
        base = BASE_TASK.get(task, task)
        member_actions = self._members.get((action.id, node))
        if member_actions is None:
            member_actions = self._members[action.id, node] = [
                member_action
                for member in group.children
                if (member_action := newest_action(member, base, node)) is not None
            ]

        # The action of the group is optional only if those of all members are.
        # `x &= y | ~OPTIONAL` clears `OPTIONAL` in x unless y has it, and leaves the other flags.
        flags = OPTIONAL | RUNNABLE | PSEUDO
        if len(member_actions) < len(group.children) and base not in _STOPPING_TASKS:
            flags &= ~RUNNABLE
        for member_action in member_actions:
            flags &= member_action.flags | ~OPTIONAL
            if task != base and not member_action.flags & RUNNABLE:
                flags &= ~RUNNABLE
                action.flags &= ~RUNNABLE
        action.flags &= flags | ~OPTIONAL
        return flags

    def _instance_flags(self, rsc: Collective, action: Action, node: Node | None) -> int:
        if node is None:
            changes, required, runnable = self._combined.get(action.id, (-1, 0, 0))
            if changes != self.changes:
                member_actions = self._members.get((action.id, None))
                if member_actions is None:
                    member_actions = self._members[action.id, None] = _actions_of_instances(
                        rsc, action
                    )
                required, runnable = self._combine_flags(member_actions, None)
                self._combined[action.id] = (self.changes, required, runnable)
        else:
            node_actions = self._by_node.get(action.id)
            if node_actions is None:
                node_actions = self._by_node[action.id] = _ActionsByNode(rsc, action)
            member_actions = node_actions.by_node.get(node, [])
            required, runnable = self._combine_flags(member_actions, node)
            if node_actions.groups_may_stop and len(member_actions) < node_actions.count:
                runnable = RUNNABLE  # a group that does nothing there may stop

        if required:
            action.flags &= ~OPTIONAL
        if not runnable and node is None:
            action.flags &= ~RUNNABLE
        return PSEUDO | (OPTIONAL ^ required) | runnable  # `OPTIONAL` unless one is required

    def _combine_flags(self, actions: list[Action], node: Node | None) -> tuple[int, int]:
        """Return two masks: OPTIONAL if any action is required, RUNNABLE if any is runnable."""
        required = runnable = 0
        for member_action in actions:
            flags = member_action.flags
            if member_action.rsc is not None and member_action.rsc.children:
                flags = self.flags_of(member_action, node)
            required |= ~flags & OPTIONAL
            runnable |= flags & RUNNABLE
        return required, runnable


def _actions_of_instances(rsc: Collective, action: Action) -> list[Action]:
    """Return the actions of the instances of *rsc* that *action* represents."""
    task = original_task(action)
    base = BASE_TASK.get(task, task)
    candidates = (
        newest_action(instance, base if instance.kind == ResourceKind.PRIMITIVE else task)
        for instance in _instances_for(rsc, action)
    )
    return [member_action for member_action in candidates if member_action is not None]


def _instances_for(rsc: Collective, action: Action) -> list[Resource]:
    """Return the parts of *rsc* that *action* is about: in a bundle, containers or services."""
    if isinstance(rsc, Bundle) and action.task in _ROLE_TASKS and rsc.inner is not None:
        return rsc.inner.children
    return instances_of(rsc)


class _ActionsByNode:
    """The instances' actions that one action of a clone or bundle represents, by node."""

    __slots__ = ("by_node", "count", "groups_may_stop")

    def __init__(self, rsc: Collective, action: Action) -> None:
        task = original_task(action)
        base = BASE_TASK.get(task, task)
        self.by_node: dict[Node, list[Action]] = {}
        self.count = 0
        self.groups_may_stop = False

        for instance in _instances_for(rsc, action):
            if instance.kind == ResourceKind.PRIMITIVE:
                latest = {candidate.node: candidate for candidate in _actions_for(instance, base)}
            elif (group_action := newest_action(instance, task)) is not None:
                self.groups_may_stop = base in _STOPPING_TASKS
                members = instance.children
                latest = {
                    candidate.node: group_action
                    for member in members
                    for candidate in _actions_for(member, base)
                }
            else:
                continue

            self.count += 1
            for node, member_action in latest.items():
                if node is not None:
                    self.by_node.setdefault(node, []).append(member_action)


def _actions_for(rsc: Resource, task: str) -> list[Action]:
    """Return the actions of *rsc* that do *task* (interval 0), oldest first."""
    return rsc.actions_by_key.get(f"{rsc.id}_{task}_0", [])


def instances_of(rsc: Resource) -> list[Resource]:
    """Return the instances of a clone, or the containers of a bundle."""
    if isinstance(rsc, Bundle):
        return [replica.container for replica in rsc.replicas]
    return rsc.children


def original_task(action: Action) -> str:
    """Return the task of *action*; for a notification, the task that it reports."""
    if action.task in ("notify", "notified"):
        return action.key.rpartition("_notify_")[2].rpartition("_")[0]
    return action.task


def state_of(rsc: Resource) -> int:
    """Return the highest current role of the primitives in *rsc*."""
    return max((primitive.role for primitive in rsc.primitives()), default=0)
