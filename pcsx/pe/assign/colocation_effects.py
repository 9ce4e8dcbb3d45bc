"""The effect of a colocation on its dependent resource, once the primary has a node.

Normally a colocation changes the dependent's node scores, which decide where it runs. If the
dependent is a promotable instance that already has a node, the colocation changes its promotion
priority instead, which decides its role.
"""

from collections.abc import Iterable
from enum import Enum, auto

from pcsx.pe.assign.colocated import attribute_of, role_resource
from pcsx.pe.assign.dispatch import assign
from pcsx.pe.assign.nodes import assign_to_node, rank_nodes
from pcsx.pe.explain.notes import note
from pcsx.pe.health.replicas import instance_state
from pcsx.pe.model import (
    Bundle,
    Clone,
    Colocation,
    Node,
    Primitive,
    Resource,
    ResourceGroup,
    Role,
    ScoreTable,
    WorkingSet,
)
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER, has_usable
from pcsx.values import INFINITY, add_scores, score_text


class _Affects(Enum):
    NOTHING = auto()
    PLACE = auto()
    ROLE = auto()


def apply_colocation(work: WorkingSet, colocation: Colocation, dependent: Resource) -> None:
    """Assign the primary of *colocation*, then apply the colocation to the scores of *dependent*.

    An optional colocation that keeps resources apart, or one for the promoted role, is dropped if
    it would leave no node.
    """
    score = colocation.score
    saved_scores = (
        dict(dependent.allowed)
        if colocation.dependent_role == Role.PROMOTED or NEVER < score < 0
        else None
    )
    if not colocation.primary.is_assigned:
        assign(work, colocation.primary)
    apply_primary_to_dependent(work, dependent, colocation.primary, colocation)
    if saved_scores is not None and not has_usable(dependent.allowed):
        dependent.allowed = saved_scores


def apply_primary_to_dependent(
    work: WorkingSet, dependent: Resource, primary: Resource, colocation: Colocation
) -> None:
    """Apply the effect of *primary*, or of its instances or members, to *dependent*."""
    if isinstance(dependent, ResourceGroup):
        first = dependent.children[0]
        before = first.promotion_priority
        apply_primary_to_dependent(work, first, primary, colocation)
        change = first.promotion_priority - before
        dependent.promotion_priority = add_scores(dependent.promotion_priority, change)
        return
    match primary:
        case Primitive():
            _apply_primitive_primary(work, dependent, primary, colocation)
        case ResourceGroup():
            _apply_group_primary(work, dependent, primary, colocation)
        case Clone():
            _apply_clone_primary(work, dependent, primary, colocation)
        case Bundle():
            _apply_bundle_primary(work, dependent, primary, colocation)


# --- A primitive as primary ---------------------------------------------------------------------


def _apply_primitive_primary(
    work: WorkingSet, dependent: Resource, primary: Primitive, colocation: Colocation
) -> None:
    match _kind_of_effect(dependent, primary, colocation):
        case _Affects.PLACE:
            _adjust_node_scores(work, dependent, primary, colocation)
        case _Affects.ROLE:
            _adjust_promotion_priority(role_resource(dependent), primary, colocation)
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


def _adjust_node_scores(
    work: WorkingSet, dependent: Resource, primary: Primitive, colocation: Colocation
) -> None:
    """Change the scores of *dependent* according to the node of *primary*."""
    score = colocation.score
    primary_node = primary.assigned
    table = dependent.allowed
    if primary_node is None:
        if score < 0:
            return
        changed = {node: add_scores(old, -score) for node, old in table.items()}
    else:
        matching = _matching_nodes(dependent, primary, primary_node, colocation.attribute)
        if score >= INFINITY:
            changed = {node: old if node in matching else NEVER for node, old in table.items()}
        else:
            changed = {
                node: add_scores(score, old) if node in matching else old
                for node, old in table.items()
            }
    if abs(score) >= INFINITY or has_usable(changed):
        dependent.allowed = changed
        _record_reason(work, dependent, primary, primary_node, colocation)


def _record_reason(
    work: WorkingSet,
    dependent: Resource,
    primary: Resource,
    primary_node: Node | None,
    colocation: Colocation,
) -> None:
    """Record how *colocation* affects *dependent* with *primary* on *primary_node*, for `why`."""
    score = colocation.score
    if not colocation.explicit:
        why = Why.BELONGS_NOWHERE if primary_node is None else Why.BELONGS
        note(work, why, dependent, primary_node, primary.id)
    elif primary_node is None:
        wants_promoted = colocation.primary_role == Role.PROMOTED
        why = Why.ROLE_NOWHERE if wants_promoted else Why.PRIMARY_NOWHERE
        note(work, why, dependent, None, colocation.id, primary.id)
    else:
        why = Why.COLOCATED if score > 0 else Why.COLOCATED_APART
        note(work, why, dependent, primary_node, colocation.id, score_text(score), primary.id)


