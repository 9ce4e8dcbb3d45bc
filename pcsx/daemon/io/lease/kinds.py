"""Chooses how the lease covers the processes of a resource."""

from pcsx.catalog.tables import AGENTS_BY_KEY
from pcsx.daemon.effects import LeasedResource
from pcsx.daemon.io.lease.filters import ProcessFilter
from pcsx.daemon.io.lease.service_units import plan_units
from pcsx.daemon.io.lease.services import AgentService, CoveredService, UnitService
from pcsx.daemon.io.lease.stacks import SliceService, is_coverable_stack


def can_cover(resource: LeasedResource) -> bool:
    """Return whether it is known where the processes of *resource* run."""
    if plan_units(resource) is not None or _list_server_programs(resource):
        return True
    return is_coverable_stack(resource)


def create_service(resource: LeasedResource, filter: ProcessFilter) -> CoveredService:
    """Return the service for a *resource* that the lease `can_cover`."""
    if (plan := plan_units(resource)) is not None:
        return UnitService(resource, filter, plan)
    if programs := _list_server_programs(resource):
        return AgentService(resource, filter, programs)
    return SliceService(resource, filter)


def _list_server_programs(resource: LeasedResource) -> tuple[str, ...]:
    agent = AGENTS_BY_KEY.get(resource.agent)
    return agent.server_programs if agent else ()
