"""Choose which instances of a promotable clone are promoted.

Agents set a *promotion score* as the node attribute `master-RESOURCE`. Locations and colocations
for the promoted role are added to it, which gives each instance its *promotion priority*. The
instances with the highest priority are promoted; a negative priority forbids promotion.
"""

from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.assign.colocated import has_influence, this_with, with_this
from pcsx.pe.assign.colocation_effects import apply_primary_to_dependent, nodes_of, planned_role
from pcsx.pe.assign.instances import compare_instances
from pcsx.pe.assign.nodes import current_node, host_is_chosen
from pcsx.pe.assign.preferences import NESTED, NONNEGATIVE, merge_colocated_scores
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Clone, Location, Node, Resource, Role, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER, ban_everywhere, factor_of
from pcsx.pe.sorting import merge_sorted
from pcsx.values import INFINITY, add_scores, score_of, score_text


def add_promotion_scores(work: WorkingSet, clone: Clone) -> None:
    """Add the agents' promotion scores to the scores of the instances, once in a run."""
    if clone.scores_added:
        return
    clone.scores_added = True
    for instance in clone.children:
        for node in instance.allowed:
            if not node.available:
                continue
            score = promotion_score(clone, instance, node)
            if score is None:
                continue
            if score > 0:
                instance.allowed[node] = add_scores(instance.allowed[node], score)
            if score > instance.priority:
                instance.priority = score


def promotion_score(clone: Clone, instance: Resource, node: Node) -> int | None:
    """Return the promotion score that the agent of *instance* set on *node*, or None.

    For a group, it is the sum of its members' scores.
    """
    if instance.children:
        scores = [promotion_score(clone, member, node) for member in instance.children]
        known = [score for score in scores if score is not None]
        return sum(known) if known else None
    if not _score_applies(clone, instance, node):
        return None
    host = _attribute_host(instance, node)
    if host is None:
        return None
    name = instance.history_name or instance.id
    text = host.attrs.get(f"master-{name}")
    if text is None and not instance.globally_unique:
        text = host.attrs.get(f"master-{instance.base_id}")
    return None if text is None else score_of(text)


def _score_applies(clone: Clone, instance: Resource, node: Node) -> bool:
    """Return whether a promotion score on *node* can belong to this instance."""
    if instance.allowed.get(node, NEVER) < 0:
        return False
    if node in instance.known or node in instance.active:
        return True
    if not instance.globally_unique and node not in clone.active and node in clone.known:
        return True
    return not instance.active and not instance.known


def _attribute_host(instance: Resource, node: Node) -> Node | None:
    """Return the node that has the promotion score as an attribute, or None.

    With `container-attribute-target=host`, it is the host of the container; None if it has no host.
    """
    connection = node.connection
    if (
        instance.container_attribute_target != "host"
        or connection is None
        or connection.launcher is None
    ):
        return node
    launcher = connection.launcher
    return launcher.assigned if instance.is_assigned else current_node(launcher)


def rank_instances(work: WorkingSet, clone: Clone) -> None:
    """Sort the instances of *clone*, the best candidate for promotion first."""
    clone.counts = {}
    for instance in clone.children:
        _set_promotion_priority(work, clone, instance)
    _sort_for_promotion(work, clone)


def choose_roles(work: WorkingSet, clone: Clone) -> None:
    """Promote the first instances, up to the clone's limit, and set the roles of the others."""
    if work.has_kept_resources:
        clone.children.sort(key=lambda instance: not _is_kept_promoted(instance))
    promoted = 0
    for instance in clone.children:
        _add_score_line(work, instance)
        is_kept = _is_kept_promoted(instance) and promoted < clone.promoted_max
        why_not = "" if is_kept else _why_not_promoted(work, clone, instance, promoted)
        if why_not:
            _leave_unpromoted(instance)
            note(work, Why.NOT_PROMOTED, instance, single_node(instance), why_not)
            continue
        promoted += 1
        node = single_node(instance)
        assert node is not None
        clone.counts[node] = clone.counts.get(node, 0) + 1
        for rsc in instance.walk():
            if rsc.next_role == Role.UNKNOWN:
                rsc.next_role = Role.PROMOTED
        note(work, Why.PROMOTED, instance, node, score_text(instance.promotion_priority))


