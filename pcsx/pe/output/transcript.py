"""Run a simulation and produce its text output, section by section, as `crm_simulate` prints it.

`ReplayPlan` holds the options. `play` reads the CIB, applies any injected events, schedules,
simulates the transition, and returns the text and all results.
"""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime
from functools import partial
from typing import Final

from pcsx.cib.document import Cib
from pcsx.common.lean import dataclass
from pcsx.pe.actions.changes import current_digest_parameters
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.pe.output.report import StatusReport, instance_counts
from pcsx.pe.output.summary import summary_lines
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.transition import Transition
lazy from pcsx.pe.output.status_details import attribute_lines, failure_lines
lazy from pcsx.pe.simulation.simulate import OutputLine, carry_out
lazy from pcsx.pe.simulation.whatif import InjectedOperation, inject_events

_BANNER: Final = (
    "",
    "              *** Resource management is DISABLED ***",
    "  The cluster will not attempt to start, stop or recover services",
)


@dataclass(frozen=True, slots=True)
class ReplayPlan:
    """The options of a replay."""

    wall: datetime
    """The time for which to schedule."""
    real: datetime
    """The actual time, for the entries that are added to the history."""
    time_line: str = ""
    """A line that states the simulated time, if it is not the current one."""
    events: InjectedEvents = field(default_factory=InjectedEvents)
    failures: tuple[str, ...] = ()
    schedule: bool = False
    carry_out: bool = False
    scores: bool = False
    utilization: bool = False
    quiet: bool = False
    show_attributes: bool = False
    """Print node attributes with every status."""
    show_failures: bool = False
    """Print failures and fail counts with every status."""
    sanitized: bool = False
    """Secrets in the CIB may have been replaced, as in files for bug reports."""
    warnings: tuple[str, ...] = ()


@dataclass(slots=True)
class ReplayResult:
    """The result of a replay."""

    text: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    modified: Cib | None = None
    """The CIB after the requested changes."""
    after: Cib | None = None
    """The CIB after the simulated transition."""
    transition: Transition | None = None
    work: WorkingSet | None = None
    """The working set of the transition."""
    complete: bool = True


def play(cib: Cib, plan: ReplayPlan) -> ReplayResult:
    """Replay *plan* on *cib*, and return the text and all results."""
    return _Player(plan).play(cib)


class _Player:
    """Replays one plan and writes the output."""

    def __init__(self, plan: ReplayPlan) -> None:
        self.plan = plan
        self.result = ReplayResult(errors=list(plan.warnings))
        self.out = self.result.text

    def write(self, *lines: str) -> None:
        """Add lines, except in quiet mode, which prints only scores."""
        if not self.plan.quiet:
            self.out.extend(lines)

    def play(self, cib: Cib) -> ReplayResult:
        """Write all sections."""
        plan = self.plan
        result = self.result
        work = working_set(cib, plan.wall, sanitized=plan.sanitized)
        self.write_time()
        self.write_current(work)

        if plan.events:
            cib = self.modify(cib, work)
            work = working_set(cib, plan.wall, sanitized=plan.sanitized)
        result.modified = cib

        if not plan.schedule:
            return result

        work.show_scores = plan.scores
        work.show_utilization = plan.utilization
        result.transition = decide(work)
        result.work = work

        self.write_scores(work)
        self.write("", "Transition Summary:")
        if not plan.quiet:
            self.write(*summary_lines(work))

        if plan.carry_out:
            self.carry_out(cib, work)
        return result

    def write_time(self) -> None:
        """Write the time of the simulation, if it is not the current one."""
        if self.plan.time_line:
            self.write(self.plan.time_line)

    def write_current(self, work: WorkingSet) -> None:
        """Write the current status."""
        if self.plan.quiet:
            return

        in_maintenance = work.options.maintenance_mode
        if in_maintenance:
            self.write(*_BANNER, "")

        total, disabled, blocked = instance_counts(work)
        if disabled or blocked:
            self.write(
                f"{disabled} of {total} resource instances DISABLED and {blocked} BLOCKED "
                "from further action due to failure",
                "",
            )

        self.write("Current cluster status:", *StatusReport(work, pending=True).whole())
        self.write_details(work)

    def write_details(self, work: WorkingSet) -> None:
        """Write attributes and failures if requested."""
        if not (self.plan.show_attributes or self.plan.show_failures):
            return

        if self.plan.show_attributes:
            self.write(*attribute_lines(work))
        if self.plan.show_failures:
            self.write(*failure_lines(work, self.plan.real))

    def modify(self, cib: Cib, work: WorkingSet) -> Cib:
        """Apply the requested changes and write them."""
        self.write("", "Performing Requested Modifications:")
        changed = inject_events(
            cib,
            self.plan.events,
            self.plan.real,
            start_is_fatal=work.options.start_failure_is_fatal,
            compared=partial(_digest_parameters, work),
        )
        self.write_lines(changed.lines)
        self.result.errors += changed.errors
        self.write_time()
        return changed.cib

    def write_scores(self, work: WorkingSet) -> None:
        """Write scores and capacities if requested."""
        plan = self.plan
        titles = {
            (True, True): "Assignment Scores and Utilization Information:",
            (True, False): "Assignment Scores:",
            (False, True): "Utilization Information:",
        }
        title = titles.get((plan.scores, plan.utilization))
        if title is None:
            return
        self.write("", title)
        prefix = "" if plan.quiet else "  * "
        self.out.extend(prefix + line for line in work.score_lines)

    def carry_out(self, cib: Cib, work: WorkingSet) -> None:
        """Simulate the transition, and write its actions and the new status."""
        plan = self.plan
        result = self.result
        assert result.transition is not None
        self.write("", "Executing Cluster Transition:")
        known = frozenset(
            name
            for name, resources in work.by_history_name.items()
            if any(rsc.history_name == name for rsc in resources)
        )
        simulation = carry_out(
            cib,
            result.transition,
            wall=plan.real,
            failures=plan.failures,
            known=known.union(work.by_id),
        )
        self.write_lines(simulation.lines)
        result.errors += simulation.errors
        result.after = simulation.cib
        if not simulation.complete:
            result.complete = False
            result.errors += ["Transition failed: terminated", "An invalid transition was produced"]
        if plan.quiet:
            return
        self.write_time()
        self.write("", "Revised Cluster Status:")
        revised = working_set(simulation.cib, plan.wall, sanitized=plan.sanitized)
        self.write(*StatusReport(revised, pending=False).whole())
        self.write_details(revised)

    def write_lines(self, lines: list[OutputLine] | tuple[OutputLine, ...]) -> None:
        """Write lines of a simulation."""
        self.write(*(f"  * {line.text}" if line.listed else line.text for line in lines))


def _digest_parameters(work: WorkingSet, operation: InjectedOperation) -> Mapping[str, str]:
    """Return the parameters with which *operation* would be compared if it ran now."""
    node = work.node_of(operation.node)
    names = (operation.resource, operation.resource.partition(":")[0])
    candidates = [rsc for name in names for rsc in work.by_base_id.get(name, ())]
    for rsc in candidates:
        if node is not None and isinstance(rsc, Primitive):
            return current_digest_parameters(
                work, rsc, node, operation.task, operation.interval_ms
            )[0]
    return {}
