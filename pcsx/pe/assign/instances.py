"""Distribution of clone instances and bundle containers over the nodes.

Instances stay on their nodes if possible, the best first. The others go to nodes that have room.
`Collective.counts` is the number of instances on each node.
"""

from __future__ import annotations

from collections.abc import Callable

from pcsx.pe.assign.colocated import has_influence, this_with, with_this
from pcsx.pe.assign.dispatch import assign
from pcsx.pe.assign.nodes import current_node, is_usable, take_back
from pcsx.pe.assign.preferences import NONNEGATIVE, with_wishes
from pcsx.pe.model import Collective, Node, Resource, Table, WorkingSet
from pcsx.pe.notes import note
from pcsx.pe.read.index import in_order, since_start
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER, ban_everywhere, factor_of

Compare = Callable[[Resource, Resource], int]


# --- The order of placement -----------------------------------------------------------------------


def compare_instances(
    work: WorkingSet, collective: Collective, *, oldest_first: bool = False
) -> Compare:
    """Return the comparison by which the instances of *collective* are sorted before placement.

    With *oldest_first*, instances that were started earlier come before others, if everything
    before colocations and instance numbers is equal.
    """

    def compare(left: Resource, right: Resource) -> int:
        if left.active and right.active and len(left.active) != len(right.active):
            return len(left.active) - len(right.active)
        left_node, left_forbidden = _place_of(left)
        right_node, right_forbidden = _place_of(right)
        if left_forbidden is not right_forbidden:
            return 1 if left_forbidden else -1
        if left.priority != right.priority:
            return right.priority - left.priority
        if left_node is None and right_node is None:
            return 0
        if left_node is None or right_node is None:
            return 1 if left_node is None else -1
        return (
            _compare_places(collective, left_node, right_node)
            or is_failed(left) - is_failed(right)
            or (oldest_first and _compare_starts(work, left, left_node, right, right_node))
            or _compare_colocated(work, left, left_node, right, right_node)
            or number_of(left) - number_of(right)
        )

    return compare


def _place_of(instance: Resource) -> tuple[Node | None, bool]:
    """Return the node of *instance*, or None if it is inactive; and whether it is banned from it.

    If it is banned, the node is None too.
    """
    node = current_node(instance)
    if node is None:
        return None, False
    if instance.allowed.get(node, NEVER) < 0:
        return None, True
    return node, False


def _compare_places(collective: Collective, left: Node, right: Node) -> int:
    if left.available is not right.available:
        return -1 if left.available else 1
    left_known, right_known = left in collective.allowed, right in collective.allowed
    if not (left_known and right_known):
        return right_known - left_known
    return collective.counts.get(left, 0) - collective.counts.get(right, 0)


def is_failed(rsc: Resource) -> bool:
    """Return whether *rsc* or anything in it has failed."""
    return rsc.failed or any(is_failed(child) for child in rsc.children)


def number_of(instance: Resource) -> int:
    """Return the number of an instance or container, or -1 if it has none."""
    return -1 if instance.instance is None else instance.instance


def _compare_starts(
    work: WorkingSet, left: Resource, left_node: Node, right: Resource, right_node: Node
) -> int:
    """Return a negative number if *left* was started by an earlier transition than *right*."""
    ours, theirs = _started_by(work, left, left_node), _started_by(work, right, right_node)
    if ours is None or theirs is None or ours[0] != theirs[0]:
        return 0  # numbered by different components
    return ours[1] - theirs[1]


def _started_by(work: WorkingSet, instance: Resource, node: Node) -> tuple[str, int] | None:
    """Return the transition that last started *instance* on *node*, or found it running there.

    The result is the id of the component that numbers the transitions, and the number.
    """
    if work.history is None:
        return None
    starts = []
    for rsc in instance.primitives():
        entries = since_start(in_order(work.history.operations(node, rsc)))
        if not entries or entries[0].transition < 0:
            return None
        starts.append((entries[0].uuid, entries[0].transition))
    return max(starts) if len({uuid for uuid, _ in starts}) == 1 else None


def _compare_colocated(
    work: WorkingSet, left: Resource, left_node: Node, right: Resource, right_node: Node
) -> int:
    """Compare the scores that colocations give to two instances on their nodes, highest first."""
    return _score_here(work, right, right_node) - _score_here(work, left, left_node)


