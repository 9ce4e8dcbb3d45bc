"""Clone notifications: actions before and after each start, stop, promote and demote.

This happens in two stages. Along with the clone's own actions, `create_notify_actions` creates the
pseudo actions around each task. After all orders have been applied, `complete_notifications`
creates the notifications of the instances and their variables.
"""

from collections.abc import Iterable
from typing import Final

from pcsx.pe.actions.base import actions_on_node, key_of, new_action, new_link, newest_action
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.flags import FIRST_IMPLIES_THEN, OPTIONAL, ORDERED, PSEUDO, RUNNABLE
from pcsx.pe.model import Action, Clone, Node, Primitive, Resource, Role, WorkingSet
from pcsx.values import INFINITY

TASKS: Final = ("start", "stop", "promote", "demote")
_EMPTY_LIST: Final = " "
"""The value of an empty list in a notification."""


class NotifyActions:
    """The four pseudo actions (*markers*) around a clone's task or an instance's fencing.

    The notifications before the task run between `pre` and `pre_done`, and those after it between
    `post` and `post_done`.
    """

    __slots__ = ("post", "post_done", "pre", "pre_done", "task")

    def __init__(
        self,
        task: str,
        pre: Action | None,
        pre_done: Action | None,
        post: Action,
        post_done: Action,
    ) -> None:
        self.task = task
        self.pre = pre
        self.pre_done = pre_done
        self.post = post
        self.post_done = post_done


def create_notify_actions(work: WorkingSet, clone: Clone, action: Action, done: Action) -> None:
    """Create the pseudo actions around *action* of *clone*, which ends with *done*."""
    required = not action.flags & OPTIONAL
    pre = _notify_pseudo_action(work, clone, "pre", action.task, action.task, required=required)
    pre_done = _notify_pseudo_action(
        work, clone, "confirmed-pre", action.task, action.task, required=required
    )

    required = not done.flags & OPTIONAL
    post = _notify_pseudo_action(work, clone, "post", action.task, done.task, required=required)
    post_done = _notify_pseudo_action(
        work, clone, "confirmed-post", action.task, done.task, required=required
    )
    for marker in (post, post_done):
        marker.priority = INFINITY
        if not done.flags & RUNNABLE:
            marker.flags &= ~RUNNABLE

    new_link(pre, pre_done, ORDERED)
    new_link(pre_done, action, ORDERED)
    new_link(done, post, FIRST_IMPLIES_THEN)
    new_link(post, post_done, FIRST_IMPLIES_THEN)
    new_link(pre_done, post, ORDERED)

    markers = NotifyActions(action.task, pre, pre_done, post, post_done)
    clone.notifications[action.task] = markers
    _order_between_tasks(clone, markers)


def _order_between_tasks(clone: Clone, markers: NotifyActions) -> None:
    """Make the notifications of a task wait for those of the tasks that come before it."""
    before: dict[str, tuple[str, ...]] = {
        "start": ("stop", "demote"),
        "promote": ("stop", "start", "demote"),
        "stop": ("demote",),
    }
    for then, firsts in before.items():
        for first in firsts:
            if markers.task not in (first, then):
                continue
            earlier = clone.notifications.get(first)
            later = clone.notifications.get(then)
            if earlier is not None and later is not None and later.pre is not None:
                new_link(earlier.post_done, later.pre, ORDERED)


def _notify_pseudo_action(
    work: WorkingSet, clone: Resource, kind: str, task: str, key_task: str, *, required: bool
) -> Action:
    key = f"{clone.id}_{kind}_notify_{key_task}_0"
    name = "notified" if kind.startswith("confirmed") else "notify"
    known = clone.actions_by_key.get(key)
    action = known[0] if known else new_action(work, clone, key, name, None, required=required)
    action.flags |= PSEUDO | RUNNABLE
    if required:
        action.flags &= ~OPTIONAL
    action.meta["notify_key_type"] = kind
    action.meta["notify_key_operation"] = key_task
    action.meta["notify_type"] = "pre" if kind.endswith("pre") else "post"
    action.meta["notify_operation"] = task
    return action


# --- Notifications of instances -------------------------------------------------------------------