def _is_kept_promoted(instance: Resource) -> bool:
    """Return whether a pinned guest (`keeping.py`) needs *instance* to stay promoted."""
    return any(
        rsc.kept_on is not None and rsc.role == Role.PROMOTED and rsc.next_role != Role.UNPROMOTED
        for rsc in instance.primitives()
    )


def single_node(instance: Resource) -> Node | None:
    """Return the node that *instance* is assigned to, if there is exactly one."""
    nodes = nodes_of(instance)
    return nodes[0] if len(nodes) == 1 else None


def _set_promotion_priority(work: WorkingSet, clone: Clone, instance: Resource) -> None:
    """Set the promotion priority of *instance*: agent's score, locations and colocations."""
    for rsc in instance.walk():
        rsc.promotion_priority = 0
        if rsc.role == Role.STARTED:
            rsc.role = Role.UNPROMOTED

    nodes = nodes_of(instance)
    if not nodes:
        instance.promotion_priority = NEVER
        return

    node = nodes[0]
    role = planned_role(instance)
    if role in (Role.UNPROMOTED, Role.STOPPED):
        priority = NEVER
    elif role == Role.PROMOTED:
        priority = INFINITY
    else:
        agent_score = promotion_score(clone, instance, node)
        priority = -1 if agent_score is None else agent_score

    for location in (*instance.promoted_locations, *clone.promoted_locations):
        if node in location.scores:
            priority = add_scores(priority, location.scores[node])
    instance.promotion_priority = priority

    for colocation in this_with(instance):
        apply_primary_to_dependent(work, instance, colocation.primary, colocation)
    if role == Role.PROMOTED:
        instance.promotion_priority = INFINITY


def _sort_for_promotion(work: WorkingSet, clone: Clone) -> None:
    """Sort the instances by promotion priority, including the preferences of dependents.

    Among equal instances, the one that was started first wins, because a database that has just
    been started may still be empty.
    """
    if not clone.promotion_sorted:
        clone.promotion_sorted = True
        clone.is_consulted = True
        _merge_dependent_preferences(work, clone)
        clone.is_consulted = False
        for instance in clone.children:
            instance.promotion_priority = _final_priority(clone, instance)
    compare = compare_instances(work, clone)
    compare_replicas = compare_instances(work, clone, oldest_first=not work.as_pacemaker)

    def role_of(instance: Resource) -> Role:
        if work.as_pacemaker:
            return max((rsc.role for rsc in instance.primitives()), default=Role.UNKNOWN)
        return _role_on_assigned_node(instance)

    def compare_promotion(left: Resource, right: Resource) -> int:
        return (
            right.promotion_priority - left.promotion_priority
            or role_of(right) - role_of(left)
            or (compare if left.role == Role.PROMOTED else compare_replicas)(left, right)
        )

    clone.children = merge_sorted(clone.children, compare_promotion)


def _role_on_assigned_node(instance: Resource) -> Role:
    """Return the current role of *instance*, or `STOPPED` if it moves to another node.

    Otherwise the primary of a lost node, started afresh elsewhere, would beat the running replicas.
    If it then failed to start there, nothing would be promoted.
    """
    node = single_node(instance)
    moves = node is not None and not any(node in rsc.active for rsc in instance.primitives())
    return min(instance.role, Role.STOPPED) if moves else instance.role


