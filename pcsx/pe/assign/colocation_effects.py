"""Effects of a colocation on the dependent, after the primary has a node.

A colocation changes the scores of the dependent, which decide its node. If the dependent is an
instance that already has a node and can be promoted, the colocation changes its promotion priority,
which decides its role.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum, auto

from pcsx.pe.assign.colocated import attribute_of, role_resource
from pcsx.pe.assign.dispatch import assign
from pcsx.pe.assign.nodes import give_to, ranked
from pcsx.pe.model import (
    Bundle,
    Clone,
    Colocation,
    Node,
    Primitive,
    Resource,
    ResourceGroup,
    Role,
    Table,
    WorkingSet,
)
from pcsx.pe.notes import note
from pcsx.pe.reasons import Why
from pcsx.pe.scores import INFINITY, NEVER, add_scores, has_usable, score_text


class _Affects(Enum):
    NOTHING = auto()
    PLACE = auto()
    ROLE = auto()


def obey(work: WorkingSet, colocation: Colocation, dependent: Resource) -> None:
    """Assign the primary of *colocation*, then apply the colocation to the scores of *dependent*.

    An optional colocation that keeps resources apart, or one for the promoted role, is dropped if
    it would leave no node.
    """
    score = colocation.score
    kept = (
        dict(dependent.allowed)
        if colocation.dependent_role == Role.PROMOTED or NEVER < score < 0
        else None
    )
    if not colocation.primary.is_assigned:
        assign(work, colocation.primary)
    affect(work, dependent, colocation.primary, colocation)
    if kept is not None and not has_usable(dependent.allowed):
        dependent.allowed = kept


def affect(
    work: WorkingSet, dependent: Resource, primary: Resource, colocation: Colocation
) -> None:
    """Apply the effect of *primary*, or of its instances or members, to *dependent*."""
    if isinstance(dependent, ResourceGroup):
        first = dependent.children[0]
        before = first.promotion_priority
        affect(work, first, primary, colocation)
        change = first.promotion_priority - before
        dependent.promotion_priority = add_scores(dependent.promotion_priority, change)
        return
    match primary:
        case Primitive():
            _affect_by_one(work, dependent, primary, colocation)
        case ResourceGroup():
            _affect_by_group(work, dependent, primary, colocation)
        case Clone():
            _affect_by_clone(work, dependent, primary, colocation)
        case Bundle():
            _affect_by_bundle(work, dependent, primary, colocation)


# --- A primitive as primary ---------------------------------------------------------------------


def _affect_by_one(
    work: WorkingSet, dependent: Resource, primary: Primitive, colocation: Colocation
) -> None:
    match _kind_of_effect(dependent, primary, colocation):
        case _Affects.PLACE:
            _place(work, dependent, primary, colocation)
        case _Affects.ROLE:
            _prioritize(role_resource(dependent), primary, colocation)
        case _Affects.NOTHING:
            pass


def _kind_of_effect(dependent: Resource, primary: Primitive, colocation: Colocation) -> _Affects:
    if not primary.is_assigned:
        return _Affects.NOTHING
    inner = role_resource(dependent)
    parent = inner.parent
    if (
        colocation.dependent_role >= Role.UNPROMOTED
        and parent is not None
        and parent.promotable
        and inner.is_assigned
    ):
        return _Affects.ROLE
    if dependent.is_assigned:
        return _Affects.NOTHING
    if colocation.dependent_role not in (Role.UNKNOWN, inner.next_role):
        return _Affects.NOTHING
    if colocation.primary_role not in (Role.UNKNOWN, role_resource(primary).next_role):
        return _Affects.NOTHING
    return _Affects.PLACE


def _place(
    work: WorkingSet, dependent: Resource, primary: Primitive, colocation: Colocation
) -> None:
    """Change the scores of *dependent* according to the node of *primary*."""
    score = colocation.score
    where = primary.assigned
    table = dependent.allowed
    if where is None:
        if score < 0:
            return
        changed = {node: add_scores(old, -score) for node, old in table.items()}
    else:
        matching = _matching(dependent, primary, where, colocation.attribute)
        if score >= INFINITY:
            changed = {node: old if node in matching else NEVER for node, old in table.items()}
        else:
            changed = {
                node: add_scores(score, old) if node in matching else old
                for node, old in table.items()
            }
    if abs(score) >= INFINITY or has_usable(changed):
        dependent.allowed = changed
        _record_reason(work, dependent, primary, where, colocation)


def _record_reason(
    work: WorkingSet,
    dependent: Resource,
    primary: Resource,
    where: Node | None,
    colocation: Colocation,
) -> None:
    """Record the reason that *colocation* gives *dependent* while *primary* is on *where*."""
    score = colocation.score
    if not colocation.explicit:
        why = Why.BELONGS_NOWHERE if where is None else Why.BELONGS
        note(work, why, dependent, where, primary.id)
    elif where is None:
        wants_promoted = colocation.primary_role == Role.PROMOTED
        why = Why.ROLE_NOWHERE if wants_promoted else Why.PRIMARY_NOWHERE
        note(work, why, dependent, None, colocation.id, primary.id)
    else:
        why = Why.COLOCATED if score > 0 else Why.COLOCATED_APART
        note(work, why, dependent, where, colocation.id, score_text(score), primary.id)


def _matching(dependent: Resource, primary: Resource, where: Node, attribute: str) -> set[Node]:
    """Return the nodes of the dependent's table with the same value of *attribute* as *where*."""
    by_host = dependent.in_bundle or dependent.container_attribute_target == "host"
    if attribute == "#uname" and not where.is_guest and not by_host:
        return {where}
    value = attribute_of(primary, where, attribute)
    return {node for node in dependent.allowed if attribute_of(dependent, node, attribute) == value}