def _score_here(work: WorkingSet, instance: Resource, node: Node) -> int:
    table: Table = {node: node.base_score}
    for colocation in this_with(instance):
        factor = factor_of(colocation.score)
        table = with_wishes(work, colocation.primary, instance, table, colocation, factor, 0)
    for colocation in with_this(instance):
        if has_influence(colocation, instance):
            factor = factor_of(colocation.score)
            table = with_wishes(
                work, colocation.dependent, instance, table, colocation, factor, NONNEGATIVE
            )
    return table[node]


# --- Distribution ---------------------------------------------------------------------------------


def distribute(
    work: WorkingSet,
    collective: Collective,
    instances: list[Resource],
    *,
    most: int,
    most_per_node: int,
) -> None:
    """Assign up to *most* of *instances* in this order, at most *most_per_node* to each node."""
    collective.counts = {}
    available = sum(1 for node in collective.allowed if node.available)
    optimal = max(1, most // available) if available else 1
    assigned = sum(1 for instance in instances if instance.is_assigned and nodes_taken(instance))
    for instance in instances:
        if assigned >= most:
            break
        if instance.is_assigned or not instance.active or instance.failed:
            continue
        here = current_node(instance)
        assert here is not None
        if not is_usable(here, here.base_score) or collective.counts.get(here, 0) >= optimal:
            continue
        if not is_usable(here, instance.allowed.get(here, NEVER)):
            continue
        assigned += _try_here(
            work, collective, instance, here, tries=most - assigned, most_per_node=most_per_node
        )
    for instance in instances:
        if instance.is_assigned:
            continue
        if assigned >= most:
            ban_everywhere(instance, work.nodes)
            note(work, Why.CLONE_FULL, instance, None, most)
            continue
        node = _assign_within_limits(work, collective, instance, None, most_per_node)
        if node is not None:
            collective.counts[node] = collective.counts.get(node, 0) + 1
            assigned += 1


def nodes_taken(rsc: Resource) -> bool:
    """Return whether *rsc*, or anything in it, is assigned to a node."""
    return rsc.assigned is not None or any(nodes_taken(child) for child in rsc.children)


def _try_here(
    work: WorkingSet,
    collective: Collective,
    instance: Resource,
    here: Node,
    *,
    tries: int,
    most_per_node: int,
) -> bool:
    """Try to keep *instance* on its node. Return whether it stays.

    If another node is better, one place on that node is reserved for another instance, and this one
    is tried again.
    """
    counts = dict(collective.counts)
    tables = [(rsc, dict(rsc.allowed)) for rsc in (instance, *instance.children)]
    stays = False
    for _ in range(tries):
        notes_before = len(work.notes)
        node = _assign_within_limits(
            work, collective, instance, here, most_per_node, reversible=True
        )
        if node is here:
            stays = True
            break
        _forget_notes(work, notes_before, instance)
        for rsc, table in tables:
            rsc.allowed = dict(table)
        if node is None:
            instance.is_assigned = False
            break
        take_back(instance)
        collective.counts[node] = collective.counts.get(node, 0) + 1
    collective.counts = counts
    if stays:
        counts[here] = counts.get(here, 0) + 1
    return stays


def _forget_notes(work: WorkingSet, since: int, instance: Resource) -> None:
    """Delete the notes about a node for *instance* that was only tried."""
    ids = {rsc.id for rsc in instance.walk()}
    work.notes[since:] = [noted for noted in work.notes[since:] if noted[1] not in ids]


def _assign_within_limits(
    work: WorkingSet,
    collective: Collective,
    instance: Resource,
    prefer: Node | None,
    most_per_node: int,
    *,
    reversible: bool = False,
) -> Node | None:
    """Assign *instance*, but not to nodes that are full or banned for the whole collective."""
    counts, general = collective.counts, collective.allowed
    for node in instance.allowed:
        if (
            instance.removed
            or not node.available
            or general.get(node, NEVER) < 0
            or counts.get(node, 0) >= most_per_node
        ):
            instance.allowed[node] = NEVER
            for child in instance.children:
                if node in child.allowed:
                    child.allowed[node] = NEVER
    return assign(work, instance, prefer=prefer, reversible=reversible)