def _merge_dependent_preferences(work: WorkingSet, clone: Clone) -> None:
    table = clone.allowed
    for instance in clone.children:
        node = single_node(instance)
        if instance.promotion_priority >= 0 and node is not None and node in table:
            table[node] = add_scores(table[node], instance.promotion_priority)

    for colocation in with_this(clone):
        if colocation.primary_role == Role.PROMOTED and has_influence(colocation, clone):
            clone.allowed = merge_colocated_scores(
                work,
                source=colocation.dependent,
                target=clone,
                table=clone.allowed,
                colocation=colocation,
                factor=factor_of(colocation.score),
                mode=NESTED | NONNEGATIVE,
            )

    for constraint in clone.tickets:
        ticket = constraint.ticket
        if constraint.role == Role.PROMOTED and (not ticket.granted or ticket.standby):
            ban_everywhere(clone, work.nodes)
            note(work, Why.TICKET, clone, None, ticket.id, constraint.id, "not granted")


def _final_priority(clone: Clone, instance: Resource) -> int:
    if not instance.managed and planned_role(instance) == Role.PROMOTED:
        return INFINITY
    node = single_node(instance)
    if node is None:
        return NEVER
    if instance.promotion_priority < 0:
        return instance.promotion_priority
    return clone.allowed.get(node, NEVER)


def _add_score_line(work: WorkingSet, instance: Resource) -> None:
    if not work.show_scores:
        return
    node = single_node(instance)
    location = "(inactive)" if node is None else f"on {node.name}"
    work.score_lines.append(
        f"{instance.id} promotion score {location}: {score_text(instance.promotion_priority)}"
    )


def _why_not_promoted(work: WorkingSet, clone: Clone, instance: Resource, promoted: int) -> str:
    """Return why *instance* is not promoted, or an empty string if it is."""
    if instance.promotion_priority < 0:
        return _why_negative(clone, instance)
    if promoted >= clone.promoted_max and clone.managed:
        return f"{promoted} instances are already promoted"
    return _why_cannot_promote(work, clone, instance)


def _why_negative(clone: Clone, instance: Resource) -> str:
    node = single_node(instance)
    if node is None:
        return "it is not assigned to a node"
    for location in promotion_bans(clone, instance, node):
        rule = f"rule {location.rule} of " if location.rule else ""
        score = score_text(location.scores[node])
        return f"{rule}location constraint {location.id} gives the promoted role a score of {score}"
    if promotion_score(clone, instance, node) is None:
        return "its agent has not set a promotion score"
    return "its promotion score is negative"


def promotion_bans(clone: Clone, instance: Resource, node: Node) -> list[Location]:
    """Return the locations that have a negative score for the promotion of *instance* on *node*."""
    locations = (*instance.promoted_locations, *clone.promoted_locations)
    return [location for location in locations if location.scores.get(node, 0) < 0]


def _why_cannot_promote(work: WorkingSet, clone: Clone, instance: Resource) -> str:
    for member in instance.children:
        if why := _why_cannot_promote(work, clone, member):
            return why

    node = single_node(instance)
    if node is None:
        return "it is not assigned to a node"
    if not instance.managed:
        return "" if instance.role == Role.PROMOTED else "it is unmanaged"
    if instance.priority < 0:
        return "its priority is negative"

    if not (node.available and host_is_chosen(node)):
        return "the node is not available"
    if node not in clone.allowed:
        return "it is not allowed on the node"
    if clone.counts.get(node, 0) >= clone.promoted_node_max and instance.managed:
        return "another instance is promoted on the node"

    if (
        instance.role < Role.PROMOTED
        and not work.quorate
        and work.options.no_quorum_policy == QuorumPolicy.FREEZE
    ):
        return "the partition has no quorum"
    return ""


def _leave_unpromoted(instance: Resource) -> None:
    for rsc in instance.walk():
        if not nodes_of(rsc):
            rsc.next_role = Role.STOPPED
        elif rsc.next_role in (Role.UNKNOWN, Role.STARTED):
            rsc.next_role = Role.UNPROMOTED