def _prioritize(dependent: Resource, primary: Resource, colocation: Colocation) -> None:
    """Change the promotion priority of *dependent* according to the node of *primary*."""
    if dependent.assigned is None:
        return
    where = primary.assigned
    value = None
    if where is not None:
        if colocation.primary_role not in (Role.UNKNOWN, role_resource(primary).next_role):
            return
        value = attribute_of(primary, where, colocation.attribute)
    score = colocation.score
    if attribute_of(dependent, dependent.assigned, colocation.attribute) == value:
        change = -score if colocation.dependent_role == Role.UNPROMOTED else score
    elif score >= INFINITY and colocation.dependent_role == Role.PROMOTED:
        change = -score
    else:
        return
    dependent.promotion_priority = add_scores(dependent.promotion_priority, change)


# --- A group as primary -------------------------------------------------------------------------


def _affect_by_group(
    work: WorkingSet, dependent: Resource, group: ResourceGroup, colocation: Colocation
) -> None:
    if not group.is_assigned:
        return
    if group.collocated:
        member = group.children[-1 if colocation.score >= INFINITY else 0]
        affect(work, dependent, member, colocation)
    elif colocation.score < INFINITY:
        for member in group.children:
            affect(work, dependent, member, colocation)


# --- A clone as primary -------------------------------------------------------------------------


def _affect_by_clone(
    work: WorkingSet, dependent: Resource, clone: Clone, colocation: Colocation
) -> None:
    if not clone.is_assigned:
        return
    if clone.promotable and colocation.primary_role != Role.UNKNOWN:
        if not dependent.is_assigned:
            _place_by_role(work, dependent, clone, colocation)
        elif colocation.dependent_role == Role.PROMOTED:
            _prioritize_by_clone(dependent, clone, colocation)
        return
    _forbid_lonely_promotion(dependent, clone.children, colocation)
    # To stay apart, an instance must avoid all instances, and not only the one it would pair with.
    if _interleaves(colocation.dependent, clone.clone_node_max) and colocation.score > NEVER:
        match = _compatible(work, dependent, clone.children, Role.UNKNOWN)
        if match is not None:
            affect(work, dependent, match, colocation)
        elif colocation.score >= INFINITY:
            _assign_to_none(work, dependent)
        return
    if colocation.score >= INFINITY:
        nodes = {
            node
            for instance in clone.children
            if not instance.blocked
            for node in nodes_of(instance)
        }
        _restrict(work, dependent, nodes, clone, colocation)
        return
    for instance in clone.children:
        affect(work, dependent, instance, colocation)


def _place_by_role(
    work: WorkingSet, dependent: Resource, clone: Clone, colocation: Colocation
) -> None:
    """Change the scores of *dependent* by the nodes of the instances planned for the role."""
    role, score = colocation.primary_role, colocation.score
    instances = [instance for instance in clone.children if planned_role(instance) == role]
    if score < INFINITY:
        for instance in instances:
            for node in nodes_of(instance):
                matching = _matching(dependent, instance, node, colocation.attribute)
                for other in dependent.allowed:
                    if other in matching:
                        dependent.allowed[other] = add_scores(score, dependent.allowed[other])
                _record_reason(work, dependent, instance, node, colocation)
        return
    if colocation.dependent_role == colocation.primary_role == Role.PROMOTED:
        return
    extra: Table = {}
    for instance in instances:
        for node in nodes_of(instance):
            leaf: Resource = instance
            while leaf.children:
                leaf = leaf.children[0]
            extra[node] = leaf.assigned_score
    _restrict(work, dependent, extra, clone, colocation)
    for node, more in extra.items():
        if node in dependent.allowed:
            dependent.allowed[node] = add_scores(dependent.allowed[node], more)


