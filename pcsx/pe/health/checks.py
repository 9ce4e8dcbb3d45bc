"""Determine where each health check must run.

The checks are run by the *checker*, a clone with an instance on each node, which stores their
results in node attributes.
"""

from typing import Final

from pcsx.cib.resources.health_checks import CHECKER, CHECKER_CLONE, PREFIX, ConfiguredCheck
from pcsx.cib.state.status import WAITS_FOR_STORAGE
from pcsx.pe.model import Node, Primitive, Resource, Role, WorkingSet
from pcsx.pe.read.failures import fail_count
from pcsx.pe.transition import REPORTED
from pcsx.values import score_of

HOLD_PREFIX: Final = "pcsx-hold-checks-"
"""With a resource's id, the node attribute by which its agent suspends its health checks."""


def is_checker(rsc: Resource) -> bool:
    """Return whether *rsc* is the clone that runs the checks, or an instance of it."""
    return rsc.base_id in (CHECKER, CHECKER_CLONE)


def instances_on(work: WorkingSet, configured: ConfiguredCheck, node: Node) -> list[Primitive]:
    """Return the active instances on *node* that *configured* applies to, given its `role`."""
    role = configured.check.option("role")
    return [
        rsc
        for rsc in work.by_base_id.get(configured.resource, ())
        if isinstance(rsc, Primitive) and node in rsc.active
        if not role or (rsc.role == Role.PROMOTED) == (role == "Promoted")
    ]


def steady_since(work: WorkingSet, configured: ConfiguredCheck, node: Node) -> int | None:
    """Return the call id of the last operation that changed the checked service on *node*.

    Return None if the service must not be checked there now, because it is stopped, has a pending
    operation, has already failed, is unmanaged, waits for its storage, or its agent has suspended
    the checks.
    """
    if node.attrs.get(HOLD_PREFIX + configured.resource):
        return None
    if configured.resource in node.attrs.get(WAITS_FOR_STORAGE, "").split():
        return None

    instances = instances_on(work, configured, node)
    if work.history is None or not instances or node.in_maintenance:
        return None
    if any(rsc.pending_task or rsc.failed or not rsc.managed for rsc in instances):
        return None
    entries = (entry for rsc in instances for entry in work.history.operations(node, rsc))
    return max((entry.call_id for entry in entries if not entry.interval_ms), default=0)


def find_start_time(work: WorkingSet, rsc: Primitive, node: Node) -> int:
    """Return when *rsc* was last started or promoted on *node*, in epoch seconds; 0 if unknown."""
    entries = work.history.operations(node, rsc) if work.history is not None else ()
    starts = (entry.changed_s for entry in entries if entry.task in ("start", "promote"))
    return max(starts, default=0)


def count_failed_checks(rsc: Primitive, node: Node) -> int:
    """Return how many failures of *rsc* have been reported on *node*, as health checks do."""
    names = (rsc.history_name or rsc.id, rsc.base_id)
    counts = (node.attrs.get(failed_checks_attribute(name)) for name in names)
    return score_of(next(filter(None, counts), "0"))


def failed_checks_attribute(resource: str) -> str:
    """Return the name of the node attribute that holds that count."""
    return f"fail-count-{resource}#{REPORTED}_0"


def has_failed_checks_too_often(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether *rsc* has reached its threshold on *node* only because of health checks."""
    reported = count_failed_checks(rsc, node)
    if not reported or rsc.failure_ignored or not any(key.startswith(PREFIX) for key in rsc.meta):
        return False
    total = fail_count(work, rsc, node, launched=True)
    return total - reported < rsc.migration_threshold <= total and rsc.migration_threshold > 0
