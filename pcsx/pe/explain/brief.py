"""The reasons of a transition that the controller acts on. The worker sends it no others."""

from dataclasses import replace
from typing import Final

from pcsx.pe.reasons import Reason, Why
from pcsx.pe.transition import ActionKind, Transition

_FENCING: Final = (Why.FENCED, Why.CANNOT_FENCE)
_NEEDS_NEXT_PLAN: Final = (
    Why.MIGRATION_UNPROBED,
    Why.MIGRATION_UNKNOWN,
    Why.MIGRATION_UNFINISHED,
    Why.MIGRATION_INTERRUPTED,
    Why.NO_MEMORY,
    Why.NO_HOST_WITH_MEMORY,
    Why.REMOVED,
    Why.STALE_COPY,
    Why.SURPLUS_COPY,
)
_KEPT: Final = frozenset((*_FENCING, *_NEEDS_NEXT_PLAN))


def brief(transition: Transition) -> Transition:
    """Return *transition* with only the reasons for fencing, and those of `needs_next_plan`."""
    reasons = (reason for reason in transition.reasons if reason.why in _KEPT)
    return replace(transition, reasons=(*reasons, *_stops_for_capacity(transition)))


def _stops_for_capacity(transition: Transition) -> list[Reason]:
    """Return the reasons of the resources that *transition* stops for lack of capacity.

    Resources are placed one by one, so the next plan may find room for them. Other shortages do
    not count, because planning again after every move could shuffle resources without end.
    """
    shortages = [reason for reason in transition.reasons if reason.why is Why.NO_CAPACITY]
    if not shortages:
        return []
    stopped = {action.resource for action in transition.actions if action.task == "stop"}
    stopped -= {action.resource for action in transition.actions if action.task == "start"}
    return [reason for reason in shortages if reason.resource in stopped]


def needs_next_plan(transition: Transition) -> bool:
    """Return whether a resource waits for the results of *transition*, or for what it frees."""
    has_work = any(action.kind is not ActionKind.PSEUDO for action in transition.actions)
    is_waiting = any(reason.why in _NEEDS_NEXT_PLAN for reason in transition.reasons)
    return has_work and (is_waiting or bool(_stops_for_capacity(transition)))
