"""Move resources away from nodes whose network checks fail, but only if a better node exists.

An ordinary ban would stop a service when the gateway itself is down, and an ordinary preference
would lose against a stickiness of INFINITY. Each node reports the result of a check in a node
attribute: `HOLDS` (it passes), `FAILS` or `unsure`. A virtual IP that the other nodes cannot reach
on its new node moves on in the same way.
"""

from typing import Final

from pcsx.cib.objects.constraints import LocationConstraint
from pcsx.cib.resources.health_checks import CHECKER_CLONE, FAILS, HOLDS
from pcsx.cib.state.status import UNREACHABLE, WILL_FAIL
from pcsx.pe.assign.initial_scores import apply_location
from pcsx.pe.assign.partners import Need, needs_of, present_nodes
from pcsx.pe.assign.promotable import promotion_score
from pcsx.pe.constraints.location import check_attribute
from pcsx.pe.constraints.names import resolve_names
from pcsx.pe.constraints.stored import order
from pcsx.pe.explain.notes import note
from pcsx.pe.flags import ORDERED
from pcsx.pe.model import (
    Clone,
    Location,
    Node,
    Resource,
    ResourceDiscovery,
    Role,
    WorkingSet,
)
from pcsx.pe.read.meta import role_of
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER, add_node_score
from pcsx.values import INFINITY, add_scores, score_of

_STAY: Final = INFINITY // 2
"""The score that keeps a resource in place while no node is better. A move overrides it."""


def apply_network_checks(work: WorkingSet) -> None:
    """Keep resources off nodes where their network checks fail. Call it after all other scores."""
    for constraint in work.cib.constraints:
        if isinstance(constraint, LocationConstraint) and (name := check_attribute(constraint)):
            for rsc in resolve_names(work, (constraint.rsc,)):
                _apply_check(
                    work, constraint, rsc, {node: node.attrs.get(name) for node in work.nodes}
                )

    for node in work.nodes:
        for id in node.attrs.get(UNREACHABLE, "").split():
            if (address := work.by_id.get(id)) is not None:
                _leave_unreachable_node(work, address, node)


def _leave_unreachable_node(work: WorkingSet, address: Resource, node: Node) -> None:
    needs = needs_of((address, False))
    resources = {rsc for need, _ in needs for rsc in (need, need.top, need.topmost)}

    # A move or a drill asks for this very node, and judges the result itself.
    locations = (location for location in work.locations if location.rsc in resources)
    if any(location.scores.get(node, 0) >= INFINITY for location in locations):
        return

    # Without this, a fault that all nodes share would move the service round in circles.
    ids = {primitive.base_id for rsc in resources for primitive in rsc.primitives()}
    faults = {
        other: f"{other.attrs.get(UNREACHABLE, '')} {other.attrs.get(WILL_FAIL, '')}".split()
        for other in work.nodes
    }
    if not any(ids.isdisjoint(faults[other]) and can_take(work, other, needs) for other in faults):
        return

    ban = Location(UNREACHABLE, address, Role.UNKNOWN, {node: NEVER}, ResourceDiscovery.ALWAYS)
    apply_location(ban, address)
    note(work, Why.UNREACHABLE, address, node)


def _apply_check(
    work: WorkingSet, constraint: LocationConstraint, rsc: Resource, results: dict[Node, str | None]
) -> None:
    rule = constraint.rules[0]
    id = constraint.id or ""
    role = role_of(rule.role) or Role.UNKNOWN
    need = (rsc, role == Role.PROMOTED)

    current_nodes = present_nodes(need)
    if not current_nodes and any(node.available and not results[node] for node in results):
        _await_first_results(work, need)

    # A node whose result is `unsure` neither loses the resource nor gets it. A fault that affects
    # all nodes thus moves nothing, even though they notice it one after another. The same applies
    # to a node without a result, which may have joined with a dead link.
    avoided = [
        node
        for node, result in results.items()
        if result == FAILS or (result != HOLDS and node not in current_nodes)
    ]
    if not avoided or not any(results.values()):
        return

    needs = needs_of(need)
    if any(result == HOLDS and can_take(work, node, needs) for node, result in results.items()):
        scores = dict.fromkeys(avoided, score_of(rule.score))
        location = Location(
            constraint_id=id,
            rsc=rsc,
            role=role,
            scores=scores,
            discovery=ResourceDiscovery.ALWAYS,
            rule=rule.id or "",
        )
        apply_location(location, rsc)
        for node in avoided:
            if results[node] or node.available:
                note(work, Why.CHECK_FAILS if results[node] else Why.CHECK_PENDING, rsc, node, id)
    elif not isinstance(rsc, Clone):
        for node in current_nodes:
            add_node_score(rsc, node, _STAY)
            note(work, Why.CHECK_WAIVED, rsc, node, id)


def _await_first_results(work: WorkingSet, need: Need) -> None:
    """Order the start after that of the checkers, whose first results cause a new plan.

    The order is optional, so that a checker that cannot run keeps no service down.
    """
    rsc, promoted = need
    if (checkers := work.by_id.get(CHECKER_CLONE)) is not None:
        order(work, checkers, "start", rsc.top, "promote" if promoted else "start", ORDERED)


def can_take(work: WorkingSet, node: Node, needs: dict[Need, bool]) -> bool:
    """Return whether all of *needs* could run on *node*. The values say which of them can move."""
    if not node.available:
        return False
    for need, can_move in needs.items():
        rsc, promoted = need
        is_fixed = not can_move or not all(primitive.managed for primitive in rsc.primitives())
        if is_fixed and (current_nodes := present_nodes(need)) and node not in current_nodes:
            return False
        if not _is_allowed(rsc, node) or (promoted and not _is_promotable(rsc, node)):
            return False
    return work.options.placement_strategy == "default" or _has_room(node, needs)


def _is_allowed(rsc: Resource, node: Node) -> bool:
    """Return whether neither a score nor a resource that it must avoid keeps *rsc* off *node*."""
    for colocation in rsc.this_with:
        avoided = (colocation.primary, colocation.primary_role == Role.PROMOTED)
        if colocation.score <= NEVER and node in present_nodes(avoided):
            return False
    if rsc.children:
        return any(_is_allowed(child, node) for child in rsc.children)
    # In an opt-in cluster, only the first member of a group needs a score.
    return rsc.allowed.get(node, NEVER if rsc.parent is None else 0) >= 0


def _is_promotable(rsc: Resource, node: Node) -> bool:
    clone = rsc.top
    if not isinstance(clone, Clone):
        return True
    for instance in clone.children:
        if node in present_nodes((instance, False)):
            instance_score = promotion_score(clone, instance, node)
            score = -1 if instance_score is None else instance_score
            for location in clone.promoted_locations:
                score = add_scores(score, location.scores.get(node, 0))
            return score >= 0
    return False


def _has_room(node: Node, needs: dict[Need, bool]) -> bool:
    arriving = [rsc for rsc, _ in needs if not rsc.children]
    # An assigned resource has already been subtracted from the capacity of its node.
    all_resources = [rsc for rsc in {*node.running, *arriving} if not rsc.is_assigned]
    return all(
        sum(rsc.utilization.get(name, 0) for rsc in all_resources) <= node.utilization.get(name, 0)
        for primitive in arriving
        for name in primitive.utilization
    )
