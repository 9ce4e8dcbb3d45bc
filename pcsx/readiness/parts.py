"""The parts of the services that must fail over, and where a plan runs them."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from pcsx.pe.explain.why import is_start_blocked
from pcsx.pe.health.checks import is_checker
from pcsx.pe.model import Bundle, Clone, Primitive, Resource, Role, WorkingSet
from pcsx.values import parse_bool

NEEDS_FAILOVER: Final = "pcsx-reserve"
"""The meta attribute that, if false, exempts a service from failover readiness."""


class Part(NamedTuple):
    """A *primitive* of a top-level *service* in one role.

    The service is up if at least one instance of each of its parts is running.
    """

    service: str
    primitive: str
    is_promoted: bool


def requires_failover(resource: Resource) -> bool:
    """Return whether the administrator expects *resource* to survive the loss of any node."""
    return parse_bool(resource.meta.get(NEEDS_FAILOVER, "")) is not False


def list_parts(work: WorkingSet) -> Iterator[tuple[Part, Primitive]]:
    """Yield each part of each service, once with each of its instances."""
    for top in work.resources:
        if isinstance(top, Bundle):
            instances = [(top.id, replica.child or replica.container) for replica in top.replicas]
        else:
            instances = [(rsc.base_id, rsc) for rsc in top.primitives() if not rsc.internal]
        for id, instance in instances:
            is_service = not (instance.removed or instance.is_fence_device or is_checker(top))
            if is_service and requires_failover(top) and requires_failover(instance):
                yield Part(top.id, id, is_promoted=False), instance
                if instance.promotable:
                    yield Part(top.id, id, is_promoted=True), instance


def planned_node(part: Part, instance: Primitive) -> str:
    """Return the node on which *instance* will run in the role of *part*, or ""."""
    if not instance.managed:
        has_role = instance.role == Role.PROMOTED or not part.is_promoted
        return instance.active[0].name if instance.active and has_role else ""
    if (
        instance.assigned is None
        or instance.next_role <= Role.STOPPED
        or is_start_blocked(instance)
    ):
        return ""
    has_role = instance.next_role == Role.PROMOTED or not part.is_promoted
    return instance.assigned.name if has_role else ""


def is_healthy(part: Part, instance: Primitive) -> bool:
    """Return whether *instance* is running in the role of *part*, and is meant to keep it."""
    role = Role.PROMOTED if part.is_promoted else Role.STARTED
    excluding_target_roles = (
        (Role.STOPPED, Role.UNPROMOTED) if part.is_promoted else (Role.STOPPED,)
    )
    return (
        instance.role >= role
        and instance.target_role not in excluding_target_roles
        and not instance.failed
        and any(node.available for node in instance.active)
    )


def should_run(part: Part, instance: Primitive) -> bool:
    """Return whether the configuration asks for *instance* to run in the role of *part*."""
    if instance.target_role == Role.STOPPED or not (instance.managed or is_stuck(instance)):
        return False
    has_primary = not isinstance(instance.top, Clone) or instance.top.promoted_max > 0
    return not part.is_promoted or (has_primary and instance.target_role != Role.UNPROMOTED)


def is_stuck(instance: Primitive) -> bool:
    """Return whether *instance* has failed, and the cluster will not recover it."""
    return instance.failed and instance.blocked
