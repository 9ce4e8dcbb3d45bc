"""Compare a standby's disks and files with those of the node that is running the service.

Each node compares itself, and adds the differences to its own report. They are then ordinary
remarks for everything that reads reports, and they outlive the loss of the active node.
"""

from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import NamedTuple

from pcsx.common.readiness_model import DiskTraits, FileTraits, StartReport, UsedPaths
from pcsx.readiness.reports import EXCUSED, FAILED, FATAL, FAULTS, UNCHECKED
from pcsx.readiness.round_model import CheckRemark


class _Reference(NamedTuple):
    """The *node* on which a resource was last seen running, and the *paths* that it used there."""

    node: str
    paths: UsedPaths


class StandbyComparison:
    """Remembers what each resource used on its active node, for the node that owns this object."""

    def __init__(self) -> None:
        self._references: dict[str, _Reference] = {}

    def learn(self, reports: Mapping[str, StartReport], me: str) -> bool:
        """Take the references from the members' *reports*; return whether another's has changed.

        A reference stays until the resource is running elsewhere. Otherwise a standby with the
        wrong disk would turn green just when the active node is lost.
        """
        running = {
            (id, node): paths
            for node, report in reports.items()
            for id, paths in report.get("used", {}).items()
            if paths["is_running"]
        }
        has_changed = False
        for (id, node), paths in running.items():
            last = self._references.get(id)
            # A stray second instance must not replace the reference.
            if last is None or last.node == node or (id, last.node) not in running:
                self._references[id] = _Reference(node, paths)
                has_changed |= node != me and last != (node, paths)
        return has_changed

    def forget_unused(self, report: StartReport) -> None:
        """Forget the resources that *report* lacks. A disabled one may get a new disk."""
        if not report["fault"]:  # otherwise the checks did not finish, and the report is incomplete
            used = report.get("used", {})
            self._references = {id: ref for id, ref in self._references.items() if id in used}

    def with_differences(self, report: StartReport, me: str) -> StartReport:
        """Return the *report* of the node *me* with a remark for each resource that differs."""
        report = deepcopy(report) if self._references else report
        for id, paths in report.get("used", {}).items():
            reference = self._references.get(id)
            if reference is None or reference.node == me or paths["is_running"]:
                continue
            # Only one difference is reported: the first fault, or else the first remark.
            if remarks := [*_find_differences(paths, reference)]:
                _add_remark(report, id, min(remarks, key=lambda remark: remark.kind != FAULTS))
        return report


def _add_remark(report: StartReport, id: str, remark: CheckRemark) -> None:
    """Add *remark* to *report*, without replacing a fault that the node has found itself."""
    severity = report["severities"].get(id, UNCHECKED)
    if remark.kind == FAULTS:
        report[FAULTS].setdefault(id, remark.text)
        report[UNCHECKED].pop(id, None)  # an excuse would hide the cause
        report["severities"][id] = FATAL if severity == FATAL else FAILED
    elif id not in report[FAULTS]:
        report[UNCHECKED][id] = "; ".join(filter(None, (remark.text, report[UNCHECKED].get(id))))
        report["severities"][id] = remark.severity if severity == UNCHECKED else severity


def _find_differences(own: UsedPaths, reference: _Reference) -> Iterator[CheckRemark]:
    """Yield the differences. A missing file is not a fault, because a start might create it."""
    node, active = reference
    for path, disk in own["disks"].items():
        if path in active["disks"]:
            yield from _compare_disk(path, disk, active["disks"][path], node)
    for path in sorted(active["files"].keys() & own.get("missing", ())):
        yield CheckRemark(UNCHECKED, f"{path} does not exist, unlike on {node}")
    for path, file in own["files"].items():
        if path in active["files"]:
            yield from _compare_file(path, file, active["files"][path], node)


def _compare_disk(
    path: str, own: DiskTraits, active: DiskTraits, node: str
) -> Iterator[CheckRemark]:
    if active.uuid and not own.uuid:
        yield CheckRemark(UNCHECKED, f"{path} has no readable UUID, unlike on {node}", EXCUSED)
        return
    if active.uuid and own.uuid != active.uuid:
        text = (
            f"{path} is not the same disk as on {node}; its UUID is {own.uuid}, not {active.uuid}"
        )
    elif own.is_read_only and not active.is_read_only:
        text = f"{path} is read-only, but writable on {node}"
    else:
        return
    if own.provider:  # it might attach the right disk, or make a replica writable
        yield CheckRemark(UNCHECKED, f"{text}, unless {own.provider} changes that", EXCUSED)
    else:
        yield CheckRemark(FAULTS, text, FAILED)


def _compare_file(
    path: str, own: FileTraits, active: FileTraits, node: str
) -> Iterator[CheckRemark]:
    if active.is_executable and not own.is_executable:
        yield CheckRemark(FAULTS, f"{path} is not executable, unlike on {node}", FAILED)
    elif own.missing_interpreter and active.is_executable and not active.missing_interpreter:
        text = f"{path} needs the interpreter {own.missing_interpreter}, which is not installed"
        yield CheckRemark(FAULTS, text, FAILED)
    for name, permissions in own.permissions.items():
        if (expected := active.permissions.get(name)) != permissions:
            text = (
                f"{name} has the owner and mode {permissions}, but {expected or 'is open to all'}"
            )
            yield CheckRemark(UNCHECKED, f"{text} on {node}")