def _matching_nodes(
    dependent: Resource, primary: Resource, primary_node: Node, attribute: str
) -> set[Node]:
    """Return the dependent's nodes that have the same value of *attribute* as *primary_node*."""
    by_host = dependent.in_bundle or dependent.container_attribute_target == "host"
    if attribute == "#uname" and not primary_node.is_guest and not by_host:
        return {primary_node}
    value = attribute_of(primary, primary_node, attribute)
    return {node for node in dependent.allowed if attribute_of(dependent, node, attribute) == value}


def _adjust_promotion_priority(
    dependent: Resource, primary: Resource, colocation: Colocation
) -> None:
    """Change the promotion priority of *dependent* according to the node of *primary*."""
    if dependent.assigned is None:
        return
    primary_node = primary.assigned
    value = None
    if primary_node is not None:
        if colocation.primary_role not in (Role.UNKNOWN, role_resource(primary).next_role):
            return
        value = attribute_of(primary, primary_node, colocation.attribute)
    score = colocation.score
    if attribute_of(dependent, dependent.assigned, colocation.attribute) == value:
        change = -score if colocation.dependent_role == Role.UNPROMOTED else score
    elif score >= INFINITY and colocation.dependent_role == Role.PROMOTED:
        change = -score
    else:
        return
    dependent.promotion_priority = add_scores(dependent.promotion_priority, change)


# --- A group as primary -------------------------------------------------------------------------


def _apply_group_primary(
    work: WorkingSet, dependent: Resource, group: ResourceGroup, colocation: Colocation
) -> None:
    if not group.is_assigned:
        return
    if group.collocated:
        # A mandatory colocation needs the whole group, and the last member depends on all others.
        member = group.children[-1 if colocation.score >= INFINITY else 0]
        apply_primary_to_dependent(work, dependent, member, colocation)
    elif colocation.score < INFINITY:
        for member in group.children:
            apply_primary_to_dependent(work, dependent, member, colocation)


# --- A clone as primary -------------------------------------------------------------------------


