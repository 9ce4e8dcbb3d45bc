"""One sentence for each resource that should run and does not: the first answer of `pcsx why`.

The status shows it. It is computed only if a resource is stopped, and only for small clusters,
where it takes well below a second.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.pe.model import Primitive, Role, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.why import Explainer, Explanation, is_held

_SIZE_MAX: Final = 4000
"""Maximum number of pairs of a primitive and a node. Up to it, this takes well below a second."""
_NODES_MAX: Final = 3


def hints(cib: Cib, wall: datetime, read: WorkingSet) -> dict[str, str]:
    """Return, by id, why primitives are stopped that should run. *read* is the parsed *cib*."""
    every = [one for top in read.resources for one in top.primitives()]
    idle = [one for one in every if _is_idle(one)]
    if not idle or not read.cib.states or len(every) * len(read.nodes) > _SIZE_MAX:
        return {}
    work = working_set(cib, wall)
    decide(work)
    explainer = Explainer(work)
    found: dict[str, str] = {}
    for one in idle:
        now = work.by_id.get(one.id)
        if isinstance(now, Primitive) and _cannot_run(now) and (text := _first(explainer, now)):
            found[one.id] = text
    return found


def _is_idle(one: Primitive) -> bool:
    """Return whether *one* is stopped although it should run."""
    wanted = one.managed and not one.removed and one.target_role != Role.STOPPED
    return wanted and not one.active and not one.pending_task


def _cannot_run(one: Primitive) -> bool:
    clone = one.anonymous_clone
    if clone is not None and any(twin.assigned or twin.active for twin in clone.primitives()):
        return False  # the clone runs, but not on all nodes
    return one.assigned is None or one.next_role <= Role.STOPPED or is_held(one)


def _first(explainer: Explainer, one: Primitive) -> str:
    explanation: Explanation = explainer.explain(one)
    if explanation.texts:
        named = (text for text in explanation.texts if text.startswith("It waits for "))
        return next(named, explanation.texts[0]).removesuffix(".")
    against = [f"{on.node}: {on.texts[0]}" for on in explanation.nodes if on.texts]
    more = ", …" if len(against) > _NODES_MAX else ""
    return "; ".join(against[:_NODES_MAX]) + more
