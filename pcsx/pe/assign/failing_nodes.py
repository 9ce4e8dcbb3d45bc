"""Try a node last if its readiness checks show that a service will fail there (`WILL_FAIL`).

Next to last comes a node that cannot be fenced (`NO_WATCHDOG`): a service could not fail over from
there.

The rating only chooses among the nodes that the constraints have left. It is not a score, because a
score could move a running service, lose against a larger score, or rule out the only node.
"""

from collections.abc import Iterable

from pcsx.cib.state.status import NO_WATCHDOG, STILL_ARMING, WILL_FAIL
from pcsx.pe.assign.colocated import attribute_of, with_this
from pcsx.pe.assign.network_checks import can_take
from pcsx.pe.assign.nodes import is_usable, rank_nodes
from pcsx.pe.assign.partners import Need, needs_of, present_nodes
from pcsx.pe.assign.promotable import promotion_score, single_node
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Clone, Node, Primitive, Resource, Role, ScoreTable, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER
from pcsx.values import INFINITY


def avoid_failing_node(work: WorkingSet, rsc: Primitive, best: Node) -> Node:
    """Return the node for *rsc*: *best*, or the next one if its service will fail there."""
    table = rsc.allowed
    if not _is_rated(best) or not is_usable(best, table[best]):
        return best
    nodes = [node for node in rank_nodes(work, table, None) if is_usable(node, table[node])]
    nodes.sort(key=lambda node: (node is not best, -table[node], node not in rsc.active))
    return _choose(work, (rsc, False), {node: table[node] for node in nodes})


def promote_failing_last(work: WorkingSet, clone: Clone) -> None:
    """Reorder the ranked instances of *clone*, so that none is promoted where its service fails."""
    instances = clone.children
    for rank in range(min(clone.promoted_max, len(instances))):
        candidates: dict[Node, Resource] = {}
        for instance in instances[rank:]:
            if instance.promotion_priority >= 0 and (node := single_node(instance)) is not None:
                candidates.setdefault(node, instance)
        if candidates and _is_rated(next(iter(candidates))):
            scores = {node: instance.promotion_priority for node, instance in candidates.items()}
            chosen = candidates[_choose(work, (clone, True), scores)]
            instances.remove(chosen)
            instances.insert(rank, chosen)


def _choose(work: WorkingSet, first: Need, scores: ScoreTable) -> Node:
    """Return the first node of *scores*, unless fewer resources will fail on a later one."""
    best, *others = scores
    # A score of INFINITY is mandatory, and `resource move` relies on that.
    others = [node for node in others if scores[node] >= INFINITY or scores[best] < INFINITY]
    if not others or _is_on(first, best):
        return best

    needs = needs_of(first, _should_run)
    failing = _failing_resources(work, needs, best)
    has_drawback = failing or _lacks_watchdog(best, needs)

    # Stay if any of the resources is there already. Otherwise a new rating, or one stopped member,
    # would move the resources that are running.
    if not has_drawback or any(_is_on(need, best) for need in needs):
        return best

    chosen = best
    for node in others:
        failing_there = _failing_resources(work, needs, node)
        is_safer = _lacks_watchdog(chosen, needs) and not _lacks_watchdog(node, needs)
        # `<` compares sets: nothing may fail there that does not fail here.
        is_better = failing_there < failing or (failing_there == failing and is_safer)
        if not is_better or not _can_replace(work, needs, node, best):
            continue

        for rsc in (rsc for rsc, promoted in needs if promoted or not rsc.children):
            if failing_there < failing:
                note(work, Why.TRIED_LAST, rsc, chosen, min(failing - failing_there))
            else:
                note(work, Why.NO_WATCHDOG, rsc, chosen)
        chosen = node
        failing = failing_there
    return chosen


def _is_rated(node: Node) -> bool:
    return WILL_FAIL in node.attrs or NO_WATCHDOG in node.attrs


def _lacks_watchdog(node: Node, needs: Iterable[Need]) -> bool:
    # A running service waits for the result before it fails back. A stopped one ignores it, or all
    # services of a starting cluster would go to the node that happens to arm its watchdog first.
    if node.attrs.get(NO_WATCHDOG) == STILL_ARMING:
        return any(present_nodes(need) for need in needs)
    return NO_WATCHDOG in node.attrs


def _should_run(need: Need) -> bool:
    return any(rsc.managed and rsc.target_role != Role.STOPPED for rsc in need[0].primitives())


def _is_on(need: Need, node: Node) -> bool:
    """Return whether *need* is healthy on *node*, or has already been assigned to it."""
    rsc, promoted = need
    if isinstance(rsc, Clone) and not promoted:
        return False  # it runs on many nodes, so it ties its partners to none
    is_healthy = not any(member.failed for member in rsc.primitives() if node in member.active)
    return (is_healthy and node in present_nodes(need)) or (not promoted and rsc.assigned is node)


def _failing_resources(work: WorkingSet, needs: Iterable[Need], node: Node) -> set[str]:
    """Return the ids of the primitives in *needs* whose start or promotion will fail on *node*."""
    rated = set(node.attrs.get(WILL_FAIL, "").split())

    def is_running(id: str) -> bool:
        return any(node in rsc.active and not rsc.failed for rsc in work.by_base_id.get(id, ()))

    return {
        id
        for rsc, promoted in needs
        for id in rated.intersection(primitive.base_id for primitive in rsc.primitives())
        if promoted or not is_running(id)
    }


def _can_replace(work: WorkingSet, needs: dict[Need, bool], node: Node, best: Node) -> bool:
    """Return whether no service is worse off if *needs* go to *node* instead of *best*."""
    if any(_is_on(need, node) for need in needs):
        return True
    # The agent's score says which replica has the newest data. Promoting another could lose some.
    tops = (rsc.top for rsc, promoted in needs if promoted or best not in rsc.top.active)
    clones = [top for top in tops if isinstance(top, Clone) and top.promotable]
    if any(_agent_score(clone, node) < _agent_score(clone, best) for clone in clones):
        return False
    # A partner that can run on neither node must not send the others to the one that will fail.
    possible = {need: moves for need, moves in needs.items() if can_take(work, best, {need: True})}
    return can_take(work, node, possible) and _displaced(needs, node) <= _displaced(needs, best)


def _agent_score(clone: Clone, node: Node) -> int:
    scores = (promotion_score(clone, rsc, node) for rsc in clone.children)
    return max((score for score in scores if score is not None), default=NEVER)


def _displaced(needs: Iterable[Need], node: Node) -> set[str]:
    """Return the resources that would lose their node, or their only one, to *needs* on *node*."""
    displaced = set()
    for rsc, _ in needs:
        for colocation in with_this(rsc):
            other = colocation.dependent
            name = colocation.attribute
            if colocation.score >= 0 or -colocation.score < other.stickiness:
                continue
            usable = {host for host, score in other.allowed.items() if is_usable(host, score)}
            value = attribute_of(rsc, node, name)
            taken = {host for host in usable if attribute_of(other, host, name) == value}
            current = present_nodes((other, colocation.dependent_role == Role.PROMOTED))
            if taken == usable or not taken.isdisjoint(current):
                displaced.add(other.id)
    return displaced
