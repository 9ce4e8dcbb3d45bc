"""Fill each resource's node scores before placement begins.

The scores come from shutdown locks, local data, location constraints, stickiness, failures that
have reached `migration-threshold`, and `resource-discovery=exclusive`.
"""

from typing import Final

from pcsx.catalog.tables import VOLUME_AGENTS
from pcsx.cib.evaluate import integer_of
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.assign.check_failures import apply_check_failures
from pcsx.pe.assign.data_holds import apply_data_holds
from pcsx.pe.assign.leases import ban_uncovered
from pcsx.pe.assign.preferences import applies
from pcsx.pe.explain.notes import note
from pcsx.pe.health.checks import has_failed_checks_too_often
from pcsx.pe.model import (
    Bundle,
    Clone,
    Location,
    Node,
    Primitive,
    Resource,
    ResourceDiscovery,
    ResourceGroup,
    Role,
    ScoreTable,
    WorkingSet,
)
from pcsx.pe.read.attempts import failed_attempts
from pcsx.pe.read.failed_migrations import fail_count_attribute
from pcsx.pe.read.failures import fail_count
from pcsx.pe.reasons import Why
from pcsx.pe.recovery.fence_limits import ban_kept_off
from pcsx.pe.scores import NEVER, add_node_score, add_to, ban
from pcsx.pe.transition import MOVES
from pcsx.values import INFINITY

_FAIL_COUNT_PREFIX: Final = "fail-count-"


def prepare_scores(work: WorkingSet) -> None:
    """Write all initial preferences and bans into the score tables, in Pacemaker's order."""
    if work.options.shutdown_lock:
        _apply_locks(work)
    apply_data_holds(work)
    for location in reversed(work.locations):
        apply_location(location, location.rsc)
    for top in work.resources:
        for rsc in top.primitives():
            _add_stickiness(work, rsc)
    for node in work.nodes:
        _apply_thresholds(work, node)
        ban_kept_off(work, node)
        ban_uncovered(work, node)
    for top in work.resources:
        _apply_discovery(top, inherited=False)
    apply_check_failures(work)


# --- Locations ------------------------------------------------------------------------------------


def apply_location(location: Location, rsc: Resource) -> None:
    """Add *location* to the scores of *rsc* and of the resources in it that it applies to."""
    if location.role == Role.PROMOTED and rsc is location.rsc:
        _remember_for_promotion(location, rsc)
    if isinstance(rsc, ResourceGroup):
        _apply_to_group(location, rsc)
        return
    _add_location_scores(location, rsc, location.scores)
    if isinstance(rsc, Bundle):
        for replica in rsc.replicas:
            apply_location(location, replica.container)
            if replica.ip is not None:
                apply_location(location, replica.ip)
    elif isinstance(rsc, Clone):
        for instance in rsc.children:
            apply_location(location, instance)


def _apply_to_group(location: Location, group: ResourceGroup) -> None:
    """Add the scores to the group and its first member only, since the other members follow it."""
    _add_location_scores(location, group, location.scores)
    later_scores = dict.fromkeys(location.scores, 0) if group.collocated else location.scores
    for member in group.children:
        _add_location_scores(
            location, member, location.scores if member is group.children[0] else later_scores
        )


def _add_location_scores(location: Location, rsc: Resource, scores: ScoreTable) -> None:
    if not applies(location, rsc):
        return
    table = rsc.allowed
    for node, score in scores.items():
        add_to(table, node, score)
    mode = location.discovery
    if mode == ResourceDiscovery.ALWAYS:
        return
    for node in scores:
        if rsc.discovery.get(node, ResourceDiscovery.ALWAYS) < mode:
            rsc.discovery[node] = mode
    if mode == ResourceDiscovery.EXCLUSIVE:
        rsc.exclusive_discovery = True


def _remember_for_promotion(location: Location, rsc: Resource) -> None:
    clone = rsc.inner if isinstance(rsc, Bundle) else rsc
    if clone is not None:
        clone.promoted_locations.append(location)
        if clone is not rsc:
            apply_location(location, clone)


# --- Locks and stickiness -------------------------------------------------------------------------


def _apply_locks(work: WorkingSet) -> None:
    """Ban resources from all nodes except the one that was shut down while they ran there."""
    exempt = _find_volume_users(work)
    for top in work.resources:
        if top in exempt:
            continue

        lockable = (top, *top.children) if isinstance(top, ResourceGroup) else (top,)
        for rsc in lockable:
            if isinstance(rsc, Primitive) and not rsc.is_fence_device and not rsc.is_connection:
                _apply_lock(work, rsc)


