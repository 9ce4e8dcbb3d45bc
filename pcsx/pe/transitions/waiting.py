"""Decide which actions must wait for the operations of earlier transitions.

A resource waits if its cell (`components.py`) is *busy*. Fencing a node, shutting it down and
freeing its capacity concern many cells, but do not join them. Through such a *shared* action the
wait passes in one direction only: from an action to those that are ordered after it. Likewise,
a *follower*, such as a backup job, waits for its service, but the service does not wait for it.
"""

from collections.abc import Callable, Collection, Iterator

from pcsx.cib.resources.stop_order import reachable
from pcsx.pe.flags import PSEUDO
from pcsx.pe.incremental.components import (
    Dependency,
    Member,
    ResourcePartition,
    find_by_history_name,
    list_dependencies,
    member_of,
    top_level_ids,
)
from pcsx.pe.model import Action, Node, Primitive, Resource, WorkingSet
from pcsx.pe.transition import FENCING, Busy
from pcsx.pe.transitions.graph import enters, is_input

type _Tops = dict[Resource, Member]


def build_wait_predicate(work: WorkingSet, busy: Collection[Busy]) -> Callable[[Action], bool]:
    """Return a predicate for the actions that must wait for what is *busy*."""
    tops = top_level_ids(work)
    cells = ResourcePartition()
    actions = [action for action in work.actions if enters(action)]

    unrecorded = list(_unrecorded(work, busy))
    names = {name for name, _ in busy} | _former_relatives(work, unrecorded)
    waiting = {tops[rsc] for name in names for rsc in _primitives(work, name) if rsc in tops}
    waiting.update(member_of(action, tops) for action in _held_by_nodes(work, actions, busy))
    changing, unchanged = _connections(work, tops, actions, busy)
    waiting |= changing

    shared = {member_of(action, tops) for action in work.actions if _is_shared(action)}
    dependencies = list_dependencies(work, tops, idle=shared | (unchanged - waiting))
    followers = _find_followers(work, dependencies)
    for first, then in dependencies:
        if then not in followers:
            cells.join(first, then)

    # Pass the wait on along the links of shared actions. Otherwise a resource would be stopped for
    # a move although it cannot start yet.
    links = [
        (cells.root(member_of(link.first, tops)), cells.root(member_of(action, tops)))
        for action in actions
        for link in action.before
        if (_is_shared(action) or _is_shared(link.first))
        and enters(link.first)
        and is_input(action, link)
    ]
    links += [(cells.root(first), then) for first, then in dependencies if then in followers]

    roots = set(map(cells.root, waiting))
    roots |= reachable(roots, links)
    return lambda action: cells.root(member_of(action, tops)) in roots


def _find_followers(work: WorkingSet, dependencies: Collection[Dependency]) -> set[Member]:
    """Return the primitives that go where a service goes, and whose results cannot affect it."""
    followers = set[Member]()
    affecting = {first for first, _ in dependencies}

    for colocation in work.colocations:
        rsc = colocation.dependent
        if colocation.influence or colocation.score < 0:
            affecting.add(rsc.id)
        elif isinstance(rsc, Primitive) and rsc.parent is None:
            followers.add(rsc.id)
    return followers - affecting


def _is_shared(action: Action) -> bool:
    """Return whether *action* concerns a whole node. A guest's fencing belongs to its machine."""
    if action.rsc is not None or action.node is None:
        return False
    return action.task != "stonith" or not action.flags & PSEUDO


def _primitives(work: WorkingSet, name: str) -> list[Primitive]:
    """Return the instances that *name* may refer to, or the parts of the bundle *name*."""
    return [part for rsc in find_by_history_name(work, name) for part in rsc.primitives()]


