"""Validate a change from a file or text with the same rules that individual commands apply."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from pcsx.cib.change_check import check_change
from pcsx.errors import Finding, Severity, added_findings
from pcsx.shell.agents.lookup import Agents
from pcsx.shell.change.keep_state import with_state_kept
from pcsx.shell.validation.constraints import check_constraints
from pcsx.shell.validation.options import check_changed_properties, check_duplicate_options
from pcsx.shell.validation.resources import check_changed_resources

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.shell.core.context import CommandContext

_TOLERABLE: Final = (
    "colocation-self",
    "operation-twice",
    "option-value",
    "order-loop",
    "order-self",
)
"""Errors that Pacemaker accepts in a stored configuration."""


def validate_change(
    run: CommandContext, old: Cib, new: Cib, agents: Agents | None = None
) -> list[Finding]:
    """Return the findings that *new* has and *old* does not; `--force` overrides each error."""

    def check_whole(cib: Cib) -> list[Finding]:
        return [*check_duplicate_options(cib), *check_constraints(cib, is_live=run.is_live)]

    after = check_whole(new)
    return [
        *check_changed_resources(old, new, agents or Agents(run)),
        *check_changed_properties(old, new, is_live=run.is_live),
        *added_findings(check_whole(old) if after else (), after),
    ]


def validated(run: CommandContext, old: Cib, new: Cib) -> Cib:
    """Return the whole CIB *new* with the running state of *old*, or raise `Refused` with errors.

    For an import, the errors are only warnings.
    """
    new = with_state_kept(run, old, new)
    findings = validate_change(run, old, new)
    if run.is_import:
        tolerated = [
            finding
            for finding in check_change(old, new, schema=False)
            if finding.force in _TOLERABLE
        ]
        run.accepted |= {finding.force for finding in tolerated}
        findings = [as_warning(finding) for finding in (*tolerated, *findings)]
    run.judge(findings)
    return new


def as_warning(finding: Finding) -> Finding:
    """Return *finding* as a warning if it is an error."""
    if finding.severity is not Severity.ERROR:
        return finding
    return replace(finding, severity=Severity.WARNING, force="")
