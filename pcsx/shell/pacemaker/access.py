"""Give a command read-only access to Pacemaker, and mark its output as being about Pacemaker."""

import shlex
from functools import partial

from pcsx.change.intent import Intent
from pcsx.cib.pacemaker.of_pacemaker import pacemaker_version, private_parameters
from pcsx.shell.base.compression import is_directory_or_packed
from pcsx.shell.context import CommandContext
from pcsx.shell.pacemaker.advice import preferred_tool, reword
from pcsx.shell.pacemaker.evidence import Evidence
from pcsx.shell.pacemaker.source import PacemakerSource, refuse_change
lazy from pcsx.shell.pacemaker import local, reports
lazy from pcsx.shell.sources.file_access import open_file


def open_read_only(run: CommandContext) -> None:
    """Refuse *run* if it could change anything, and otherwise give it the source to read."""
    # A command that only edits the configuration cannot get past the source.
    is_harmless = run.intent & (Intent.READS | Intent.CONFIG) or run.flag("dry-run")
    if not is_harmless or run.flag("fix"):
        raise refuse_change()
    run.use_source(PacemakerSource(partial(_read, run)), is_read_only=True)


def _read(run: CommandContext) -> Evidence:
    if run.file is None:
        evidence = local.read_evidence()
    elif is_directory_or_packed(run.file):
        evidence = reports.read_evidence(run.file, run.warn)
    else:
        evidence = Evidence(open_file(run.file).cib(), run.file)
    is_first = run.pacemaker is None
    mark_output(run, evidence)
    # A monitoring system takes the first line for the result.
    if is_first and not run.flag("check"):
        version = pacemaker_version(evidence.cib) or "(unknown version)"
        run.note(f"Reading Pacemaker {version} from {evidence.origin}.")
    return evidence


def mark_output(run: CommandContext, evidence: Evidence) -> None:
    """Have *run* say whose cluster it shows, and recommend the commands of pcs or crm."""
    run.hide_parameters(private_parameters(evidence.cib))
    run.speak_of_pacemaker(
        {"version": pacemaker_version(evidence.cib), "origin": evidence.origin},
        partial(
            reword,
            tool=preferred_tool(evidence.cib, is_local=bool(evidence.node)),
            option="--pacemaker" if run.file is None else f"-f {shlex.quote(run.file)}",
        ),
    )