def _held_by_nodes(
    work: WorkingSet, actions: Collection[Action], busy: Collection[Busy]
) -> Iterator[Action]:
    """Yield those of *actions* that wait because of what is *busy* on their node."""
    nodes = {node for _, node in busy}
    names = {name for name, _ in busy}
    fenced = {node for name, node in busy if name == FENCING}
    unfenceable = {node for name, node in busy if not name}
    claimed = {node for name, node in busy if _takes_unplanned_capacity(work, name, node)}

    for action in actions:
        if (node := action.node) is None:
            continue
        if action.task == "stonith":
            # Fencing a responsive node would abort a migration. A lost one has nothing to lose.
            is_held = node.online and node.name in unfenceable
            is_held |= bool(fenced) and not work.options.concurrent_fencing
        elif action.task in ("start", "migrate_from") and _needs_capacity(work, action.rsc):
            is_held = node.name in claimed
        elif action.task == "do_shutdown":
            # An operation on another node can decide whether a resource here must be stopped.
            is_held = node.name in nodes or any(rsc.id in names for rsc in node.running)
        else:
            is_held = False

        # A node that is about to lose its power gets no work, and is not fenced a second time.
        if is_held or node.name in fenced:
            yield action


def _needs_capacity(work: WorkingSet, rsc: Resource | None) -> bool:
    if not isinstance(rsc, Primitive):
        return False
    is_limited = work.options.placement_strategy != "default"
    return (is_limited and bool(rsc.utilization)) or rsc.memory is not None


def _takes_unplanned_capacity(work: WorkingSet, name: str, node: str) -> bool:
    """Return whether *name* may be starting on *node*, where this plan has no room for it."""
    instances = [rsc for rsc in _primitives(work, name) if _needs_capacity(work, rsc)]
    counted = {host.name for rsc in instances for host in (rsc.assigned, *rsc.active) if host}
    return bool(instances) and node not in counted


def _unrecorded(work: WorkingSet, busy: Collection[Busy]) -> Iterator[str]:
    """Yield the resources that may be starting on a node whose history does not show it yet."""
    if not work.cib.removals:
        return

    for name, node in busy:
        if not any(host.name == node for rsc in _primitives(work, name) for host in rsc.active):
            yield name.partition(":")[0]


def _former_relatives(work: WorkingSet, names: Collection[str]) -> set[str]:
    """Return the resources that `removals.py` would hold back if it saw that *names* are running.

    Otherwise a service that is renamed while its start is on the way would run twice.
    """
    links = [
        (order.dependent, order.dependency)
        for removal in work.cib.removals
        for order in removal.orders
    ]
    links += [(dependency, dependent) for dependent, dependency in links]
    replacements: set[str] = set()
    for removal in work.cib.removals:
        links += [(old, new) for old in removal.removed for new in removal.added]
        if not set(removal.removed).isdisjoint(names):
            # A script may create the resource under its new name in a later change.
            primitives = (rsc for top in work.resources for rsc in top.primitives())
            replacements = {rsc.id for rsc in primitives if not (rsc.known or rsc.active)}
    return reachable(names, links) | replacements


def _connections(
    work: WorkingSet, tops: _Tops, actions: Collection[Action], busy: Collection[Busy]
) -> tuple[set[Member], set[Member]]:
    """Return the connections that must wait for their remote node, and those that do not change.

    The latter do not join the resources on their node into one cell.
    """
    nodes = {node for _, node in busy}
    remotes = [node for node in work.nodes if node.connection is not None]
    changing = {tops[action.rsc] for action in actions if action.rsc is not None}
    waiting = set[Member]()
    unchanged = set[Member]()
    for node in remotes:
        members = _connection_members(node, tops)
        # If a remote node is disconnected, only reconnecting can deliver the operation's result.
        if _is_disconnected(node, nodes):
            unchanged |= members
            continue
        unchanged |= members - changing
        if node.name in nodes:
            waiting |= members & changing
    return waiting, unchanged


def _is_disconnected(node: Node, names: Collection[str]) -> bool:
    """Return whether *node* is a remote node in *names* whose connection is not running."""
    if node.name not in names or not node.is_remote or node.connection is None:
        return False
    return not any(host.online and not host.unclean for host in node.connection.active)


def _connection_members(node: Node, tops: _Tops) -> set[Member]:
    """Return the connection to the remote or guest *node*, and the resource that runs a guest."""
    connection = node.connection
    assert connection is not None
    resources = (connection, connection.launcher)
    return {tops[rsc] for rsc in resources if rsc is not None and rsc in tops}
