"""Low-level operations on the scheduler's actions: create them, find them by key, and order them.

An action's key is `RESOURCE_TASK_INTERVAL`, as in Pacemaker. A link says that one action comes
before another.
"""

from collections.abc import Iterator

from pcsx.pe.flags import OPTIONAL, PSEUDO, RUNNABLE
from pcsx.pe.model import Action, Node, OrderLink, Resource, WorkingSet


def key_of(rsc: Resource, task: str, interval_ms: int = 0) -> str:
    """Return the key of an operation of *rsc*."""
    return f"{rsc.id}_{task}_{interval_ms}"


def new_action(
    work: WorkingSet,
    rsc: Resource | None,
    key: str,
    task: str,
    node: Node | None,
    *,
    required: bool,
    interval_ms: int = 0,
) -> Action:
    """Create an action and register it with its resource, or by its key if it has none.

    The action is runnable and has the next id.
    """
    action = Action(work.next_action_id, rsc, key, task, node)
    work.next_action_id += 1
    action.interval_ms = interval_ms
    action.flags = RUNNABLE if required else RUNNABLE | OPTIONAL
    work.actions.append(action)
    if rsc is None:
        work.node_actions[key] = action
    else:
        rsc.actions.append(action)
        same_key = rsc.actions_by_key.get(key)
        if same_key is None:
            rsc.actions_by_key[key] = [action]
        else:
            same_key.append(action)
    return action


def node_pseudo_action(work: WorkingSet, name: str, *, required: bool) -> Action:
    """Return the pseudo action *name* of the whole cluster. Create it if it does not exist."""
    action = work.node_actions.get(name)
    if action is None:
        action = new_action(work, None, name, name, None, required=required)
        action.flags |= PSEUDO
    if required:
        action.flags &= ~OPTIONAL
    return action


def matching_actions(rsc: Resource, key: str, node: Node | None = None) -> list[Action]:
    """Return the actions of *rsc* with this key, oldest first; only those on *node* if given.

    A matching action that has no node yet gets *node*.
    """
    candidates = rsc.actions_by_key.get(key)
    if candidates is None:
        return []
    if node is None:
        return list(candidates)
    actions = []
    for action in candidates:
        if action.node is None:
            action.node = node
        if action.node is node:
            actions.append(action)
    return actions


def actions_on_node(rsc: Resource, key: str, node: Node) -> list[Action]:
    """Return the actions with this key that are already on *node*, oldest first."""
    return [action for action in rsc.actions_by_key.get(key, ()) if action.node is node]


def newest_action(rsc: Resource, task: str, node: Node | None = None) -> Action | None:
    """Return the newest one-off action of *rsc* for *task*, on *node* if given."""
    for action in reversed(rsc.actions_by_key.get(f"{rsc.id}_{task}_0", ())):
        if node is None or action.node is node:
            return action
    return None


def probes_of(rsc: Resource) -> Iterator[Action]:
    """Return the probes of *rsc*, newest first."""
    return reversed(rsc.actions_by_key.get(f"{rsc.id}_monitor_0", []))


def new_link(first: Action, then: Action, kind: int) -> bool:
    """Add a link of this *kind* between two actions. Return whether it is new.

    Nothing is added if an existing link between them already has one of the same properties.
    """
    if not kind or first is then:
        return False
    after = first.after
    before = then.before
    if len(after) <= len(before):
        for link in after:
            if link.then is then and link.given & kind:
                return False
    else:
        for link in before:
            if link.first is first and link.given & kind:
                return False
    link = OrderLink(first, then, kind)
    after.append(link)
    before.append(link)
    return True
