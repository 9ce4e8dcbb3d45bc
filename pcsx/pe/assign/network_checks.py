"""Locations of network checks: they apply only while the resource has a better node.

An ordinary ban would stop a service when the gateway itself is down, and an ordinary preference
would lose against a stickiness of INFINITY.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from pcsx.cib.checks import FAILS, HOLDS, UNSURE
from pcsx.cib.objects import LocationConstraint
from pcsx.pe.assign.initial_scores import apply_location
from pcsx.pe.assign.promotable import promotion_score
from pcsx.pe.constraints.location import check_attribute
from pcsx.pe.constraints.names import all_named
from pcsx.pe.model import (
    Clone,
    Location,
    Node,
    Resource,
    ResourceDiscovery,
    ResourceGroup,
    Role,
    WorkingSet,
)
from pcsx.pe.notes import note
from pcsx.pe.read.meta import role_of
from pcsx.pe.reasons import Why
from pcsx.pe.scores import INFINITY, NEVER, add_scores, give
from pcsx.values import score_of

_STAY: Final = INFINITY // 2
"""The score that keeps a resource in place while no node is better. A move overrides it."""

_Need = tuple[Resource, bool]
"""A resource, and whether its promoted role is meant."""


def apply_network_checks(work: WorkingSet) -> None:
    """Keep resources off the nodes where their network checks fail. All other scores are known."""
    for constraint in work.cib.constraints:
        if isinstance(constraint, LocationConstraint) and (name := check_attribute(constraint)):
            for rsc in all_named(work, (constraint.rsc,)):
                _apply(work, constraint, rsc, {node: node.attrs.get(name) for node in work.nodes})


def _apply(
    work: WorkingSet, constraint: LocationConstraint, rsc: Resource, results: dict[Node, str | None]
) -> None:
    rule, id = constraint.rules[0], constraint.id or ""
    role = role_of(rule.role) or Role.UNKNOWN
    own = (rsc, role == Role.PROMOTED)
    present = _present_nodes(own)
    # A node that is unsure neither loses the resource nor gets it. So a fault that all nodes have
    # moves nothing, although they notice it one after the other.
    avoided = [
        node
        for node, result in results.items()
        if result == FAILS or (result == UNSURE and node not in present)
    ]
    if not avoided:
        return
    needs = _needs(own)
    if any(result == HOLDS and _can_take(work, node, needs) for node, result in results.items()):
        scores = dict.fromkeys(avoided, score_of(rule.score))
        location = Location(id, rsc, role, scores, ResourceDiscovery.ALWAYS, rule.id or "")
        apply_location(location, rsc)
        for node in avoided:
            note(work, Why.CHECK_FAILS, rsc, node, id)
    elif not isinstance(rsc, Clone):
        for node in present:
            give(rsc, node, _STAY)
            note(work, Why.CHECK_WAIVED, rsc, node, id)


def _present_nodes(need: _Need) -> list[Node]:
    rsc, promoted = need
    running = (one for one in rsc.primitives() if not promoted or one.role == Role.PROMOTED)
    return list(dict.fromkeys(node for one in running for node in one.active))


def _needs(first: _Need) -> dict[_Need, bool]:
    """Return all that must run on one node with *first*, each with whether it would follow."""
    found, waiting = {first: True}, [first]
    while waiting:
        for need, follows in _partners(waiting.pop()):
            if need not in found:
                found[need] = follows
                waiting.append(need)
    return found


def _partners(need: _Need) -> Iterator[tuple[_Need, bool]]:
    """Yield the resources that *need* depends on, and the running ones that depend on it."""
    rsc, promoted = need
    group = rsc.parent
    if isinstance(group, ResourceGroup) and group.collocated:
        at = group.children.index(rsc)
        for place, member in enumerate(group.children):
            if place < at or _present_nodes((member, False)):
                yield (member, False), True
    if isinstance(rsc, ResourceGroup):
        yield (rsc.children[0], False), True
    for holder in (rsc, group) if group is not None else (rsc,):
        for each in holder.this_with:
            if each.score >= INFINITY and each.attribute == "#uname":
                yield (each.primary, each.primary_role == Role.PROMOTED), each.influence
        # The instances of a clone stay where they are, so their dependents need not move.
        for each in holder.with_this if promoted or not isinstance(holder, Clone) else ():
            dependent = (each.dependent, each.dependent_role == Role.PROMOTED)
            if each.score >= INFINITY and each.attribute == "#uname" and _present_nodes(dependent):
                yield dependent, True


def _can_take(work: WorkingSet, node: Node, needs: dict[_Need, bool]) -> bool:
    """Return whether all of *needs* could run on *node*."""
    if not node.available:
        return False
    for need, follows in needs.items():
        rsc, promoted = need
        is_fixed = not follows or not all(one.managed for one in rsc.primitives())
        if is_fixed and (present := _present_nodes(need)) and node not in present:
            return False
        if not _is_allowed(rsc, node) or (promoted and not _is_promotable(rsc, node)):
            return False
    return work.options.placement_strategy == "default" or _has_room(node, needs)


def _is_allowed(rsc: Resource, node: Node) -> bool:
    """Return whether neither a score nor a resource that it must avoid keeps *rsc* off *node*."""
    for each in rsc.this_with:
        rival = (each.primary, each.primary_role == Role.PROMOTED)
        if each.score <= NEVER and node in _present_nodes(rival):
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
        if node in _present_nodes((instance, False)):
            own = promotion_score(clone, instance, node)
            score = -1 if own is None else own
            for location in clone.promoted_locations:
                score = add_scores(score, location.scores.get(node, 0))
            return score >= 0
    return False


def _has_room(node: Node, needs: dict[_Need, bool]) -> bool:
    coming = [rsc for rsc, _ in needs if not rsc.children]
    there = dict.fromkeys((*node.running, *coming))
    return all(
        sum(rsc.utilization.get(name, 0) for rsc in there) <= node.utilization.get(name, 0)
        for one in coming
        for name in one.utilization
    )
