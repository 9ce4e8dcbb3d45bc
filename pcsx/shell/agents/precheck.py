"""Ask the nodes whether they could start resources as a change defines them; nothing is stopped."""

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final

from pcsx.change.facts import Precheck
from pcsx.cib.document import Cib
from pcsx.client import Client
from pcsx.common.readiness_model import StartReport
from pcsx.errors import Finding, PcsxError, TimedOut
from pcsx.pe.simulation.whatif import without_histories
from pcsx.protocol import CheckReadiness, GetStatus
from pcsx.readiness.decoding import decode_start_report
from pcsx.readiness.local_data import find_starts_without_data
from pcsx.readiness.prechecks import find_start_faults
from pcsx.readiness.reports import (
    EXCUSED,
    INVALID,
    LATE,
    absent_files,
    collect_remarks,
    is_fatal_start,
    reasons_by_place,
)
from pcsx.text.listing import listed

TIMEOUT_S: Final = 5.0
"""Longest wait for a node's answer, in seconds. After that, the change is verified afterwards."""


def check_starts(new: Cib, resources: Collection[str]) -> Precheck:
    """Have the online nodes check the primitives *resources* as the uncommitted *new* has them."""
    ids = tuple(sorted(resources))
    reports, unanswered = collect_reports(new, ids, TIMEOUT_S) if ids else ({}, {})
    faults = {place: why for place, why in find_start_faults(reports).items() if place[0] in ids}
    fatal = [(id, node) for id, node in faults if is_fatal_start(reports, id, node)]
    faults |= find_starts_without_data(reports)

    warnings = [
        Finding.warning("start-risk", remark.resource, remark.text)
        for remark in collect_remarks(reports)
        if remark.kind == INVALID and remark.resource in ids
    ]
    warnings += [
        Finding.warning("start-risk", id, f"{id}: no node has the file {file}")
        for id, file in absent_files(reports)
        if id in ids
    ]

    unchecked = {(id, node): why for node, why in unanswered.items() for id in ids}
    for id in ids:
        for node, why in _inconclusive_checks(reports, id).items():
            unchecked[id, node] = why

    # One warning for each reason, however many resources and nodes it affects.
    for why in sorted(set(unchecked.values())):
        places = [place for place in unchecked if unchecked[place] == why]
        names = sorted({id for id, _ in places})
        nodes = sorted({node for _, node in places})
        text = f"{listed(names)} could not be checked on {listed(nodes)} beforehand ({why})"
        warnings.append(Finding.warning("not-checked", nodes[0], text))

    late = frozenset(reasons_by_place(reports, {LATE}))
    return Precheck(faults, frozenset(fatal), unanswered, warnings, frozenset(unchecked), late)


def _inconclusive_checks(reports: Mapping[str, StartReport], id: str) -> dict[str, str]:
    """Return the nodes that answered but could not check the resource *id*, each with the reason.

    A check that timed out (`LATE`) always counts. A failure that a stopped dependency might explain
    (`EXCUSED`) is common on a standby, so it counts only if no node has a conclusive result.
    """
    severities = {node: report["severities"].get(id) for node, report in reports.items()}
    has_conclusive_result = any(severity not in (LATE, EXCUSED) for severity in severities.values())
    counted_severities = (LATE,) if has_conclusive_result else (LATE, EXCUSED)

    return {
        node: report["unchecked"][id]
        for node, report in reports.items()
        if severities[node] in counted_severities and id in report["unchecked"]
    }


def collect_reports(
    cib: Cib | None, resources: tuple[str, ...], timeout_s: float
) -> tuple[dict[str, StartReport], dict[str, str]]:
    """Run the start checks on all online nodes at once, as `CheckReadiness` describes them.

    Return the reports, and the reason for each missing one, both by node.
    """
    text = without_histories(cib).to_bytes().decode() if cib is not None else ""
    reports: dict[str, StartReport] = {}
    with Client(timeout_s=timeout_s) as client:
        nodes = client.call(GetStatus(), timeout_s=max(timeout_s, 60))["nodes"]
        missing = {
            node["name"]: f"no answer in {timeout_s:g} s" for node in nodes if node["online"]
        }

        requests = [CheckReadiness(name, text, resources) for name in missing]
        with suppress(TimedOut):
            for request, answer in client.calls(requests):
                assert isinstance(request, CheckReadiness)
                if report := decode_start_report(answer):
                    reports[request.node] = report
                    del missing[request.node]
                else:
                    is_error = isinstance(answer, PcsxError)
                    missing[request.node] = str(answer) if is_error else "its report is invalid"
    return reports, missing
