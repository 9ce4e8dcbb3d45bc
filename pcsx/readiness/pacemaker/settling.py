"""Complete in a simulation what Pacemaker is about to do.

Scheduler inputs, and many CIBs in reports, are saved in the middle of a transition. A forecast
from such a state would blame a node's loss for what is happening anyway.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.pe.explain.why import is_start_blocked
from pcsx.pe.model import Primitive, Role, WorkingSet
from pcsx.pe.output.summary import changes
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.simulate import carry_out
from pcsx.pe.simulation.whatif import inject_events

_TRANSITIONS_MAX: Final = 4
_STATE_CHANGES: Final = ("start", "stop", "promote", "demote", "migrate_to", "stonith")


def settle(cib: Cib, wall: datetime) -> tuple[Cib, WorkingSet, list[str]]:
    """Return the CIB once no action is left, its plan, and the services' actions until then."""
    pending: list[str] = []
    for remaining in reversed(range(_TRANSITIONS_MAX)):
        work = working_set(cib, wall, sanitized=True)
        transition = decide(work)
        joining = tuple(node.name for node in work.nodes if node.pending and not node.unclean)
        is_busy = joining or any(
            action.task in _STATE_CHANGES and action.node for action in transition.actions
        )
        if not (is_busy and remaining):
            break
        pending += _describe_actions(work)
        events = InjectedEvents(nodes_up=joining, attributes=_first_scores(work))
        done = carry_out(cib, transition, wall=wall).cib
        cib = inject_events(done, events, wall, start_is_fatal=True).cib
    return cib, work, [*dict.fromkeys(pending)]


def _describe_actions(work: WorkingSet) -> Iterator[str]:
    for change in changes(work):
        rsc = work.by_id.get(change.resource)
        if isinstance(rsc, Primitive) and not (
            rsc.is_fence_device or (is_start_blocked(rsc) and not rsc.active)
        ):
            yield f"{change.word.lower()} {rsc.base_id} ({change.details})"


def _first_scores(work: WorkingSet) -> tuple[str, ...]:
    """Return a promotion score for each replica that joins a primary, as agents set one."""
    return tuple(
        f"master-{rsc.base_id}=1@{rsc.assigned.name}"
        for top in work.resources
        for rsc in top.primitives()
        if rsc.promotable and rsc.assigned is not None and not rsc.active
        if f"master-{rsc.base_id}" not in rsc.assigned.attrs
        if any(other.next_role == Role.PROMOTED for other in top.primitives())
    )
