"""Decide whether a command reads a Pacemaker cluster, and so needs the adviser."""

from pcsx.cib.pacemaker.of_pacemaker import is_from_pcsx, pacemaker_version
from pcsx.shell.base.called import is_called
from pcsx.shell.context import CommandContext
from pcsx.shell.pacemaker.access import mark_output
from pcsx.shell.pacemaker.evidence import Evidence
from pcsx.shell.pacemaker.source import PacemakerSource
lazy from pcsx.shell.pacemaker.cluster import PacemakerCluster, progress_of


def find_pacemaker(run: CommandContext, *, is_assumed: bool = False) -> PacemakerCluster | None:
    """Return the Pacemaker cluster that *run* reads, or None if it reads something else.

    With *is_assumed*, a file that names no manager counts as Pacemaker's.
    """
    if run.is_live or (is_called("pcs", "crm") and not run.is_read_only):
        return None

    cib = run.cib()
    if isinstance(run.source, PacemakerSource):
        evidence = run.source.evidence
    elif not is_from_pcsx(cib) and (is_assumed or pacemaker_version(cib)):
        evidence = Evidence(cib, run.file or "")
        mark_output(run, evidence)
    else:
        return None

    return PacemakerCluster(evidence, progress_of(run))