def _prioritize_by_clone(dependent: Resource, clone: Clone, colocation: Colocation) -> None:
    """Add the score to *dependent*'s promotion priority if it is with an instance of the role.

    Otherwise, a mandatory colocation forbids the promotion.
    """
    where = dependent.assigned
    value = None if where is None else attribute_of(dependent, where, colocation.attribute)
    for instance in clone.children:
        if planned_role(instance) != colocation.primary_role:
            continue
        if any(attribute_of(clone, node, colocation.attribute) == value
               for node in nodes_of(instance)):  # fmt: skip
            change = colocation.score
            break
    else:
        if colocation.score >= INFINITY:
            dependent.promotion_priority = NEVER
        return
    dependent.promotion_priority = add_scores(dependent.promotion_priority, change)


def _forbid_lonely_promotion(
    dependent: Resource, instances: Iterable[Resource], colocation: Colocation
) -> None:
    """Keep *dependent* unpromoted if its promoted role needs one of *instances*, and has none.

    Limiting its nodes is not enough: they are restored if no node is left, so that it runs at all.
    """
    where, attribute = dependent.assigned, colocation.attribute
    if where is None or colocation.dependent_role != Role.PROMOTED or colocation.score < INFINITY:
        return
    values = {attribute_of(rsc, node, attribute) for rsc in instances for node in nodes_of(rsc)}
    if attribute_of(dependent, where, attribute) not in values:
        role_resource(dependent).promotion_priority = NEVER


def _interleaves(dependent: Resource, per_node_max: int) -> bool:
    match dependent:
        case Clone():
            return dependent.interleave and dependent.clone_node_max == per_node_max
        case Bundle():
            return dependent.interleave and dependent.replicas_per_host == per_node_max
    return False


def _compatible(
    work: WorkingSet, dependent: Resource, instances: Iterable[Resource], role: Role
) -> Resource | None:
    """Return the instance on the node of *dependent*, or on the best node for it."""
    by_node: dict[Node, Resource] = {}
    for instance in instances:
        nodes = nodes_of(instance)
        if len(nodes) != 1 or instance.blocked:
            continue
        if role in (Role.UNKNOWN, planned_role(role_resource(instance))):
            by_node.setdefault(nodes[0], instance)
    if dependent.assigned is not None:
        here = dependent.assigned
        if here.is_bundle and here.connection is not None and here.connection.launcher:
            here = here.connection.launcher.assigned or here
        return by_node.get(here)
    for node in ranked(work, dependent.allowed, None):
        if node in by_node:
            return by_node[node]
    return None


def _assign_to_none(work: WorkingSet, dependent: Resource) -> None:
    assert isinstance(dependent, Primitive)
    give_to(work, dependent, None, forced=True, reversible=False)


def _restrict(
    work: WorkingSet,
    dependent: Resource,
    nodes: Iterable[Node],
    primary: Resource,
    colocation: Colocation,
) -> None:
    """Forbid all nodes except *nodes* for *dependent*."""
    if dependent.is_assigned:
        return
    kept = set(nodes)
    for node in dependent.allowed:
        if node not in kept:
            dependent.allowed[node] = NEVER
    if not kept:
        _record_reason(work, dependent, primary, None, colocation)
    for node in sorted(kept, key=lambda node: node.index):
        _record_reason(work, dependent, primary, node, colocation)


# --- A bundle as primary ------------------------------------------------------------------------


def _affect_by_bundle(
    work: WorkingSet, dependent: Resource, bundle: Bundle, colocation: Colocation
) -> None:
    if not bundle.is_assigned:
        return
    containers = [replica.container for replica in bundle.replicas]
    _forbid_lonely_promotion(dependent, containers, colocation)
    if isinstance(colocation.dependent, Clone | Bundle) and colocation.score > NEVER:
        match = _compatible(work, dependent, containers, Role.UNKNOWN)
        if match is not None:
            affect(work, dependent, match, colocation)
        elif colocation.score >= INFINITY:
            _assign_to_none(work, dependent)
        return
    if colocation.score < INFINITY:
        for container in containers:
            affect(work, dependent, container, colocation)
        return
    nodes: list[Node] = []
    for replica in bundle.replicas:
        container = replica.container
        if container.assigned is None or container.blocked:
            continue
        if colocation.primary_role == Role.PROMOTED and (
            replica.child is None or replica.child.next_role != Role.PROMOTED
        ):
            continue
        nodes.append(container.assigned)
    _restrict(work, dependent, nodes, bundle, colocation)


# --- Common functions ---------------------------------------------------------------------------


def planned_role(rsc: Resource) -> Role:
    """Return the planned role of *rsc*; for a group, the highest planned role of its members."""
    if not rsc.children:
        return rsc.next_role
    return max((planned_role(child) for child in rsc.children), default=Role.UNKNOWN)


def nodes_of(rsc: Resource) -> list[Node]:
    """Return each node to which *rsc*, or anything in it, is assigned."""
    if not rsc.children:
        return [] if rsc.assigned is None else [rsc.assigned]
    found: dict[Node, None] = {}
    for child in rsc.children:
        found.update(dict.fromkeys(nodes_of(child)))
    return list(found)
