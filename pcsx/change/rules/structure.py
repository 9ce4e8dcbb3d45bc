"""Check that the new configuration is valid, as the leader and the single commands would."""

from collections.abc import Iterator

from pcsx.change.facts import PendingChange
from pcsx.change.intent import Origin
from pcsx.change.rules.fence_devices import has_services, list_leaseholders
from pcsx.cib.document import Cib
from pcsx.cib.nodes.remote import check_remote
from pcsx.cib.validation.change_check import check_change
from pcsx.cib.validation.clone_checks import check_promotable_agents
from pcsx.errors import Finding, added_findings
lazy from pcsx.change.rules import advice, constraints, options, resources


def check_structure(change: PendingChange) -> Iterator[Finding]:
    """Yield the findings of the checks that the leader runs on every commit."""
    base = change.base
    new = change.new
    is_live = change.facts.is_live
    needs_schema = change.origin is not Origin.COMMAND and not change.is_checked_by_leader
    for finding in check_change(base, new, schema=needs_schema):
        # For services that exist already, `check_recovery` names the graver consequence.
        is_about_fencing = finding.code == "fencing-missing" and is_live
        if not (is_about_fencing and (has_services(base) or list_leaseholders(change))):
            yield finding
    if is_live and not change.is_checked_by_leader:
        yield from check_remote(base, new)


def check_promotables(change: PendingChange) -> list[Finding]:
    """Return an error for each new promotable resource whose class of agents cannot promote."""
    return check_promotable_agents(change.new, change.base)


def check_definitions(change: PendingChange) -> Iterator[Finding]:
    """Yield for a text or a file the findings that commands report for their arguments."""
    if change.origin not in (Origin.TEXT, Origin.XML):
        return

    base = change.base
    new = change.new
    facts = change.facts

    def check_whole(cib: Cib) -> Iterator[Finding]:
        yield from options.check_duplicate_options(cib)
        yield from constraints.check_constraints(cib, is_live=facts.is_live)

    if change.alters_resources:
        yield from resources.check_changed_resources(base, new, facts.agents)
    yield from options.check_changed_properties(base, new, is_live=facts.is_live)
    if faults := list(check_whole(new)):
        yield from added_findings(check_whole(base), faults)
    if change.alters_resources and change.origin is Origin.TEXT:
        yield from advice.check_timeouts(new, facts.agents, base)
