"""Run one *round* of a node's start checks, and build its report from their results.

The slow checks of a resource (its *examination*) are cached between rounds; the quick ones are not.
Each problem is a *remark*, with a kind and a severity that `reports.py` defines:

- The *kind* selects the table of the report. The resource cannot start (`FAULTS`), starts but has
  a defect (`RISKS`), is rejected by its agent (`INVALID`), or could not be checked (`UNCHECKED`).
- The *severity* says how sure and how bad the problem is; see `_SEVERITIES`.

A resource is *active* on this node unless it is stopped. It is *running* if it has also finished
starting and has not failed. `StartReport` in `model.py` describes each field of the report.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, Protocol

from pcsx.common.checksums import checksum_of
from pcsx.common.readiness_model import ConfigDigests, StartReport, UsedPaths
from pcsx.readiness.drift import limit_listings
from pcsx.readiness.endpoints import Listeners, find_endpoints
from pcsx.readiness.reports import (
    EXCUSED,
    FAILED,
    FATAL,
    FAULTS,
    KINDS,
    LATE,
    RISKS,
    UNCHECKED,
    empty_report,
)
from pcsx.readiness.round_model import (
    Activity,
    CheckCache,
    CheckRemark,
    Examination,
    FileCoverage,
    RoundResult,
    Trial,
)
from pcsx.readiness.start_checks import StartCheck
from pcsx.readiness.trials import Stamp, tested_at, update_trial

RESULTS_MAX: Final = 200
"""The maximum number of resources in each large table of a report, which must fit into a node's
status. `validated`, `severities`, `tested` and `disconnected` have short entries, and are complete.
"""
_LISTED_FILES_MAX: Final = 1000
"""The maximum number of configuration files that a report lists one by one."""
_SEVERITIES: Final = (
    FATAL,  # a start would fail, and the scheduler would then try no other node
    FAILED,  # a start would fail
    LATE,  # a check timed out
    EXCUSED,  # a check failed, but there may be a harmless reason, such as a stopped dependency
    UNCHECKED,  # no check failed; this is also the severity of a risk
)
"""The worst first."""


class ResourceChecker(Protocol):
    """Checks one resource on the machine."""

    def examine(self) -> Examination:
        """Run the slow checks, whose results may be cached."""

    def find_dead_interface(self) -> str:
        """Return the interface of a virtual IP if it is down or has no carrier, or else ""."""

    def check_network(self, examined: Examination, activity: Activity) -> Iterator[CheckRemark]:
        """Check the interface and the ports, which is cheap enough for every round."""

    def describe_paths(self, examined: Examination, paths: UsedPaths) -> Iterator[CheckRemark]:
        """Add the resource's disks and files to *paths*, and report a hung or wrong disk."""

    def digest_config(
        self, examined: Examination, activity: Activity, configs: dict[str, ConfigDigests]
    ) -> Iterator[CheckRemark]:
        """Add the resource's configuration to *configs*, and report what could not be read."""


def run_round(
    checks: Sequence[StartCheck],
    checker_for: Callable[[StartCheck], ResourceChecker],
    stamp: Stamp,
    previous: CheckCache,
    activity: Activity,
    is_run_directory_full: bool,
) -> RoundResult:
    """Return the report on *checks*, and the cache for the next round.

    *previous* is the cache from the last round, and *stamp* detects changes to files.
    """
    round_ = _Round(stamp, previous, activity, is_run_directory_full)
    for check in checks:
        round_.check_resource(check, checker_for(check))
    return round_.finish(checks)


