"""The one review of a change, which `verify`, `--dry-run` and the commit all call.

It lists the rules of `change/` and those of the services, in their order.
"""

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from pcsx.change.facts import PendingChange
from pcsx.change.policy import Strictness, can_refuse_outage, weigh
from pcsx.change.preserve import preserve
from pcsx.change.rules import (
    deletions,
    duplicates,
    fence_devices,
    maintenance,
    mistakes,
    regrouping,
    structure,
    virtual_ips,
)
from pcsx.cib.changes.change_reach import may_affect_services
from pcsx.cib.changes.patch import merge
from pcsx.cib.document import Cib
from pcsx.cib.nodes import members
from pcsx.cib.validation.change_check import check_cib
from pcsx.errors import Finding, Severity
from pcsx.services.hazards import find_service_hazards
from pcsx.services.hetzner import rules as hetzner
from pcsx.services.nfs import rules as exports
from pcsx.services.vm import rules as guests
from pcsx.services.volume import change_rules as volumes
lazy from pcsx.change.impact.guard import GuardResult, check_edit
lazy from pcsx.change.rules.advice import check_agents


class ChangeRule(NamedTuple):
    """A *check* of a change, and how strict its errors are."""

    check: Callable[[PendingChange], Iterable[Finding]]
    strictness: Strictness = Strictness.ALWAYS
    needs_cluster: bool = False


def _find_mistakes(cib: Cib) -> list[Finding]:
    return [*mistakes.find_mistakes(cib), *find_service_hazards(cib)]


def _check_mistakes(change: PendingChange) -> Iterable[Finding]:
    return mistakes.check_mistakes(change, _find_mistakes)


VALIDITY: Final = (
    ChangeRule(structure.check_structure, Strictness.STRUCTURE),
    ChangeRule(structure.check_definitions, Strictness.UNLESS_IMPORTED),
    ChangeRule(_check_mistakes, Strictness.UNLESS_IMPORTED_OR_FOREIGN),
)
"""Whether the configuration makes sense. If it does not, no node is asked about it."""

SAFETY: Final = (
    ChangeRule(structure.check_promotables),
    ChangeRule(fence_devices.check_switches, Strictness.UNLESS_IMPORTED_OR_FOREIGN),
    ChangeRule(fence_devices.check_recovery, needs_cluster=True),
    ChangeRule(fence_devices.check_watchdog_device, needs_cluster=True),
    ChangeRule(duplicates.check_declarations, Strictness.UNLESS_IMPORTED_OR_FOREIGN),
    ChangeRule(fence_devices.check_takeover_wait, needs_cluster=True),
    ChangeRule(exports.check_exports, Strictness.UNLESS_IMPORTED_OR_FOREIGN),
    ChangeRule(virtual_ips.check_configured_addresses, Strictness.UNLESS_IMPORTED),
    ChangeRule(virtual_ips.check_node_addresses, needs_cluster=True),
    ChangeRule(hetzner.check_alias_limit, Strictness.UNLESS_IMPORTED_OR_FOREIGN),
    ChangeRule(regrouping.check_groups, Strictness.UNLESS_IMPORTED),
    ChangeRule(regrouping.check_uncloned_databases, needs_cluster=True),
    ChangeRule(volumes.check_volumes),
    ChangeRule(deletions.check_deletions),
    ChangeRule(deletions.check_stranded_services, needs_cluster=True),
    ChangeRule(maintenance.check_end_of_maintenance, needs_cluster=True),
    ChangeRule(maintenance.check_held_dependents, needs_cluster=True),
    ChangeRule(guests.check_guests, needs_cluster=True),
    ChangeRule(mistakes.check_remote_addresses, needs_cluster=True),
    ChangeRule(mistakes.check_outdated_health_checks),
)
"""Whether the change does harm. If it does not, the guard (`change/impact/`) simulates it."""


class Review:
    """The verdict on a *change*. It holds for no other configuration than `change.base`."""

    def __init__(self, change: PendingChange, notes: Iterable[Finding] = ()) -> None:
        self.change = change
        """Its `new` is the configuration to commit, with everything that had to be preserved."""
        self.findings = list(notes)
        self.overridden: set[Finding] = set()
        """The errors that became warnings."""
        self.unchecked: frozenset[str] = frozenset()
        """The starts that could not be checked, and so must be verified after the commit."""

    @property
    def is_refused(self) -> bool:
        """Return whether the change must not be committed."""
        return any(finding.severity is Severity.ERROR for finding in self.findings)

    @property
    def forced_codes(self) -> tuple[str, ...]:
        """Return the codes of the errors that the leader must accept; `*` stands for all."""
        change = self.change
        codes = {*change.handled_codes, *(error.force for error in self.overridden if error.force)}
        # After `preserve`, the members differ only if the CIB lacked one, which this change adds.
        if change.facts.is_live and not members.same_members(change.base, change.new):
            codes.add(members.CHANGED)
        return ("*",) if change.is_forced else tuple(sorted(codes))

    def add(self, findings: Iterable[Finding], strictness: Strictness) -> None:
        """Add the *findings* of a rule, as the policy weighs them."""
        for finding in findings:
            if (weighed := weigh(finding, strictness, self.change)) is not None:
                self.findings.append(weighed)
                if weighed != finding:
                    self.overridden.add(finding)

    def add_impact(self, result: GuardResult) -> None:
        """Add what the guard has found."""
        self.add(result.findings, Strictness.OUTAGE)
        if self.is_refused:  # then nothing moves or restarts
            self.findings = [f for f in self.findings if f.code != "interrupts-service"]
        # A verification may end in a rollback, which would separate a service from its data.
        elif can_refuse_outage(self.change) and not volumes.moves_data(self.change):
            self.unchecked = result.unchecked


def review_change(change: PendingChange) -> Review:
    """Return the verdict on *change*."""
    if change.new == change.base:
        return Review(change)
    new, notes = preserve(change)
    review = Review(change := change._replace(new=new), notes)
    if new == change.base:
        return review
    for rules in (VALIDITY, SAFETY):
        for rule in rules:
            if change.facts.is_live or not rule.needs_cluster:
                review.add(rule.check(change), rule.strictness)
        if review.is_refused:
            return review
    if change.facts.is_live and change.is_guarded and may_affect_services(change.base, new):
        review.add_impact(check_edit(change))
    return review


def review_again(review: Review, present: Cib) -> Review:
    """Return the verdict on the same edit of *present*; raise `Conflict` if they collide."""
    change = review.change
    return review_change(change._replace(base=present, new=merge(change.base, change.new, present)))


def verify_configuration(change: PendingChange) -> list[Finding]:
    """Return the findings on *change*, and then the faults that the configuration already has."""
    review = review_change(change)
    new = review.change.new
    reported = {(f.code, f.subject) for f in review.findings}
    faults = (
        *check_cib(new),
        *check_agents(new, change.facts.agents),
        *_find_mistakes(new),
    )
    review.add((f for f in faults if (f.code, f.subject) not in reported), Strictness.ALWAYS)
    return review.findings
