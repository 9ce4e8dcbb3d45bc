"""Rank nodes, and assign a resource to a node.

A resource's score table (`Resource.allowed`) holds its preferences, and `Node.available` says
whether a node can run resources at all. This module also breaks ties between nodes of equal score.
"""

from collections.abc import Callable, Iterable

from pcsx.pe.assign.table_order import in_table_order
from pcsx.pe.explain.notes import note
from pcsx.pe.flags import OPTIONAL, RUNNABLE
from pcsx.pe.model import Node, Primitive, Requires, Resource, Role, ScoreTable, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER
from pcsx.pe.sorting import merge_sorted

type RankKey = tuple[int, int, bool, str]
"""The negated score, the number of resources, whether it is a move, and the name. Lowest wins."""


def current_node(rsc: Resource) -> Node | None:
    """Return the node where *rsc* is active; if there are several, the one that matters."""
    active = rsc.active
    if not active:
        return None
    if len(active) == 1 or rsc.children:
        return active[0]
    if rsc.partial_source is not None and rsc.partial_source in active:
        return rsc.partial_source
    if rsc.requires >= Requires.FENCING:
        return active[0]
    return next((node for node in active if node.online and not node.unclean), active[0])


def is_usable(node: Node, score: int) -> bool:
    """Return whether *node* can take a resource that has *score* there."""
    return score >= 0 and node.available


def host_is_chosen(node: Node) -> bool:
    """Return whether the container of a guest or bundle node is already assigned to a node."""
    connection = node.connection
    if connection is None or connection.launcher is None:
        return True
    return connection.launcher.assigned is not None


def rank_nodes(
    work: WorkingSet, table: ScoreTable, current: Node | None, *, copies: int | None = 0
) -> list[Node]:
    """Return the nodes of *table*, the best first.

    With `placement-strategy=balanced`, A may be better than B, B than C, and C than A. The result
    then depends on the order before sorting: that of Pacemaker's hash table
    (`table_order.in_table_order`), or that of *table* if *copies* is None.
    """
    if work.options.placement_strategy == "balanced":
        nodes = list(table) if copies is None else in_table_order(table, copies=copies)[::-1]
        return merge_sorted(nodes, _compare_by_capacity(table, current))
    key = _rank_keys(work, table, current)
    return sorted(table, key=key.__getitem__)


def best_node(
    work: WorkingSet, table: ScoreTable, current: Node | None, *, copies: int = 0
) -> Node | None:
    """Return the best node of *table*, or None if it is empty. For *copies* see `rank_nodes`."""
    if not table:
        return None
    if work.options.placement_strategy == "balanced":
        return rank_nodes(work, table, current, copies=copies)[0]

    top_score = max([score if node.available else NEVER for node, score in table.items()])
    best: Node | None = None
    best_key: RankKey | None = None
    minimal = work.options.placement_strategy == "minimal"
    for node, score in table.items():
        if (score if node.available else NEVER) != top_score:
            continue
        key = (
            (0, 0, False, node.name)
            if minimal
            else (0, node.assigned_count, node is not current, node.name)
        )
        if best_key is None or key < best_key:
            best = node
            best_key = key

    return best


def _rank_keys(work: WorkingSet, table: ScoreTable, current: Node | None) -> dict[Node, RankKey]:
    if work.options.placement_strategy == "minimal":
        return {
            node: (-score if node.available else -NEVER, 0, False, node.name)
            for node, score in table.items()
        }
    return {
        node: (
            -score if node.available else -NEVER,
            node.assigned_count,
            node is not current,
            node.name,
        )
        for node, score in table.items()
    }


def _compare_by_capacity(table: ScoreTable, current: Node | None) -> Callable[[Node, Node], int]:
    def compare(left: Node, right: Node) -> int:
        left_score = table[left] if left.available else NEVER
        right_score = table[right] if right.available else NEVER
        if left_score != right_score:
            return right_score - left_score
        if balance := compare_capacity(left, right):
            return -balance
        left_key = (left.assigned_count, left is not current, left.name)
        right_key = (right.assigned_count, right is not current, right.name)
        return -1 if left_key < right_key else 1

    return compare


def compare_capacity(left: Node, right: Node) -> int:
    """Compare free capacity: positive if *left* has more in the majority of attributes."""
    balance = 0
    for name in left.utilization.keys() | right.utilization.keys():
        left_free = left.utilization.get(name, 0)
        right_free = right.utilization.get(name, 0)
        balance += (left_free > right_free) - (left_free < right_free)
    return balance


def assign_to_node(
    work: WorkingSet, rsc: Primitive, node: Node | None, *, forced: bool, reversible: bool
) -> bool:
    """Assign *rsc* to *node*, or to no node if it cannot run there. Return whether it has a node.

    With *forced*, neither scores nor the state of the node matter. With *reversible*, a failure
    does not change the planned role and actions, because the caller will undo the assignment.
    """
    if node is not None and not forced and not _can_take(rsc, node):
        if not reversible:
            rsc.next_role = Role.STOPPED
        node = None

    undo_assignment(rsc)
    rsc.is_assigned = True
    if node is None:
        if not reversible:
            note(work, Why.NO_NODE, rsc, None)
            unassign(rsc)
        return False

    rsc.assigned = node
    rsc.assigned_score = node.base_score if forced else rsc.allowed[node]
    node.assigned_count += 1
    _consume_capacity(node, rsc, 1)
    if work.show_utilization:
        work.score_lines.append(
            f"pcmk__assign_resource: {rsc.id} utilization on {node.name}:"
            + utilization_text(rsc.utilization)
        )
    return True


def _can_take(rsc: Primitive, node: Node) -> bool:
    score = rsc.allowed.get(node, NEVER)
    return score >= 0 and (node.available or node.is_guest)


def unassign(rsc: Primitive) -> None:
    """Update the planned actions of *rsc* after it turned out that it will not run anywhere."""
    rsc.next_role = Role.STOPPED
    for action in rsc.actions:
        if action.task == "stop":
            action.flags &= ~OPTIONAL
        elif action.task == "start" or (
            action.interval_ms and action.meta.get("op_target_rc") != "7"  # "not running"
        ):
            action.flags &= ~RUNNABLE


def undo_assignment(rsc: Resource) -> None:
    """Undo the assignment of *rsc* and of everything in it."""
    for child in rsc.children:
        undo_assignment(child)
    node = rsc.assigned
    rsc.is_assigned = False
    rsc.assigned = None
    if node is None or rsc.children:
        return
    node.assigned_count -= 1
    _consume_capacity(node, rsc, -1)


def _consume_capacity(node: Node, rsc: Resource, times: int) -> None:
    """Subtract the utilization of *rsc* from *node*'s capacity; with *times* -1, add it back."""
    for name, amount in rsc.utilization.items():
        if name in node.utilization:
            node.utilization[name] -= times * amount
    if rsc.memory is not None and node.memory is not None and node not in rsc.memory.hosts:
        node.memory.free_mib -= times * rsc.memory.size_mib


def utilization_text(utilization: dict[str, int]) -> str:
    """Return the amounts sorted by name, each after a space."""
    return "".join(f" {name}={utilization[name]}" for name in sorted(utilization))


def add_capacities(work: WorkingSet, when: str, nodes: Iterable[Node]) -> None:
    """Add a line with the capacity of each node to the score lines."""
    work.score_lines += [
        f"{when}: {node.name} capacity:{utilization_text(node.utilization)}"
        for node in nodes
        if not node.is_bundle
    ]
