"""Decide whether recovery can help a service whose health check fails.

When a dependency is down, the check fails wherever the service runs. Restarting and moving the
service would then only add downtime, so it is left running.
"""

from collections.abc import Collection
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.resources.health_checks import FAILS, UNSURE, ConfiguredCheck
from pcsx.pe.health.checks import count_failed_checks, has_failed_checks_too_often, instances_on
from pcsx.pe.model import Clone, Node, Primitive, Role, WorkingSet
from pcsx.pe.read.attempts import has_own_threshold
from pcsx.pe.read.failures import fail_count
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.scores import NEVER
from pcsx.pe.simulation.whatif import with_bans
from pcsx.values import INFINITY

RESTARTS_MAX: Final = 3
"""The maximum number of restarts without a passing check, if no `migration-threshold` is set."""


def exhausted_nodes(work: WorkingSet, check: ConfiguredCheck, node: Node) -> set[str]:
    """Return the nodes that the service on *node* has left because its health checks failed."""
    rsc = instances_on(work, check, node)[0]
    return {other.name for other in work.nodes if has_failed_checks_too_often(work, rsc, other)}


def can_recovery_help(
    cib: Cib,
    work: WorkingSet,
    check: ConfiguredCheck,
    node: Node,
    *,
    has_passed: bool,
    exhausted: Collection[str] = (),
) -> bool:
    """Return whether *check*, which fails on *node*, should count as a failure of its service.

    *has_passed* is true if the check has passed since the service started. *exhausted* lists the
    nodes on which it is already known to fail.
    """
    peers = [
        other for other in work.nodes if other is not node and instances_on(work, check, other)
    ]
    if peers and all(peer.attrs.get(check.attribute) in (FAILS, UNSURE) for peer in peers):
        return False  # otherwise every instance would be restarted, and eventually stopped
    if has_passed:
        return True
    rsc = instances_on(work, check, node)[0]
    failures = fail_count(work, rsc, node)
    if not 0 < rsc.migration_threshold < INFINITY:
        return failures < RESTARTS_MAX and node.name not in exhausted
    if not failures and rsc.migration_threshold > 1 and node.name not in exhausted:
        return True  # a restart has not been tried on this node
    return _can_run_elsewhere(cib, work, check, rsc, {node.name, *exhausted})


def should_move_now(
    cib: Cib, work: WorkingSet, check: ConfiguredCheck, node: Node, exhausted: Collection[str]
) -> bool:
    """Return whether to skip the remaining restarts on *node*.

    *check* has not passed since the service started there.
    """
    rsc = instances_on(work, check, node)[0]
    if has_own_threshold(work, rsc) or not 0 < rsc.migration_threshold < INFINITY:
        return False
    # An ordinary instance has nowhere to go, so it would only be stopped.
    if rsc.instance is not None and rsc.role != Role.PROMOTED:
        return False

    has_been_recovered = count_failed_checks(rsc, node) > 0 or bool(exhausted)
    return has_been_recovered and _can_run_elsewhere(cib, work, check, rsc, {node.name, *exhausted})


def _can_run_elsewhere(
    cib: Cib, work: WorkingSet, check: ConfiguredCheck, rsc: Primitive, banned: Collection[str]
) -> bool:
    id = rsc.id if rsc.instance is None else rsc.top.id
    plan = working_set(with_bans(cib, [(id, name) for name in sorted(banned)]), work.wall)
    decide(plan)
    must_promote = check.check.option("role") == "Promoted"
    return any(
        instance.assigned is not None
        and instance.next_role > Role.STOPPED
        and not (must_promote and _is_promotion_banned(instance, instance.assigned))
        for instance in plan.by_base_id.get(check.resource, ())
        if isinstance(instance, Primitive)
    )


def _is_promotion_banned(instance: Primitive, node: Node) -> bool:
    """Return whether a location constraint forbids promoting *instance* on *node*.

    Promotion scores are ignored, since many agents set one only after the primary has stopped.
    """
    clone = instance.top
    locations = clone.promoted_locations if isinstance(clone, Clone) else ()
    return any(location.scores.get(node, 0) <= NEVER for location in locations)