class _Round:
    """Collects the report and the next cache, one resource at a time."""

    def __init__(
        self, stamp: Stamp, previous: CheckCache, activity: Activity, is_run_directory_full: bool
    ) -> None:
        self._stamp = stamp
        self._previous = previous
        self._activity = activity
        self._is_run_directory_full = is_run_directory_full
        self._report = empty_report()
        self._used_paths: dict[str, UsedPaths] = {}
        self._configs: dict[str, ConfigDigests] = {}
        # For the next round's `CheckCache`:
        self._examinations: dict[str, Examination] = {}
        self._validated_checks: set[str] = set()
        self._coverages: dict[str, FileCoverage] = {}
        self._trials: dict[str, Trial] = {}
        self._listeners: dict[str, Listeners] = {}
        self._optional_ports: dict[str, tuple[int, ...]] = {}

    def check_resource(self, check: StartCheck, checker: ResourceChecker) -> None:
        """Check the resource of *check*, and add the results to the report."""
        # Any change of the resource's definition changes this id, and so invalidates the cache.
        check_id = checksum_of([repr(check).encode()])
        examination = self._examine(check, check_id, checker)
        self._record_validation(check.resource, check_id, examination)
        paths = self._run_quick_checks(check.resource, checker, examination)
        self._record_details(check.resource, examination, paths)
        self._record_trial(check, examination, paths)

    def _examine(self, check: StartCheck, check_id: str, checker: ResourceChecker) -> Examination:
        """Return the result of the slow checks, from the cache if their files are unchanged."""
        # Mounts and addresses from its dependencies exist only while the resource is active here.
        # The results for that state and for a standby differ, so they have different keys.
        has_dependencies_here = check.has_prerequisites and check.resource in self._activity.active
        key = f"{check_id} with dependencies" if has_dependencies_here else check_id
        # A dependency that runs on the standbys too, such as DRBD, may start after the first round.
        dependencies = (*check.storage, *check.networks, *check.providers)
        key += "".join(f" {id}" for id in dependencies if id in self._activity.running)
        examination = self._previous.recent_results.get(key)
        if examination is None or examination.stamp != self._stamp(examination.files):
            examination = checker.examine()
        # A remark is harmless if it only says that something could not be checked. Any other
        # problem is examined again in each round, because its fix may change none of the files.
        if all(remark.is_harmless for remark in examination.results):
            self._examinations[key] = examination
        return examination

    def _record_validation(self, id: str, check_id: str, examination: Examination) -> None:
        """List *id* as *validated*, if its definition is known to be acceptable on this node.

        A rejection by its agent, on any node, then counts as a fault and not as a quirk of the
        agent (`INVALID` in `reports.py`).
        """
        has_only_risks = all(remark.kind == RISKS for remark in examination.results)  # or nothing
        was_validated = check_id in self._previous.validated_checks
        if has_only_risks or examination.is_validated or was_validated:
            self._validated_checks.add(check_id)
            self._report["validated"].append(id)

    def _run_quick_checks(
        self, id: str, checker: ResourceChecker, examination: Examination
    ) -> UsedPaths:
        """Run the checks that are never cached, report all remarks, and return the paths used."""
        remarks = [*checker.check_network(examination, self._activity), *examination.results]
        paths = UsedPaths(is_running=id in self._activity.running, disks={}, files={})
        remarks += checker.describe_paths(examination, paths)
        if examination.coverage.sources:
            self._coverages[id] = examination.coverage
            remarks += checker.digest_config(examination, self._activity, self._configs)
        if self._is_run_directory_full:
            remarks.append(_full_run_directory(is_server=bool(examination.listeners)))
        add_remarks(self._report, id, remarks)
        if id in self._activity.active and (interface := checker.find_dead_interface()):
            self._report.setdefault("disconnected", {})[id] = interface
        return paths

    def _record_details(self, id: str, examination: Examination, paths: UsedPaths) -> None:
        """Record what is compared between nodes (paths, setup, files), and the ports."""
        if paths["disks"] or paths["files"] or "missing" in paths:
            self._used_paths[id] = paths
        if examination.setup:
            self._report["setups"][id] = examination.setup
        if examination.existence:
            self._report["files"][id] = dict(examination.existence)
        self._listeners[id] = examination.listeners
        self._optional_ports[id] = examination.optional_ports

    def _record_trial(self, check: StartCheck, examination: Examination, paths: UsedPaths) -> None:
        """Report the resource as *tested* if it has worked here and has not changed since.

        Its *trial* is the record of the definition and files with which it last started here.
        """
        id = check.resource
        activity = self._activity
        last_trial = self._previous.trials.get(id)
        trial = update_trial(
            check,
            activity,
            previous=last_trial,
            files=examination.files,
            stamp=self._stamp,
            traits=paths["files"],
        )
        if trial:
            self._trials[id] = trial
        if tested_s := tested_at(check, activity, trial):
            self._report["tested"][id] = tested_s

    def finish(self, checks: Sequence[StartCheck]) -> RoundResult:
        """Return the report on *checks*, with its large tables truncated, and the next cache."""
        report = self._report
        for kind in KINDS:
            report[kind] = _truncated(report[kind])
        report["files"] = _truncated(report["files"])
        report["setups"] = _truncated(report["setups"])
        report["used"] = _truncated(self._used_paths)
        if self._configs:
            report["configs"] = _truncated(self._configs)
            limit_listings(report["configs"], _LISTED_FILES_MAX)
        # A *need* is the text of a risk without its suggested command, so it goes with that risk.
        report["needs"] = {id: need for id, need in report["needs"].items() if id in report[RISKS]}
        report["endpoints"] = find_endpoints(checks, self._listeners, self._optional_ports)
        validated_checks = frozenset(self._validated_checks)
        cache = CheckCache(
            self._examinations, validated_checks, self._trials, coverages=self._coverages
        )
        return RoundResult(report, cache)


def add_remarks(report: StartReport, id: str, remarks: list[CheckRemark]) -> None:
    """Add the worst of the *remarks* of each kind for the resource *id* to *report*."""
    for remark in sorted(remarks, key=lambda remark: _SEVERITIES.index(remark.severity)):
        report["severities"].setdefault(id, remark.severity)
        if id not in report[remark.kind]:
            report[remark.kind][id] = remark.text
            if remark.need:
                report["needs"][id] = remark.need
            if remark.cause:
                report.setdefault("causes", {})[id] = remark.cause


def _truncated[T](by_resource: dict[str, T]) -> dict[str, T]:
    return {id: by_resource[id] for id in sorted(by_resource)[:RESULTS_MAX]}


def _full_run_directory(*, is_server: bool) -> CheckRemark:
    """Return the remark if /run is full. Known servers write a pid file there, others may."""
    text = "the /run file system is full"
    return CheckRemark(FAULTS, text, FAILED) if is_server else CheckRemark(UNCHECKED, text, EXCUSED)
