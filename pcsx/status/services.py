"""Apply what the services add to the status, in their `problems.py`."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Final

from pcsx.catalog.model import parse_key
from pcsx.cib.document import Cib
from pcsx.common.status_model import PromotionWait, StatusPrimitive
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.services.discovery import import_from_services
from pcsx.services.problem_hooks import ServiceProblems

_SERVICES: Final[list[ServiceProblems]] = [
    module.PROBLEMS for module in import_from_services("problems")
]
_WAIT_EXPLAINERS: Final = {
    parse_key(name): explain
    for service in _SERVICES
    for name, explain in service.promotion_waits.items()
}


def promotion_wait(work: WorkingSet, instances: Sequence[Primitive]) -> PromotionWait | None:
    """Return what a clone whose active *instances* are all unpromoted is waiting for, if known."""
    first = instances[0]
    explain = _WAIT_EXPLAINERS.get(first.agent)
    if explain is None or first.in_bundle:
        return None
    return explain(work, first, {node.name for instance in instances for node in instance.active})


def add_service_health(primitives: Iterable[StatusPrimitive], work: WorkingSet) -> None:
    """Add `health` to the *primitives* whose agents record it only in attributes of their own."""
    instances = list(primitives)
    for service in _SERVICES:
        if service.add_health is not None:
            service.add_health(instances, work)


def advise_move(cib: Cib, wall: datetime, id: str, target: str) -> str:
    """Return how to make the refused move of the resource *id* possible, or ""."""
    advisers = (service.advise_move for service in _SERVICES if service.advise_move)
    return next(filter(None, (advise(cib, wall, id, target) for advise in advisers)), "")


def rewrite_reason(reason: str) -> str:
    """Return an agent's exit *reason* without advice that would lose data."""
    for service in _SERVICES:
        if service.rewrite_reason is not None:
            reason = service.rewrite_reason(reason)
    return reason
