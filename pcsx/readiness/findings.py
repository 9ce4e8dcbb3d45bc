"""The errors and warnings about failover readiness that commands print."""

from collections.abc import Collection, Iterator, Mapping

from pcsx.common.readiness_model import StartReport
from pcsx.errors import Finding
from pcsx.readiness.reports import FAULTS, INVALID, RISKS, absent_files, collect_remarks


def start_findings(
    reports: Mapping[str, StartReport], reported: Collection[str], *, is_new: bool
) -> Iterator[Finding]:
    """Yield an error for a start that would fail, a warning for a risk, and a note for the rest.

    *is_new* means that the configuration is not committed yet. A reason that is already quoted in
    one of the messages *reported* is not repeated.
    """
    for remark in collect_remarks(reports):
        needs = reports[remark.nodes[0]]["needs"] if remark.kind == RISKS else {}
        if any(needs.get(remark.resource, remark.why) in text for text in reported):
            continue
        if remark.kind == FAULTS:
            force = "cannot-start" if is_new else ""
            yield Finding.error("cannot-start", remark.resource, remark.text, force=force)
        elif remark.is_problem or (is_new and remark.kind == INVALID):
            yield Finding.warning("start-risk", remark.resource, remark.text)
        else:
            yield Finding.info("not-checked", remark.resource, remark.text)
    if is_new:
        for resource, file in absent_files(reports):
            yield Finding.warning(
                "start-risk", resource, f"{resource}: no node has the file {file}"
            )
