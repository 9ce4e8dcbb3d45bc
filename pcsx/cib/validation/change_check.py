"""Validate a change to the CIB, in the same way for a file, a dry run and a running cluster.

Every change goes through `check_change`. A cluster's leader runs the additional checks in
`leader_checks.py`.
"""

from collections.abc import Sequence

from pcsx.cib.document import Cib
from pcsx.cib.validation.acl_checks import check_permissions
from pcsx.cib.validation.clone_checks import check_promotable_agents
from pcsx.cib.validation.configuration import check, new_findings
from pcsx.cib.validation.pattern_checks import check_patterns
from pcsx.cib.validation.touched import ChangedElement
from pcsx.errors import Finding
lazy from pcsx.cib.schema.shape import check_shape, new_shape_findings


def check_cib(cib: Cib) -> list[Finding]:
    """Return all findings of *cib*, from the schema and from the other checks."""
    checks = (check_shape, check, check_permissions, check_patterns, check_promotable_agents)
    return [finding for run_check in checks for finding in run_check(cib)]


def check_change(
    old: Cib,
    new: Cib,
    touched: Sequence[ChangedElement] | None = None,
    *,
    schema: bool = True,
    patterns: bool = True,
) -> list[Finding]:
    """Return the findings (errors and warnings) of *new* that *old* does not have.

    *touched* lists the only children that differ, if they are known. *schema* can be false for the
    results of `cib.edit`, which always produces valid elements. The daemon's event loop passes a
    false *patterns*, which skips the checks of regular expressions and of the XPath in permissions.
    """
    if touched is None and new == old:
        return []
    findings = new_findings(old, new, touched)
    if patterns:
        findings += [*check_permissions(new, old), *check_patterns(new, old)]
    if not schema:
        return findings

    return [*new_shape_findings(old, new, touched), *findings]
