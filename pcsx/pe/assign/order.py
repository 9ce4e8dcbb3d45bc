"""Place all top-level resources, in the order of their priority and scores.

Placing one top-level resource is a *turn*. Each turn gets its own budget for following colocations
(`preferences.py`).
"""

from pcsx.pe.assign.dispatch import assign
from pcsx.pe.assign.guest_memory import largest_first
from pcsx.pe.assign.nodes import add_capacities, current_node, rank_nodes
from pcsx.pe.assign.preferences import begin_turn, upward_scores
from pcsx.pe.model import Node, Resource, ScoreTable, WorkingSet
from pcsx.pe.scores import NEVER
from pcsx.pe.sorting import merge_sorted


def assign_all(work: WorkingSet) -> None:
    """Assign all resources, connections to remote nodes first because other resources need them."""
    if work.show_utilization:
        add_capacities(work, "Original", work.nodes)
    resources = _placement_order(work)
    resources = work.resources = largest_first(resources) if work.sized_guests else resources
    if any(node.is_pcmk_remote for node in work.nodes):
        begin_turn(work)
        for rsc in resources:
            if rsc.is_connection:
                assign(work, rsc, prefer=rsc.partial_target)
    for rsc in resources:
        if not rsc.is_connection:
            _assign_in_turn(work, rsc)
    if work.show_utilization:
        add_capacities(work, "Remaining", work.nodes)


def _assign_in_turn(work: WorkingSet, rsc: Resource) -> None:
    """Assign one top-level resource, and record how many resources each node received.

    When only part of the cluster is replanned, `omitted_counts` stands in for the resources that
    were left out, so that ties between nodes are broken as in a full run.
    """
    for node, omitted in zip(work.nodes, work.omitted_counts.get(rsc.id, ()), strict=False):
        node.assigned_count += omitted
    begin_turn(work)
    before = [node.assigned_count for node in work.nodes]
    assign(work, rsc)
    work.placed_counts[rsc.id] = tuple(
        node.assigned_count - count for node, count in zip(work.nodes, before, strict=True)
    )


def _placement_order(work: WorkingSet) -> list[Resource]:
    """Return the top-level resources in the order of placement.

    If capacity counts, resources with the highest scores come first.
    """
    if work.options.placement_strategy == "default":
        return list(work.resources)
    nodes = rank_nodes(work, {node: node.base_score for node in work.nodes}, None, copies=None)
    cache: dict[Resource, ScoreTable] = {}

    def scores_of(rsc: Resource) -> ScoreTable:
        if rsc not in cache:
            cache[rsc] = upward_scores(work, rsc)
        return cache[rsc]

    begin_turn(work)

    def compare(left: Resource, right: Resource) -> int:
        if left.priority != right.priority:
            return right.priority - left.priority
        left_scores = scores_of(left)
        right_scores = scores_of(right)
        on_current = _score_on(right_scores, current_node(right)) - _score_on(
            left_scores, current_node(left)
        )
        if on_current:
            return on_current
        for node in nodes:
            difference = _score_on(right_scores, node) - _score_on(left_scores, node)
            if difference:
                return difference
        return 0

    return merge_sorted(list(work.resources), compare)


def _score_on(table: ScoreTable, node: Node | None) -> int:
    return NEVER if node is None else table.get(node, NEVER)
