"""Simulate an operation with the faults that the nodes report for it, and return the findings."""

from collections.abc import Collection
from dataclasses import replace
from typing import Final, NamedTuple

from pcsx.change.facts import PendingChange
from pcsx.change.impact.findings import FindingRules, impact_findings
from pcsx.change.impact.planner import ImpactPlanner, NodeFaults, PlannedOperation
from pcsx.change.impact.rehearsal import Place, StartFault
from pcsx.change.intent import Intent
from pcsx.change.policy import as_warning
from pcsx.change.rules.deletions import likely_renames
from pcsx.cib.changes.change_reach import pending_after_maintenance
from pcsx.cib.security.access import HIDDEN_DIGEST
from pcsx.errors import Finding, PcsxError, Severity
lazy from pcsx.change.impact.present_faults import (
    reported_faults,
    reported_late_checks,
    unusable_standbys,
)
lazy from pcsx.readiness.decoding import decode_facts

_IS_PARTIAL: Final = f"not(status/node_state) or status//@op-digest='{HIDDEN_DIGEST}'"
"""Whether ACLs hide the state of the resources, or some of their settings."""


class GuardResult(NamedTuple):
    """The *findings*, and the primitives whose start is *unchecked* and could cause an outage."""

    findings: list[Finding]
    unchecked: frozenset[str] = frozenset()


def check_edit(change: PendingChange) -> GuardResult:
    """Return what a plain edit of the configuration would do to the running services."""
    operation = PlannedOperation(change.new, renamed=likely_renames(change.base, change.new))
    rules = FindingRules(evacuates=Intent.EVACUATES in change.intent)
    findings, unchecked = check_operation(change, operation, rules)

    # A timer may end the maintenance, and then no guard runs and nobody is watching.
    if ended := pending_after_maintenance(change.base, change.new):
        for later in check_operation(change, PlannedOperation(ended), FindingRules()).findings:
            if later.code != "interrupts-service" and later not in findings:
                text = f"when maintenance ends, {later.text}"
                findings.append(Finding.warning("start-risk", later.subject, text))
    return GuardResult(findings, unchecked)


def check_operation(
    change: PendingChange, operation: PlannedOperation, rules: FindingRules
) -> GuardResult:
    """Return what *operation* would do to the services in `change.base`."""
    faults = NodeFaults()
    findings = list[Finding]()
    unknown: Collection[Place] = ()

    try:
        planner = ImpactPlanner(change.base, operation, change.facts.wall)
        impact = planner.plan(faults)
        if impact.depends_on_nodes:
            faults, findings, unknown = _ask_for_faults(change, operation, impact.starts)
        if faults.starts or faults.unusable or faults.late:
            impact = planner.plan(faults)
    except Exception as error:  # this change may repair a CIB that the scheduler cannot process
        text = f"the effect on the services is unknown ({type(error).__name__}: {error})"
        return GuardResult([Finding.warning("not-checked", "", text)])

    if operation.stopping or operation.fenced:
        rules = rules._replace(moves=Severity.INFO)
    elif Intent.MOVES in change.intent:
        rules = rules._replace(moves=None)
    for finding in impact_findings(impact, faults, rules):
        findings.append(_with_advice(finding, change, rules.target))

    if is_partial := bool(change.base.tree.xpath(_IS_PARTIAL)):
        text = "the effect on the services is uncertain, because their state is not fully visible"
        findings.append(Finding.warning("not-checked", "", text))
        if impact.depends_on_nodes:
            unknown = impact.starts

    # A plan from a partial CIB may be wrong, and fencing is for emergencies.
    if is_partial or operation.fenced:
        findings = [as_warning(finding) for finding in findings]
    return GuardResult(findings, frozenset(id for id, _ in impact.starts.intersection(unknown)))


def _with_advice(finding: Finding, change: PendingChange, target: str) -> Finding:
    """Return the refusal *finding* with what its service says about making the move possible."""
    if finding.severity is not Severity.ERROR:
        return finding

    advice = change.facts.advise_move(change.base, finding.subject, target)
    return replace(finding, hint=f"Nothing was changed. {advice}") if advice else finding


def _ask_for_faults(
    change: PendingChange, operation: PlannedOperation, starts: Collection[Place]
) -> tuple[NodeFaults, list[Finding], Collection[Place]]:
    """Have the nodes check *starts*; return their faults, warnings, and what stays unknown."""
    # A node that is to be fenced may be unable to answer, and the fencing must not wait for it.
    asked = set() if operation.fenced else {id for id, _ in starts}
    try:
        facts = decode_facts(change.facts.status().get("reserve_facts"))
        precheck = change.facts.check_starts(operation.new, asked)
    except PcsxError as error:
        text = f"the nodes could not be checked beforehand ({error})"
        return NodeFaults(), [Finding.warning("not-checked", "", text)], starts
    warnings = list(precheck.warnings)
    if facts is None:
        text = "the failover readiness could not be read, so known faults may have been missed"
        warnings.append(Finding.warning("not-checked", "", text))
    # The status may show a fault that has been fixed since, or that this change fixes.
    is_same = change.base.sections.get("resources") == operation.new.sections.get("resources")
    failing = {
        (id, node): fault._replace(is_certain=fault.is_certain and is_same)
        for (id, node), fault in reported_faults(facts).items()
        if id not in asked or node in precheck.unanswered
    }
    for place, why in precheck.faults.items():
        failing[place] = StartFault(why, is_fatal=place in precheck.fatal)

    # An API that hangs keeps the node from answering in time, so its last report counts then.
    late = precheck.late | {
        (id, node) for id, node in reported_late_checks(facts) if node in precheck.unanswered
    }

    faults = NodeFaults(failing, unusable_standbys(facts) if is_same else {}, late)
    return faults, warnings, precheck.unchecked
