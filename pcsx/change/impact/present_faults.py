"""Read from the status the faults that matter to a planned operation."""

from pcsx.change.impact.rehearsal import Place, StartFault
from pcsx.common.assessment import Grade
from pcsx.common.readiness_model import ReadinessFacts
from pcsx.readiness.reports import FAULTS, LATE, is_fatal_start, reasons_by_place
from pcsx.readiness.takeovers import TakeoverTable


def reported_faults(facts: ReadinessFacts | None) -> dict[Place, StartFault]:
    """Return the starts that would fail. A report on an earlier configuration is not certain."""
    if facts is None:
        return {}
    reports = facts["readiness"]
    checked = facts["checked"]
    return {
        (id, node): StartFault(why, is_fatal_start(reports, id, node), is_certain=node in checked)
        for (id, node), why in reasons_by_place(reports, [FAULTS]).items()
    }


def reported_late_checks(facts: ReadinessFacts | None) -> set[Place]:
    """Return the starts whose check has timed out, or has found its API down."""
    return set() if facts is None else set(reasons_by_place(facts["readiness"], [LATE]))


def unusable_standbys(facts: ReadinessFacts | None) -> dict[Place, str]:
    """Return why standbys will fail for other reasons than a start, by service and node."""
    if facts is None or facts["forecast"] is None:
        return {}
    # The simulation finds failed starts and lack of room itself, and the change may resolve them.
    forecast = facts["forecast"] | {"down": {}, "barred": []}
    rows = TakeoverTable({**facts, "readiness": {}, "forecast": forecast}, ()).rows
    return {
        (row.service, node): assessment.why
        for row in rows
        for node, assessment in row.standbys.items()
        if assessment.grade is Grade.FAILS
    }