def complete_notifications(work: WorkingSet, clone: Clone) -> None:
    """Create the notifications of all instances of *clone*, and their content."""
    if not clone.notify:
        return
    for task in TASKS:
        markers = clone.notifications.get(task)
        if markers is not None:
            _complete_task(work, clone, markers)


def _complete_task(work: WorkingSet, clone: Clone, markers: NotifyActions) -> None:
    events = _CloneEvents(clone)
    assert markers.pre is not None and markers.pre_done is not None
    if events.has_task(markers.task):
        for marker in (markers.pre, markers.pre_done, markers.post, markers.post_done):
            marker.flags &= ~OPTIONAL

    variables = events.environment(work)
    for rsc in clone.primitives():
        for action in rsc.actions:
            if (
                action.task in TASKS
                and not action.interval_ms
                and action.node is not None
                and not action.flags & OPTIONAL
            ):
                action.meta.update(variables)

    # Stop notifications are created even if no instance stops, unless the clone is held.
    is_needed = events.has_task(markers.task) or (markers.task == "stop" and not clone.is_held)
    if not is_needed:
        return

    for rsc in clone.primitives():
        if markers.task in ("stop", "demote"):
            _notify_of_stop_or_demote(work, rsc, markers, variables)
        else:
            _notify_of_start_or_promote(work, rsc, markers, variables)


class _CloneEvents:
    """The planned tasks and the current roles of a clone's instances."""

    def __init__(self, clone: Clone) -> None:
        self.clone = clone
        self.acting: dict[str, list[tuple[str, Node]]] = {task: [] for task in TASKS}
        for rsc in clone.primitives():
            self._collect(rsc)

    def _collect(self, rsc: Primitive) -> None:
        for action in rsc.actions:
            if action.task not in TASKS or action.flags & OPTIONAL or action.node is None:
                continue
            if action.interval_ms:
                continue
            if action.flags & RUNNABLE:
                self.acting[action.task].append((rsc.id, action.node))
            elif action.task == "stop" and action.node.unclean:
                self.acting["stop"].append((rsc.id, action.node))

    def has_task(self, task: str) -> bool:
        """Return whether an instance is about to do *task*."""
        return bool(self.acting[task])

    def environment(self, work: WorkingSet) -> dict[str, str]:
        """Return the variables that each notification contains."""
        variables: dict[str, str] = {}
        for task in TASKS:
            _set_list_variables(variables, task, self.acting[task])

        roles: dict[str, list[tuple[str, Node]]] = {
            "active": [],
            "unpromoted": [],
            "promoted": [],
        }
        inactive: list[str] = []
        for rsc in self.clone.primitives():
            if rsc.role <= Role.STOPPED or not rsc.active:
                inactive.append(rsc.id)
                continue
            entry = (rsc.id, rsc.active[0])
            roles["active"].append(entry)
            if rsc.role in (Role.UNPROMOTED, Role.PROMOTED):
                roles[rsc.role.label.lower()].append(entry)

        _set_list_variables(variables, "active", roles["active"])
        for name, old_name in (("unpromoted", "slave"), ("promoted", "master")):
            _set_list_variables(variables, name, roles[name])
            _set_list_variables(variables, old_name, roles[name])
        variables["notify_inactive_resource"] = _joined(sorted(dict.fromkeys(inactive)))

        allowed = sorted(self.clone.allowed, key=lambda node: node.index)
        variables["notify_available_uname"] = _joined(node.name for node in allowed)
        variables["notify_all_uname"] = _joined(node.name for node in work.nodes)
        if self.clone.container_attribute_target == "host":
            variables["notify_all_hosts"] = _joined(_host_of(node).name for node in work.nodes)
        return variables


def _host_of(node: Node) -> Node:
    """Return the host of *node*: for a guest, the node where its container runs now."""
    if node.is_guest:
        assert node.connection is not None and node.connection.launcher is not None
        if node.connection.launcher.active:
            return node.connection.launcher.active[0]
    return node


