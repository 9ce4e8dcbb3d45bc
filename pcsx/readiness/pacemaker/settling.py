"""Complete in a simulation what Pacemaker is about to do.

Scheduler inputs, and many CIBs in reports, are saved in the middle of a transition. A forecast
from such a state would blame a node's loss for what is happening anyway.
"""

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

_TRANSITIONS_MAX: Final = 3
_STATE_CHANGES: Final = ("start", "stop", "promote", "demote", "migrate_to", "stonith")


def settle(cib: Cib, wall: datetime) -> tuple[Cib, WorkingSet, list[str]]:
    """Return the CIB once no action is left, its plan, and the services' actions until then.

    A cluster that keeps changing is returned as it is after `_TRANSITIONS_MAX` transitions.
    """
    pending: list[str] = []
    work = working_set(cib, wall, sanitized=True)
    transition = decide(work)

    for _ in range(_TRANSITIONS_MAX):
        joining = tuple(node.name for node in work.nodes if node.pending and not node.unclean)
        has_actions = any(step.task in _STATE_CHANGES and step.node for step in transition.actions)
        if not (joining or has_actions):
            break

        pending += _describe_actions(work)
        events = InjectedEvents(nodes_up=joining, attributes=tuple(_list_first_scores(work)))
        done = carry_out(cib, transition, wall=wall).cib
        cib = inject_events(done, events, wall, start_is_fatal=True).cib

        work = working_set(cib, wall, sanitized=True)
        transition = decide(work)

    return cib, work, [*dict.fromkeys(pending)]


def _describe_actions(work: WorkingSet) -> Iterator[str]:
    for change in changes(work):
        rsc = work.by_id.get(change.resource)
        if not isinstance(rsc, Primitive) or rsc.is_fence_device:
            continue

        # The summary also lists a start that cannot run.
        if rsc.active or not is_start_blocked(rsc):
            yield f"{change.word.lower()} {rsc.base_id} ({change.details})"


def _list_first_scores(work: WorkingSet) -> Iterator[str]:
    """Yield `NAME=VALUE@NODE` for the score that an agent sets once its replica has joined."""
    for top in work.resources:
        if not any(rsc.next_role == Role.PROMOTED for rsc in top.primitives()):
            continue

        for rsc in top.primitives():
            name = f"master-{rsc.base_id}"
            node = rsc.assigned
            if rsc.promotable and node is not None and not rsc.active and name not in node.attrs:
                yield f"{name}=1@{node.name}"
