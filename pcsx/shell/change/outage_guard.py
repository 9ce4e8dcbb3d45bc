"""The guard before every change: refuse what would take a service down, and announce the rest.

`Run.change` calls it for each edit. A command that does more than one edit, or that stops a node,
calls it once with the whole operation. `readiness/impact.py` does the planning.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import UTC, datetime
from functools import reduce
from typing import TYPE_CHECKING, Final

from pcsx.change.intent import Intent
from pcsx.cib.access import HIDDEN_DIGEST
from pcsx.cib.change_reach import may_affect_services, pending_after_maintenance
from pcsx.errors import Finding, PcsxError, Severity
from pcsx.protocol import GetStatus
from pcsx.shell.core.called import is_called
from pcsx.shell.sources.memory import MemorySource

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.readiness.impact import Impact, NodeFaults, PlannedOperation
    from pcsx.readiness.impact_findings import FindingRules
    from pcsx.readiness.rehearsal import Place
    from pcsx.shell.core.context import CommandContext

_IS_PARTIAL: Final = f"not(status/node_state) or status//@op-digest='{HIDDEN_DIGEST}'"
"""Whether ACLs hide the state of the resources, or some of their settings."""


def check_edit(run: CommandContext, base: Cib, new: Cib) -> list[Finding]:
    """Return the findings on changing the configuration from *base* to *new*."""
    # A working copy is checked when it is committed. Its intermediate states never take effect.
    if not run.is_live or isinstance(run.source, MemorySource):
        return []
    if not may_affect_services(base, new):
        return []
    from pcsx.readiness.impact import PlannedOperation
    from pcsx.readiness.impact_findings import FindingRules
    from pcsx.shell.validation.deletions import likely_renames

    operation = PlannedOperation(new, renamed=likely_renames(base, new))
    findings = _check_operation(run, base, operation, FindingRules())
    # A timer may end the maintenance, and then no guard runs and nobody is watching.
    if ended := pending_after_maintenance(base, new):
        for later in _check_operation(run, base, PlannedOperation(ended), FindingRules()):
            if later.code != "interrupts-service" and later not in findings:
                text = f"when maintenance ends, {later.text}"
                findings.append(Finding.warning("start-risk", later.subject, text))
    return findings


def guard_operation(
    run: CommandContext,
    operation: PlannedOperation,
    *,
    target: str = "",
    evacuates: bool = False,
    restarts: Iterable[Place] = (),
) -> None:
    """Print the warnings about *operation*, or raise `Refused`. See also `FindingRules`."""
    from pcsx.readiness.impact_findings import FindingRules

    rules = FindingRules(target, evacuates, frozenset(restarts))
    run.judge(_check_operation(run, run.cib(), operation, rules))


def guard_departure(
    run: CommandContext,
    nodes: Collection[str],
    *,
    is_fenced: bool = False,
    is_removed: bool = False,
) -> None:
    """Guard the stop, the fencing or the removal of *nodes*."""
    from pcsx.cib.edit.nodes import without_core_node
    from pcsx.readiness.impact import PlannedOperation

    try:
        cib = run.cib()
    except PcsxError as error:  # a node must be able to stop, however broken the cluster is
        run.warn(f"the effect on the services is unknown ({error})", code="not-checked")
        return
    if is_fenced:
        guard_operation(run, PlannedOperation(cib, fenced=tuple(nodes)))
    elif is_removed:
        # With fewer nodes, clones have fewer instances, which can change where services run.
        new = reduce(without_core_node, nodes, cib)
        guard_operation(run, PlannedOperation(new, temporary=cib, stopping=tuple(nodes)))
    else:
        guard_operation(run, PlannedOperation(cib, stopping=tuple(nodes)))


def _check_operation(
    run: CommandContext, base: Cib, operation: PlannedOperation, rules: FindingRules
) -> list[Finding]:
    """Return the findings on *operation* in the cluster whose CIB is *base*."""
    from pcsx.readiness.impact_findings import RISKS_TO_DATA, impact_findings
    from pcsx.shell.validation.change import as_warning

    try:
        impact, faults, findings = _plan(run, base, operation)
    except Exception as error:  # this change may repair a CIB that the scheduler cannot process
        text = f"the effect on the services is unknown ({type(error).__name__}: {error})"
        return [Finding.warning("not-checked", "", text)]
    if operation.stopping or operation.fenced:
        rules = rules._replace(moves=Severity.INFO)
    elif Intent.MOVES in run.intent:
        rules = rules._replace(moves=None)
    findings += impact_findings(impact, faults, rules)
    if is_partial := bool(base.tree.xpath(_IS_PARTIAL)):
        text = "the effect on the services is uncertain, because their state is not fully visible"
        findings.append(Finding.warning("not-checked", "", text))
    # A plan from a partial or outdated CIB may be wrong. Fencing is for emergencies, and scripts
    # for pcs and crm expect no refusal.
    only_warns = is_partial or run.source.doubt or operation.fenced or is_called("pcs", "crm")
    # Asking for a stop accepts an outage, but not the loss of data.
    asks_for_stop = Intent.STOPS in run.intent

    def is_accepted(finding: Finding) -> bool:
        is_intended = asks_for_stop and finding.code not in RISKS_TO_DATA
        return bool(only_warns) or is_intended or finding.force in run.accepted

    findings = [as_warning(finding) if is_accepted(finding) else finding for finding in findings]
    if not run.force and any(finding.severity is Severity.ERROR for finding in findings):
        # After a refusal, nothing moves or restarts.
        return [finding for finding in findings if finding.code != "interrupts-service"]
    return findings


def _plan(
    run: CommandContext, base: Cib, operation: PlannedOperation
) -> tuple[Impact, NodeFaults, list[Finding]]:
    """Return the impact, the faults behind it, and warnings about what could not be checked."""
    from pcsx.readiness.impact import ImpactPlanner, NodeFaults

    planner, faults = ImpactPlanner(base, operation, datetime.now(UTC)), NodeFaults()
    impact = planner.plan(faults)
    if not impact.depends_on_nodes:
        return impact, faults, []
    faults, warnings = _ask_for_faults(run, base, operation, {id for id, _ in impact.starts})
    return planner.plan(faults) if faults.starts or faults.unusable else impact, faults, warnings


def _ask_for_faults(
    run: CommandContext, base: Cib, operation: PlannedOperation, starting: Collection[str]
) -> tuple[NodeFaults, list[Finding]]:
    """Return the faults of the nodes, after a new check of the primitives *starting*."""
    from pcsx.readiness.decoding import decode_facts
    from pcsx.readiness.impact import NodeFaults
    from pcsx.readiness.present_faults import reported_faults, unusable_standbys
    from pcsx.readiness.rehearsal import StartFault
    from pcsx.shell.change.precheck import check_starts

    # A node that is to be fenced may be unable to answer, and the fencing must not wait for it.
    asked = () if operation.fenced else starting
    try:
        facts = decode_facts(run.source.call(GetStatus()).get("reserve_facts"))
        precheck = check_starts(operation.new, asked)
    except PcsxError as error:
        text = f"the nodes could not be checked beforehand ({error})"
        return NodeFaults(), [Finding.warning("not-checked", "", text)]
    # The status may show a fault that has been fixed since, or that this change fixes.
    is_same = base.sections.get("resources") == operation.new.sections.get("resources")
    starts = {
        (id, node): fault._replace(is_certain=fault.is_certain and is_same)
        for (id, node), fault in reported_faults(facts).items()
        if id not in asked or node in precheck.unanswered
    }
    for place, why in precheck.faults.items():
        starts[place] = StartFault(why, is_fatal=place in precheck.fatal)
    return NodeFaults(starts, unusable_standbys(facts) if is_same else {}), precheck.warnings
