"""Keep the running state when a file or a text replaces the configuration of a running cluster.

Whole CIBs come here through `validation.change.validated`, and crm text through `crm.session`.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from pcsx.errors import NotAuthorised

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.shell.core.context import CommandContext


def with_state_kept(run: CommandContext, current: Cib, new: Cib) -> Cib:
    """Return *new* with the running state of *current*; on a file, return *new* unchanged."""
    if not run.source.live or new == current:
        return new
    from pcsx.cib import kept_records, running_state
    from pcsx.cib.history import ChangeHistory

    def agent_names() -> Collection[str]:
        try:
            return ChangeHistory(run.source.changes()).names_written_by_agents(current)
        except NotAuthorised:  # a user who may not read the history can still load a file
            return ()

    replacement = running_state.with_state_of(
        new, _with_stated_facts(run, current, new), agent_names
    )
    findings = kept_records.findings_of(replacement)
    run.judge(finding for finding in findings if finding not in run.findings)
    return replacement.cib


def _with_stated_facts(run: CommandContext, current: Cib, new: Cib) -> Cib:
    """Return *current* with the properties such as `cluster-name` that a handwritten *new* sets.

    Unlike those in a backup or an export, they are meant, and validation asks for `--force`.
    """
    from pcsx.cib.attributes import property_of, with_property
    from pcsx.shell.validation.options import check_changed_properties

    for finding in () if run.is_import else check_changed_properties(current, new, is_live=True):
        if finding.code == "property-internal":
            current = with_property(current, finding.subject, property_of(new, finding.subject))
    return current
