"""Merge the nodes' reports on whether they could start each resource."""

from collections.abc import Collection, Iterator, Mapping
from typing import Final, Literal, NamedTuple

from pcsx.common.readiness_model import RemarkKind, StartReport
from pcsx.readiness.drift import find_defects, find_drift
from pcsx.text.listing import listed

FAULTS: Final = "faults"
"""The resource cannot start on the node."""
RISKS: Final = "risks"
"""The resource can start, but something about it is wrong."""
UNCHECKED: Final = "unchecked"
"""The node cannot determine whether the resource would start. This is never a fault."""
INVALID: Final = "invalid"
"""The agent's validation has never passed on the node.

That is a fault only if it passes on another node, since some agents reject parameters that work.
"""
ReportedKind = Literal["faults", "risks", "unchecked", "invalid"]
KINDS: Final[tuple[ReportedKind, ...]] = (FAULTS, RISKS, UNCHECKED, INVALID)

EXCUSED: Final = "excused"
"""The severity of a failed check that a dependency, stopped on this node, might explain."""
LATE: Final = "late"
"""The severity, and the kind of remark, of a check that timed out."""
FAILED: Final = "failed"
FATAL: Final = "fatal"
"""The severities of a failure. After a `FATAL` start, the scheduler tries no other node."""
EXISTS: Final = "exists"
"""The entry in a report's `files` for a file that exists."""
_DISPLAY_ORDER: Final = (FAULTS, RISKS, LATE, UNCHECKED, INVALID)


class Remark(NamedTuple):
    """A problem of one *kind* that the checks of *resource* found on all of *nodes*."""

    kind: RemarkKind
    resource: str
    nodes: tuple[str, ...]
    why: str

    @property
    def is_problem(self) -> bool:
        """Whether the status shows this as a warning."""
        return self.kind in (FAULTS, RISKS, LATE)

    @property
    def text(self) -> str:
        """The remark as a sentence, without a final period."""
        verb = {FAULTS: " cannot start", RISKS: ""}.get(self.kind, " is unverified")
        return f"{self.resource}{verb} on {listed(self.nodes)}: {self.why}"


def empty_report(fault: str = "") -> StartReport:
    """Return a report without results. *fault* says why the checks did not finish."""
    return StartReport(
        basis="",
        fault=fault,
        faults={},
        risks={},
        unchecked={},
        invalid={},
        needs={},
        severities={},
        validated=[],
        files={},
        setups={},
        tested={},
        alerts={},
    )


def collect_remarks(reports: Mapping[str, StartReport]) -> list[Remark]:
    """Return the problems in *reports*, faults first, merging those that several nodes share."""
    validated = {resource for report in reports.values() for resource in report["validated"]}
    reasons = {
        (_effective_kind(kind, resource, report, validated), resource, node): why
        for node, report in reports.items()
        for kind in reversed(KINDS)  # a fault's reason overrides that of a failed validation
        for resource, why in report[kind].items()
    }

    for key, why in _compare_files(reports):
        reasons.setdefault(key, why)
    for resource, node, why in find_defects(reports):
        reasons.setdefault((RISKS, resource, node), why)
    for drift in find_drift(reports):
        # A node that cannot start the resource has a more precise reason already.
        if (FAULTS, drift.resource, drift.node) not in reasons:
            drift_kind: RemarkKind = RISKS if drift.paths else UNCHECKED
            reasons.setdefault((drift_kind, drift.resource, drift.node), drift.text)

    nodes_by_problem: dict[tuple[RemarkKind, str, str], list[str]] = {}
    for (kind, resource, node), why in sorted(reasons.items()):
        nodes_by_problem.setdefault((kind, resource, why), []).append(node)
    remarks = [
        Remark(kind, id, tuple(names), why) for (kind, id, why), names in nodes_by_problem.items()
    ]
    return sorted(remarks, key=lambda remark: _DISPLAY_ORDER.index(remark.kind))


def _effective_kind(
    kind: ReportedKind, resource: str, report: StartReport, validated: set[str]
) -> RemarkKind:
    if kind == INVALID and resource in validated:
        return FAULTS
    return LATE if kind == UNCHECKED and report["severities"].get(resource) == LATE else kind


def find_failing_starts(reports: Mapping[str, StartReport]) -> list[tuple[str, str]]:
    """Return (resource, node) for each start that would fail, sorted."""
    return sorted(reasons_by_place(reports, [FAULTS]))


def is_fatal_start(reports: Mapping[str, StartReport], resource: str, node: str) -> bool:
    """Return whether a start would fail as "not configured", which bans it from all nodes."""
    return node in reports and reports[node]["severities"].get(resource) == FATAL


def reasons_by_place(
    reports: Mapping[str, StartReport], kinds: Collection[RemarkKind]
) -> dict[tuple[str, str], str]:
    """Return the reason of the most serious remark of these *kinds*, by resource and node."""
    remarks = (remark for remark in reversed(collect_remarks(reports)) if remark.kind in kinds)
    return {(remark.resource, node): remark.why for remark in remarks for node in remark.nodes}


def absent_files(reports: Mapping[str, StartReport]) -> list[tuple[str, str]]:
    """Return (resource, `PARAMETER=PATH`) for each file that exists on no node."""
    return [
        key
        for key, exists_by_node in _file_existence(reports).items()
        if not any(exists_by_node.values())
    ]


def _file_existence(reports: Mapping[str, StartReport]) -> dict[tuple[str, str], dict[str, bool]]:
    """Return whether each node has the file, by resource and file."""
    existence: dict[tuple[str, str], dict[str, bool]] = {}
    for node, report in sorted(reports.items()):
        for resource, files in report["files"].items():
            for file, entry in files.items():
                existence.setdefault((resource, file), {})[node] = bool(entry)
    return existence


def _compare_files(
    reports: Mapping[str, StartReport],
) -> Iterator[tuple[tuple[RemarkKind, str, str], str]]:
    """Yield ((kind, resource, node), reason) for each file that only some nodes have.

    A file that is missing everywhere is not reported, because the agent may not need it.
    """
    for (resource, file), exists_by_node in _file_existence(reports).items():
        present = {node for node, exists in exists_by_node.items() if exists}
        if present:
            for node in exists_by_node.keys() - present:
                yield (FAULTS, resource, node), f"the file {file} does not exist"