def _set_list_variables(
    variables: dict[str, str], name: str, entries: list[tuple[str, Node]]
) -> None:
    by_id: dict[str, Node] = {}
    for rsc_id, node in sorted(entries, key=lambda entry: (entry[0], entry[1].id)):
        by_id.setdefault(rsc_id, node)
    variables[f"notify_{name}_resource"] = _joined(by_id)
    variables[f"notify_{name}_uname"] = _joined(node.name for node in by_id.values())


def _joined(words: Iterable[str]) -> str:
    return " ".join(words) or _EMPTY_LIST


def _notify_of_stop_or_demote(
    work: WorkingSet, rsc: Primitive, markers: NotifyActions, variables: dict[str, str]
) -> None:
    """Notify an active instance of stops or demotes, on the nodes where it runs now."""
    if rsc.role <= Role.STOPPED:
        return
    for node in rsc.active:
        stops = actions_on_node(rsc, key_of(rsc, "stop"), node)
        stop = stops[0] if stops else None
        lost = node.unclean or node.to_be_reset
        if stop is not None and stop.flags & PSEUDO and lost:
            continue
        _notify(work, rsc, node, markers, variables, after=False)
        if markers.task == "demote" or stop is None or stop.flags & OPTIONAL:
            _notify(work, rsc, node, markers, variables, after=True)


def _notify_of_start_or_promote(
    work: WorkingSet, rsc: Primitive, markers: NotifyActions, variables: dict[str, str]
) -> None:
    """Notify an instance that is or will be active of starts or promotes."""
    node = rsc.assigned
    if rsc.next_role <= Role.STOPPED or node is None or _is_unreachable(rsc, node):
        return
    start = newest_action(rsc, "start")
    starts = start is not None and not start.flags & OPTIONAL
    if markers.task != "start" or not starts:
        _notify(work, rsc, node, markers, variables, after=False)
    _notify(work, rsc, node, markers, variables, after=True)


def _is_unreachable(rsc: Primitive, node: Node) -> bool:
    """Return whether *rsc* starts on a remote node whose connection cannot start."""
    if not node.is_pcmk_remote or node.connection is None:
        return False
    start = newest_action(node.connection, "start")
    return (
        start is not None and not start.flags & RUNNABLE and newest_action(rsc, "start") is not None
    )


def _notify(
    work: WorkingSet,
    rsc: Primitive,
    node: Node,
    markers: NotifyActions,
    variables: dict[str, str],
    *,
    after: bool,
) -> Action | None:
    """Create one notification for *rsc*, between two of the clone's pseudo actions."""
    marker = markers.post if after else markers.pre
    done = markers.post_done if after else markers.pre_done
    if marker is None or done is None or not marker.flags & RUNNABLE or not node.online:
        return None
    kind = "post" if after else "pre"
    key = f"{rsc.id}_{kind}_notify_{markers.task}_0"
    action = ensure_action(work, rsc, "notify", node, required=not marker.flags & OPTIONAL, key=key)
    for name, value in (*marker.meta.items(), *variables.items()):
        action.meta.setdefault(name, value)
    new_link(marker, action, ORDERED)
    new_link(action, done, ORDERED)
    if after:
        action.priority = INFINITY
        for recurring in rsc.actions:
            if recurring.interval_ms and recurring.task != "cancel":
                new_link(done, recurring, ORDERED)
    return action


# --- Stops that fencing implies -------------------------------------------------------------------


def notify_of_fencing(
    work: WorkingSet, collective: Resource, rsc: Primitive, fence: Action
) -> None:
    """Notify the other instances in *collective* that *fence* has stopped *rsc*."""
    assert fence.node is not None
    post = _notify_pseudo_action(work, rsc, "post", "stop", "stonith", required=False)
    post_done = _notify_pseudo_action(
        work, rsc, "confirmed-post", "stop", "stonith", required=False
    )
    for marker in (post, post_done):
        marker.priority = INFINITY
        marker.flags &= ~OPTIONAL
    new_link(fence, post, FIRST_IMPLIES_THEN)
    new_link(post, post_done, FIRST_IMPLIES_THEN)
    variables: dict[str, str] = {}
    _set_list_variables(variables, "stop", [(rsc.id, fence.node)])
    markers = NotifyActions("stop", None, None, post, post_done)
    for other in collective.primitives():
        _notify_of_stop_or_demote(work, other, markers, variables)
