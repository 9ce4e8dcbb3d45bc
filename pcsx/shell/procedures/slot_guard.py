"""Keep drills and rolling updates, whose steps get no review, from dropping a logical slot."""

from datetime import UTC, datetime
from typing import Final

from pcsx.change.impact.planner import ImpactPlanner, NodeFaults, PlannedOperation
from pcsx.cib.document import Cib
from pcsx.shell.procedures.blockers import Blocker

_HAS_SLOTS_AT_RISK: Final = "status//nvpair[contains(@value, '\"lost_slots\"')]"


def find_slot_loss(cib: Cib, operation: PlannedOperation) -> Blocker | None:
    """Return a blocker if *operation* would drop a logical slot in the cluster that has *cib*."""
    if not cib.tree.xpath(_HAS_SLOTS_AT_RISK):  # the simulation is slow
        return None

    impact = ImpactPlanner(cib, operation, datetime.now(UTC)).plan(NodeFaults())
    for loss in impact.slot_losses:
        return Blocker(loss.text, "pcsx explain drops-slot")
    return None
