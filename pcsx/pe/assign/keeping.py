"""Pin a resource to a node regardless of its scores, together with everything it needs there.

This is for a virtual machine that cannot leave its host, or that has only partly migrated to
another. If its file system were stopped because the host is in standby, the virtual machine would
be stopped first.
"""

from pcsx.pe.assign.colocated import this_with, with_this
from pcsx.pe.assign.partners import present_nodes
from pcsx.pe.constraints.dependencies import Relation, transitive_dependencies
from pcsx.pe.explain.notes import note
from pcsx.pe.model import SINGLE_KINDS, Node, Primitive, Resource, ResourceKind, Role, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER, ban
from pcsx.values import INFINITY


def keep_on(work: WorkingSet, rsc: Primitive, node: Node, needs: Relation) -> bool:
    """Pin *rsc* and its dependencies (by *needs*) to *node*, and return whether this was done.

    Nothing is pinned if any of them has failed or must stop.
    """
    needed = [
        instance
        for primitive in transitive_dependencies(rsc, needs)
        for instance in work.by_base_id.get(primitive.base_id, ())
        if isinstance(instance, Primitive) and node in instance.active
    ]
    if any(kept.failed or kept.next_role == Role.STOPPED for kept in (rsc, *needed)):
        return False
    work.has_kept_resources = True
    for kept in (rsc, *needed):
        kept.kept_on = node
        _ban_anti_colocated(kept, node)
        if kept is not rsc:
            note(work, Why.KEPT_FOR, kept, node, rsc.id)
    return True


def _ban_anti_colocated(rsc: Primitive, node: Node) -> None:
    """Ban the resources that must not run with *rsc*, which would otherwise move to its node."""
    for colocation in (*this_with(rsc), *with_this(rsc)):
        if colocation.score <= NEVER and colocation.attribute == "#uname":
            for other in (colocation.primary, colocation.dependent):
                is_other = other.topmost is not rsc.topmost
                if is_other and node not in present_nodes((other, False)):
                    ban(other, node)


def kept_node(rsc: Primitive) -> Node | None:
    """Return the node that *rsc* gets even in standby. Call it after applying its colocations.

    That is its own `kept_on`, or that of a resource that it must run with: the virtual IP of a
    stuck guest would otherwise stay down.
    """
    if rsc.kept_on is not None:
        return rsc.kept_on
    if rsc.topmost.kind not in SINGLE_KINDS:
        return None
    for colocation in this_with(rsc):
        node = _kept_node_of(colocation.primary) if colocation.score >= INFINITY else None
        # Bans, failures on the node and all other colocations still apply.
        if node is not None and node.standby and rsc.allowed.get(node, NEVER) >= 0:
            return None if node.shutting_down or node.unclean else node
    return None


def _kept_node_of(primary: Resource) -> Node | None:
    if primary.kind == ResourceKind.GROUP:
        primary = primary.children[-1]
    return primary.kept_on if primary.assigned is primary.kept_on else None
