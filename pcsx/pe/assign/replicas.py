"""Choose the primary of a replicated service by what its instances report (`ReplicaState`).

Many stock agents give every replica the same promotion score, whatever data it has.
"""

from pcsx.pe.assign.promotable import single_node
from pcsx.pe.explain.notes import note
from pcsx.pe.health.replicas import instance_state, progress_of
from pcsx.pe.model import Clone, Node, Resource, Role, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER
from pcsx.values import INFINITY


def promote_best_copy(work: WorkingSet, clone: Clone) -> None:
    """Reorder the ranked instances of *clone*, so that a promotion loses as little as possible."""
    # With several primaries, a promotion joins the others and replaces no data.
    if clone.promoted_max != 1 or not clone.managed:
        return

    states = {rsc: instance_state(rsc, single_node(rsc)) for rsc in clone.children}
    if all(state is None for state in states.values()):
        return

    if any(_has_usable_copy(instance) for instance in clone.children):
        # Not even a mandatory constraint overrides this. The current copy would follow the new
        # primary, and discard the writes that only it has.
        for instance, state in states.items():
            is_stale = state is not None and not state.get("is_current")
            if is_stale and instance.promotion_priority >= 0 and not _is_primary(instance):
                if instance is _first_candidate(clone):
                    note(work, Why.STALE_COPY, instance, single_node(instance))
                instance.promotion_priority = NEVER

    first = _first_candidate(clone)
    if first is None or _is_primary(first) or first.promotion_priority >= INFINITY:
        return
    candidates = (instance for instance in clone.children if instance.promotion_priority >= 0)
    best = max(candidates, key=lambda instance: progress_of(states[instance]))
    if best is not first:
        note(work, Why.FURTHEST_AHEAD, best, single_node(best))
        clone.children.insert(0, clone.children.pop(clone.children.index(best)))


def _first_candidate(clone: Clone) -> Resource | None:
    return next((rsc for rsc in clone.children if rsc.promotion_priority >= 0), None)


def _healthy_nodes(instance: Resource) -> list[Node]:
    if any(rsc.failed for rsc in instance.primitives()):
        return []
    nodes = (node for rsc in instance.primitives() for node in rsc.active)
    return [node for node in nodes if node.online and not node.unclean]


def _is_primary(instance: Resource) -> bool:
    """Return whether *instance* is promoted, and stays on its node."""
    return _is_promoted(instance) and single_node(instance) in _healthy_nodes(instance)


def _is_promoted(instance: Resource) -> bool:
    return any(rsc.role == Role.PROMOTED for rsc in instance.primitives())


def _has_usable_copy(instance: Resource) -> bool:
    """Return whether *instance* has a current copy, and is the primary or could become it."""
    states = [instance_state(instance, node) or {} for node in _healthy_nodes(instance)]
    if _is_promoted(instance) and not any(rsc.pending_task for rsc in instance.primitives()):
        # A primary is current unless it says otherwise. If it had to confirm that, one observation
        # that times out would let a waiting move promote a stale copy.
        return any(state.get("is_current") is not False for state in states)
    is_eligible = _is_promoted(instance) or instance.promotion_priority >= 0
    return is_eligible and any(state.get("is_current") for state in states)