def _find_volume_users(work: WorkingSet) -> set[Resource]:
    """Return the top-level resources that must run with a volume, directly or not.

    The volume's copy may be rebuilt elsewhere, and a lock would then keep them stopped for good.
    """
    users = {
        top for top in work.resources if any(rsc.agent in VOLUME_AGENTS for rsc in top.primitives())
    }
    mandatory = [colocation for colocation in work.colocations if colocation.score >= INFINITY]
    while added := {tie.dependent.top for tie in mandatory if tie.primary.top in users} - users:
        users |= added
    return users


def _apply_lock(work: WorkingSet, rsc: Primitive) -> None:
    if rsc.lock_node is not None:
        if rsc.active:  # it was started despite the lock, so clear the lock
            ensure_action(work, rsc, "lrm_delete", rsc.lock_node, required=True)
            rsc.lock_node = rsc.lock_s = None
            return
    elif len(rsc.active) == 1 and rsc.active[0].shutting_down and not rsc.active[0].unclean:
        rsc.lock_node = rsc.active[0]
        rsc.lock_s = integer_of(rsc.lock_node.attrs.get("shutdown")) or work.now_s
    else:
        return
    note(work, Why.LOCKED, rsc, rsc.lock_node)
    for node in work.nodes:
        if node is not rsc.lock_node:
            ban(rsc, node)


def _add_stickiness(work: WorkingSet, rsc: Primitive) -> None:
    if not rsc.managed or rsc.stickiness < 1 or len(rsc.active) != 1:
        return
    node = rsc.active[0]
    if work.options.symmetric or node in rsc.allowed:
        add_node_score(rsc, node, rsc.stickiness)
        note(work, Why.STICKINESS, rsc, node, rsc.stickiness)


# --- Failures and discovery -----------------------------------------------------------------------


def _apply_thresholds(work: WorkingSet, node: Node) -> None:
    # A shortcut: check only the resources that are named in a `fail-count-NAME[:N]#OPERATION`.
    names = {
        name.removeprefix(_FAIL_COUNT_PREFIX).rpartition("#")[0].partition(":")[0].lower()
        for name in node.attrs
        if name.startswith(_FAIL_COUNT_PREFIX)
    }
    if not names:
        return
    for top in work.resources:
        for rsc in top.primitives():
            if any(_failure_name(failing) in names for failing in (rsc, *rsc.launched)):
                _apply_threshold(work, rsc, node)


def _failure_name(rsc: Resource) -> str:
    return (rsc.history_name or rsc.id).partition(":")[0].lower()


def _apply_threshold(work: WorkingSet, rsc: Primitive, node: Node) -> None:
    """Ban *rsc* from *node* if it failed there too often; an anonymous clone as a whole."""
    # The fail count is about to be cleared.
    if any(action.task == "clear_failcount" and action.node is node for action in rsc.actions):
        return
    count = too_many_failures(work, rsc, node)
    if count and not has_failed_checks_too_often(work, rsc, node):  # see `check_failures.py`
        note(work, Why.FAILED_TOO_OFTEN, rsc, node, count, rsc.migration_threshold)
        ban(rsc.anonymous_clone or rsc, node)


def too_many_failures(work: WorkingSet, rsc: Primitive, node: Node) -> int:
    """Return the fail count of *rsc* on *node* if it has reached the threshold, else 0."""
    threshold = rsc.migration_threshold
    if threshold == 0 or rsc.failure_ignored:
        return 0
    count = fail_count(work, rsc, node, launched=True)
    if rsc in work.protected and count < INFINITY:
        # A failed migration is not the node's fault, and a ban would only trigger another one.
        names = (fail_count_attribute(rsc.id, task) for task in MOVES)
        count -= sum(integer_of(node.attrs.get(name)) or 0 for name in names)
    if count:  # a retry clears the count, and must not earn a whole new series of restarts
        count = max(count, failed_attempts(work, rsc, node))
    return count if count >= threshold else 0


def _apply_discovery(rsc: Resource, *, inherited: bool) -> None:
    """Ban resources with exclusive discovery from all nodes where they may not be probed.

    A clone or group decides for everything in it. The resources in a bundle decide for themselves.
    """
    if not (inherited or rsc.exclusive_discovery):
        return
    for node in rsc.allowed:
        if rsc.discovery.get(node) != ResourceDiscovery.EXCLUSIVE:
            rsc.allowed[node] = NEVER
    for child in rsc.children:
        _apply_discovery(child, inherited=not isinstance(rsc, Bundle))
