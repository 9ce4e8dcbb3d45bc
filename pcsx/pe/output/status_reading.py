"""Read the working set for the status. If the scheduler crashes, report that instead of failing."""

from datetime import datetime
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.resources.excerpts import nodes_only
from pcsx.pe.explain.hints import StopReason, hints
from pcsx.pe.model import WorkingSet
from pcsx.pe.read.working_set import working_set

SCHEDULER_CRASHED: Final = (
    "The scheduler has crashed, so no nodes will be fenced and no resources will be recovered: "
)


class StatusReading(NamedTuple):
    """A working set, why its resources are stopped, and the scheduler's fault as a sentence."""

    work: WorkingSet
    why: dict[str, StopReason]
    fault: str


def read_for_status(cib: Cib, wall: datetime, known_fault: str) -> StatusReading:
    """Return as much of *cib* as can be read, which is at least its nodes.

    If the DC has reported a scheduler fault (*known_fault*), nothing is scheduled here, because
    that could hang too.
    """
    work = None
    try:
        work = working_set(cib, wall)
        return StatusReading(work, {} if known_fault else hints(cib, wall, work), known_fault)
    except Exception as error:  # any fault of the scheduler
        fault = known_fault or f"{SCHEDULER_CRASHED}{type(error).__name__}: {error}"
    if work is not None:
        return StatusReading(work, {}, fault)
    nodes_work = working_set(nodes_only(cib), wall)
    return StatusReading(nodes_work, {}, f"{fault}. Resources cannot be shown")
