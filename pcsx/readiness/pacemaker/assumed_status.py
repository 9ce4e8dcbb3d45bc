"""Simulate a status for a configuration that has none, such as the cib.xml that Pacemaker stores.

The status is that of a healthy cluster, so whatever stays down in it is the configuration's fault.
"""

from datetime import datetime
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.pe.model import Primitive
from pcsx.pe.read.working_set import working_set
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.whatif import inject_events, without_constraints
from pcsx.readiness.pacemaker.settling import settle
from pcsx.text.listing import listed

_ASSUMPTION: Final = "all nodes are assumed to be online, without failures or fail counts"


class AssumedStatus(NamedTuple):
    """A *cib* with a simulated status, and a sentence for each of its *assumptions*."""

    cib: Cib
    assumptions: list[str]


def assume_status(cib: Cib, wall: datetime) -> AssumedStatus:
    """Return the configuration *cib* after all of its nodes and resources have started."""
    assumptions = [_ASSUMPTION]

    if ids := _list_undecidable_locations(cib):
        cib = without_constraints(cib, ids)
        assumptions.append(f"rules on transient attributes were left out ({listed(ids)})")

    tickets = {element.get("ticket", "") for element in cib.tree.iter("rsc_ticket")}
    if tickets:
        assumptions.append("all tickets are assumed to be granted")

    work = working_set(cib, wall)
    scores = tuple(
        f"master-{id}=1@{node.name}"
        for id, instances in work.by_base_id.items()
        if isinstance(instances[0], Primitive) and instances[0].promotable
        for node in work.nodes
    )
    if scores:
        assumptions.append("all replicas are assumed to be ready for promotion")

    events = InjectedEvents(
        quorum="1",
        nodes_up=tuple(node.name for node in work.nodes if not node.is_pcmk_remote),
        tickets_granted=tuple(sorted(tickets)),
        attributes=scores,
    )
    started = inject_events(cib, events, wall, start_is_fatal=True).cib
    return AssumedStatus(settle(started, wall)[0], assumptions)


def _list_undecidable_locations(cib: Cib) -> list[str]:
    """Return the location constraints whose rules read an attribute that only a status has."""
    permanent = {pair.get("name") for pair in cib.tree.iterfind("configuration/nodes//nvpair")}
    ids = []
    for location in cib.tree.iterfind("configuration/constraints/rsc_location"):
        names = {expression.get("attribute", "") for expression in location.iter("expression")}
        if any(name not in permanent and not name.startswith("#") for name in names):
            ids.append(location.get("id", ""))
    return ids
