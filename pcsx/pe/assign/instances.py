"""Distribution of clone instances and bundle containers over the nodes.

Running instances are placed first, the most preferred first, and stay on their nodes if possible.
The others go to nodes that have room. `Collective.counts` is the number of instances on each node.
"""

from collections.abc import Callable

from pcsx.pe.assign.colocated import has_influence, this_with, with_this
from pcsx.pe.assign.dispatch import assign
from pcsx.pe.assign.nodes import current_node, is_usable, undo_assignment
from pcsx.pe.assign.preferences import NONNEGATIVE, merge_colocated_scores
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Collective, Node, Resource, ScoreTable, WorkingSet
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
        left_node, left_forbidden = _current_placement(left)
        right_node, right_forbidden = _current_placement(right)
        if left_forbidden is not right_forbidden:
            return 1 if left_forbidden else -1
        if left.priority != right.priority:
            return right.priority - left.priority
        if left_node is None and right_node is None:
            return 0
        if left_node is None or right_node is None:
            return 1 if left_node is None else -1
        return (
            _compare_nodes(collective, left_node, right_node)
            or is_failed(left) - is_failed(right)
            or (oldest_first and _compare_starts(work, left, left_node, right, right_node))
            or _compare_colocated(work, left, left_node, right, right_node)
            or number_of(left) - number_of(right)
        )

    return compare


def _current_placement(instance: Resource) -> tuple[Node | None, bool]:
    """Return the current node of *instance*, and whether the instance is banned from it.

    The node is None if the instance is inactive or banned.
    """
    node = current_node(instance)
    if node is None:
        return None, False
    if instance.allowed.get(node, NEVER) < 0:
        return None, True
    return node, False


def _compare_nodes(collective: Collective, left: Node, right: Node) -> int:
    if left.available is not right.available:
        return -1 if left.available else 1
    left_known = left in collective.allowed
    right_known = right in collective.allowed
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
    left_start = _start_transition(work, left, left_node)
    right_start = _start_transition(work, right, right_node)
    if left_start is None or right_start is None:
        return 0

    left_uuid, left_number = left_start
    right_uuid, right_number = right_start
    if left_uuid != right_uuid:
        return 0  # the numbers come from different DCs
    return left_number - right_number


def _start_transition(work: WorkingSet, instance: Resource, node: Node) -> tuple[str, int] | None:
    """Return the transition that last started *instance* on *node*, or found it running there.

    The result is the UUID of the controller that ran the transition, and its number.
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
    return _colocated_score(work, right, right_node) - _colocated_score(work, left, left_node)


def _colocated_score(work: WorkingSet, instance: Resource, node: Node) -> int:
    table: ScoreTable = {node: node.base_score}
    for colocation in this_with(instance):
        factor = factor_of(colocation.score)
        table = merge_colocated_scores(
            work,
            source=colocation.primary,
            target=instance,
            table=table,
            colocation=colocation,
            factor=factor,
            mode=0,
        )

    for colocation in with_this(instance):
        if has_influence(colocation, instance):
            factor = factor_of(colocation.score)
            table = merge_colocated_scores(
                work,
                source=colocation.dependent,
                target=instance,
                table=table,
                colocation=colocation,
                factor=factor,
                mode=NONNEGATIVE,
            )

    return table[node]


# --- Distribution ---------------------------------------------------------------------------------


def distribute(
    work: WorkingSet,
    collective: Collective,
    instances: list[Resource],
    *,
    max_total: int,
    max_per_node: int,
) -> None:
    """Assign up to *max_total* of *instances* in order, at most *max_per_node* per node."""
    collective.counts = {}
    available = sum(1 for node in collective.allowed if node.available)
    even_share = max(1, max_total // available) if available else 1
    assigned = sum(
        1 for instance in instances if instance.is_assigned and has_assigned_node(instance)
    )

    # Running instances get the first choice, up to an even share of each node.
    for instance in instances:
        if assigned >= max_total:
            break
        if instance.is_assigned or not instance.active or instance.failed:
            continue

        current = current_node(instance)
        assert current is not None
        if (
            not is_usable(current, current.base_score)
            or collective.counts.get(current, 0) >= even_share
        ):
            continue
        if not is_usable(current, instance.allowed.get(current, NEVER)):
            continue

        stays = _try_current_node(
            work,
            collective,
            instance,
            current,
            tries=max_total - assigned,
            max_per_node=max_per_node,
        )
        if stays:
            assigned += 1

    # Then the remaining instances go wherever there is room.
    for instance in instances:
        if instance.is_assigned:
            continue
        if assigned >= max_total:
            ban_everywhere(instance, work.nodes)
            note(work, Why.CLONE_FULL, instance, None, max_total)
            continue
        node = _assign_within_limits(work, collective, instance, None, max_per_node)
        if node is not None:
            collective.counts[node] = collective.counts.get(node, 0) + 1
            assigned += 1


def has_assigned_node(rsc: Resource) -> bool:
    """Return whether *rsc*, or anything in it, is assigned to a node."""
    return rsc.assigned is not None or any(has_assigned_node(child) for child in rsc.children)


def _try_current_node(
    work: WorkingSet,
    collective: Collective,
    instance: Resource,
    current: Node,
    *,
    tries: int,
    max_per_node: int,
) -> bool:
    """Try to keep *instance* on its current node, and return whether it stays.

    If another node is better, reserve a slot there for another instance and try again.
    """
    counts = dict(collective.counts)
    tables = [(rsc, dict(rsc.allowed)) for rsc in (instance, *instance.children)]
    stays = False

    for _ in range(tries):
        notes_before = len(work.notes)
        node = _assign_within_limits(
            work, collective, instance, current, max_per_node, reversible=True
        )
        if node is current:
            stays = True
            break

        # Undo the attempt.
        _discard_notes(work, notes_before, instance)
        for rsc, table in tables:
            rsc.allowed = dict(table)
        if node is None:
            instance.is_assigned = False
            break
        undo_assignment(instance)
        collective.counts[node] = collective.counts.get(node, 0) + 1

    collective.counts = counts
    if stays:
        counts[current] = counts.get(current, 0) + 1
    return stays


def _discard_notes(work: WorkingSet, since: int, instance: Resource) -> None:
    """Discard the reasons recorded for a tentative assignment of *instance*."""
    ids = {rsc.id for rsc in instance.walk()}
    work.notes[since:] = [noted for noted in work.notes[since:] if noted[1] not in ids]


def _assign_within_limits(
    work: WorkingSet,
    collective: Collective,
    instance: Resource,
    prefer: Node | None,
    max_per_node: int,
    *,
    reversible: bool = False,
) -> Node | None:
    """Assign *instance*, but not to nodes that are full or banned for the whole collective."""
    counts = collective.counts
    collective_scores = collective.allowed
    for node in instance.allowed:
        if (
            instance.removed
            or not node.available
            or collective_scores.get(node, NEVER) < 0
            or counts.get(node, 0) >= max_per_node
        ):
            instance.allowed[node] = NEVER
            for child in instance.children:
                if node in child.allowed:
                    child.allowed[node] = NEVER
    return assign(work, instance, prefer=prefer, reversible=reversible)
