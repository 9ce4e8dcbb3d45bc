"""Keep an application on the node that has its local data (`daemon/state/data_holds.py`)."""

from pcsx.cib.resources.required_data import DATA, DISPENSABLE
from pcsx.cib.state.status import DATA_ON
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.scores import ban


def apply_data_holds(work: WorkingSet) -> None:
    """Ban each held resource from all nodes but one, also if that one is offline."""
    holders = {
        name.removeprefix(DATA_ON): holder
        for node in work.nodes
        for name, holder in node.attrs.items()
        if name.startswith(DATA_ON)
    }

    for id, holder in sorted(holders.items()):
        for rsc in work.by_base_id.get(id, ()):
            # The attribute is outdated in the simulation of a change that releases the resource.
            is_released = rsc.meta.get(DATA) == DISPENSABLE or rsc.instance is not None
            if isinstance(rsc, Primitive) and not is_released:
                _hold(work, rsc, holder)


def _hold(work: WorkingSet, rsc: Primitive, holder: str) -> None:
    # An administrator has moved it during maintenance, so the old node's files are outdated.
    if len(rsc.active) == 1 and not rsc.failed:
        holder = rsc.active[0].name

    for node in work.nodes:
        if node.name != holder:
            ban(rsc, node)
            note(work, Why.DATA_ELSEWHERE, rsc, node, holder)