def _apply_clone_primary(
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

    if not work.as_pacemaker:
        _forbid_promotion_without_primary(dependent, clone.children, colocation)

    # To stay apart, an instance must avoid all instances, not only the one it would pair with.
    if _interleaves(colocation.dependent, clone.clone_node_max) and _may_pair(work, colocation):
        match = _find_compatible_instance(work, dependent, clone.children, Role.UNKNOWN)
        if match is not None:
            apply_primary_to_dependent(work, dependent, match, colocation)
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
        _restrict_to_nodes(work, dependent, nodes, clone, colocation)
        return

    for instance in clone.children:
        apply_primary_to_dependent(work, dependent, instance, colocation)


def _place_by_role(
    work: WorkingSet, dependent: Resource, clone: Clone, colocation: Colocation
) -> None:
    """Change the scores of *dependent* by the nodes of the instances planned for the role."""
    role = colocation.primary_role
    score = colocation.score
    instances = [instance for instance in clone.children if planned_role(instance) == role]

    if score < INFINITY:
        for instance in instances:
            for node in nodes_of(instance):
                matching = _matching_nodes(dependent, instance, node, colocation.attribute)
                for other in dependent.allowed:
                    if other in matching:
                        dependent.allowed[other] = add_scores(score, dependent.allowed[other])
                _record_reason(work, dependent, instance, node, colocation)
        return

    if colocation.dependent_role == colocation.primary_role == Role.PROMOTED:
        return

    bonuses: ScoreTable = {}
    for instance in instances:
        for node in nodes_of(instance):
            leaf: Resource = instance
            while leaf.children:
                leaf = leaf.children[0]
            bonuses[node] = leaf.assigned_score

    _restrict_to_nodes(work, dependent, bonuses, clone, colocation)
    for node, bonus in bonuses.items():
        if node in dependent.allowed:
            dependent.allowed[node] = add_scores(dependent.allowed[node], bonus)
    _prefer_serving(work, dependent, instances)


def _prefer_serving(work: WorkingSet, dependent: Resource, instances: list[Resource]) -> None:
    """Move *dependent*, such as a virtual IP, away from those *instances* that do not serve.

    It is a bonus for the others and no ban, so that it never stops *dependent*.
    """
    serves = {
        node: (instance_state(instance, node) or {}).get("serves")
        for instance in instances
        for node in nodes_of(instance)
    }

    # Its start would wait for a promotion, which may last as long as a copy of all the data.
    members = (rsc for instance in instances for rsc in instance.primitives())
    is_changing = any(rsc.pending_task or rsc.role != rsc.next_role for rsc in members)
    is_mixed = True in serves.values() and False in serves.values()
    if not is_mixed or is_changing:
        return

    for node, score in dependent.allowed.items():
        if serves.get(node) and score >= 0:
            dependent.allowed[node] = add_scores(score, INFINITY // 2)
        elif serves.get(node) is False:
            note(work, Why.NOT_SERVING, dependent, node, instances[0].base_id)


def _prioritize_by_clone(dependent: Resource, clone: Clone, colocation: Colocation) -> None:
    """Add the score to *dependent*'s promotion priority if it is with an instance of the role.

    Otherwise, a mandatory colocation forbids the promotion.
    """
    dependent_node = dependent.assigned
    value = (
        None
        if dependent_node is None
        else attribute_of(dependent, dependent_node, colocation.attribute)
    )
    for instance in clone.children:
        if planned_role(instance) != colocation.primary_role:
            continue
        if any(
            attribute_of(clone, node, colocation.attribute) == value for node in nodes_of(instance)
        ):
            dependent.promotion_priority = add_scores(
                dependent.promotion_priority, colocation.score
            )
            return

    if colocation.score >= INFINITY:
        dependent.promotion_priority = NEVER


def _forbid_promotion_without_primary(
    dependent: Resource, instances: Iterable[Resource], colocation: Colocation
) -> None:
    """Forbid promoting *dependent* if it must be with one of *instances* and is not.

    Restricting its nodes is not enough, because they are restored if none is left, so that it can
    at least run unpromoted.
    """
    dependent_node = dependent.assigned
    attribute = colocation.attribute
    if (
        dependent_node is None
        or colocation.dependent_role != Role.PROMOTED
        or colocation.score < INFINITY
    ):
        return
    values = {attribute_of(rsc, node, attribute) for rsc in instances for node in nodes_of(rsc)}
    if attribute_of(dependent, dependent_node, attribute) not in values:
        role_resource(dependent).promotion_priority = NEVER


def _may_pair(work: WorkingSet, colocation: Colocation) -> bool:
    return colocation.score > NEVER or work.as_pacemaker


def _interleaves(dependent: Resource, per_node_max: int) -> bool:
    match dependent:
        case Clone():
            return dependent.interleave and dependent.clone_node_max == per_node_max
        case Bundle():
            return dependent.interleave and dependent.replicas_per_host == per_node_max
    return False


def _find_compatible_instance(
    work: WorkingSet, dependent: Resource, instances: Iterable[Resource], role: Role
) -> Resource | None:
    """Return the instance on the node of *dependent*, or on the best node for it."""
    instance_by_node: dict[Node, Resource] = {}
    for instance in instances:
        nodes = nodes_of(instance)
        if len(nodes) != 1 or instance.blocked:
            continue
        if role in (Role.UNKNOWN, planned_role(role_resource(instance))):
            instance_by_node.setdefault(nodes[0], instance)
    if dependent.assigned is not None:
        host = dependent.assigned
        if host.is_bundle and host.connection is not None and host.connection.launcher:
            host = host.connection.launcher.assigned or host
        return instance_by_node.get(host)
    for node in rank_nodes(work, dependent.allowed, None):
        if node in instance_by_node:
            return instance_by_node[node]
    return None


def _assign_to_none(work: WorkingSet, dependent: Resource) -> None:
    assert isinstance(dependent, Primitive)
    assign_to_node(work, dependent, None, forced=True, reversible=False)


def _restrict_to_nodes(
    work: WorkingSet,
    dependent: Resource,
    nodes: Iterable[Node],
    primary: Resource,
    colocation: Colocation,
) -> None:
    """Forbid all nodes except *nodes* for *dependent*."""
    if dependent.is_assigned:
        return
    permitted = set(nodes)
    for node in dependent.allowed:
        if node not in permitted:
            dependent.allowed[node] = NEVER
    if not permitted:
        _record_reason(work, dependent, primary, None, colocation)
    for node in sorted(permitted, key=lambda node: node.index):
        _record_reason(work, dependent, primary, node, colocation)


# --- A bundle as primary ------------------------------------------------------------------------


def _apply_bundle_primary(
    work: WorkingSet, dependent: Resource, bundle: Bundle, colocation: Colocation
) -> None:
    if not bundle.is_assigned:
        return

    containers = [replica.container for replica in bundle.replicas]
    if not work.as_pacemaker:
        _forbid_promotion_without_primary(dependent, containers, colocation)

    if isinstance(colocation.dependent, Clone | Bundle) and _may_pair(work, colocation):
        match = _find_compatible_instance(work, dependent, containers, Role.UNKNOWN)
        if match is not None:
            apply_primary_to_dependent(work, dependent, match, colocation)
        elif colocation.score >= INFINITY:
            _assign_to_none(work, dependent)
        return

    if colocation.score < INFINITY:
        for container in containers:
            apply_primary_to_dependent(work, dependent, container, colocation)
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
    _restrict_to_nodes(work, dependent, nodes, bundle, colocation)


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
    nodes: dict[Node, None] = {}
    for child in rsc.children:
        nodes.update(dict.fromkeys(nodes_of(child)))
    return list(nodes)
