"""Grade how reliably a node, the *target*, could be fenced.

This combines the fencer's own rules with the evidence that all members report (`fence_results`).
A node is fenced by one other member, here called the *executor* (as in a fencing case, not the
resource executor), which needs every device of one fencing level.
The DC tries each member in turn, so the best combination of member and level decides the grade.

A higher `Grade` is worse: TESTED < CHECKED < UNCHECKABLE < EXCUSED < SUSPECT < FAILS. A *query* is
the fencer's background request to a device, and a *test* is `pcsx stonith test`. Neither powers the
target off, so they give at most CHECKED. Only a real fencing (`PastFencing`) or a test of the
watchdog gives TESTED.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import UTC, datetime
from itertools import product
from typing import Final, NamedTuple

from pcsx.common.assessment import CHECKED, Assessment, Grade, strongest, weakest
from pcsx.common.fencing_hardware import WatchdogHealth
from pcsx.common.readiness_model import DeviceResult, QueryResult, TargetEvidence
from pcsx.readiness import fence_results as results
from pcsx.readiness.watchdogs import FAULT_TEXTS, STATUS_COMMAND

_CONFIG_COMMAND: Final = "pcsx stonith config"
_NO_DEVICE: Final = Assessment(
    Grade.FAILS, "no other node has a fence device for it", _CONFIG_COMMAND
)


class FenceDeviceFacts(NamedTuple):
    """What is known about one fence device for the target, apart from the members' evidence."""

    covers_target: bool | None
    """Whether it is configured for the target; None if only the device itself knows."""
    banned: Collection[str]
    """The members that must not use it."""
    unusable: str
    """Why it must not be called for the target; empty if it may be."""
    is_broken: bool
    """Whether it cannot start on any node, or the background queries have found a fault."""
    is_sbd: bool
    may_report_power: bool
    """False if its agent is known to have no power state, for example because it cuts storage."""
    running_on: Collection[str]
    """The members on which it has passed its last check. Needed only if it has no power state."""


class PastFencing(NamedTuple):
    """A finished attempt to fence the target, as recorded in the log."""

    is_done: bool
    """Whether it succeeded. Otherwise, it failed for this *reason*."""
    reason: str
    devices: tuple[str, ...]
    was_already_off: bool
    began_s: int
    ended_s: int
    has_restarted: bool
    """Whether the target had been lost, and has started again since."""


class FencingFacts(NamedTuple):
    """Everything that decides whether the node *target* could be fenced."""

    target: str
    executors: Sequence[str]
    """The other online members."""
    levels: Sequence[tuple[str, ...]]
    """The devices of each level. Without configured levels, each device is one."""
    devices: Mapping[str, FenceDeviceFacts]
    """Those devices of the levels that exist and are enabled."""
    are_levels_pending: bool
    """Whether the target patterns of the levels have not been matched yet."""
    has_watchdog: bool
    is_reported_as_uncovered: bool
    """Whether the status already warns that no device is configured for the target."""
    evidence: Mapping[str, TargetEvidence]
    """The reports about the target, by member."""
    basis: str
    """The checksum of the present configuration. Evidence for another one is outdated."""
    history: Sequence[PastFencing]
    """Oldest first."""
    shared_switch: str = ""
    """Describes a BMC or outlet that is configured for the target and for another node."""
    has_lease: bool = False
    """Whether its lease covers all that is running on it, so that its loss needs no fencing."""
    watchdog_health: WatchdogHealth = WatchdogHealth()
    """What the target reports about its watchdog, if fencing is meant to rely on that."""


class FenceGrader:
    """Grades the fencing of one target."""

    def __init__(self, facts: FencingFacts) -> None:
        self._facts = facts
        self._name = facts.target
        self._device_problems: dict[str, tuple[Assessment | None, Assessment | None]] = {}
        self._readdressed_s = max(
            (entry["moved_s"] for entry in facts.evidence.values()), default=0
        )
        self._reports = {
            member: report
            for member, report in facts.evidence.items()
            if report["basis"] == facts.basis and member != facts.target
        }

    @property
    def usable_levels(self) -> list[list[str]]:
        """Return the levels that a member is configured to use. A lease needs no device."""
        usable = [
            list(level)
            for level in self._facts.levels
            if any(
                not any(self._misconfiguration(id, executor) for id in level)
                for executor in self._facts.executors
            )
        ]
        return [*usable, []] if self._facts.has_watchdog or self._facts.has_lease else usable

    def assess(self) -> Assessment:
        """Return the grade of the target's fencing, with its reason.

        The devices give the first grade. A failed last fencing or a new address can weaken it, and
        a successful fencing with the present configuration raises it to TESTED if nothing is amiss.
        """
        # A shared switch may power off the wrong machine and report success, so the fencer would
        # not try another level.
        if self._facts.shared_switch:
            return Assessment(Grade.FAILS, self._facts.shared_switch, _CONFIG_COMMAND)

        watchdog = self._facts.watchdog_health
        if self._facts.has_watchdog and watchdog.tested_s:
            return Assessment(Grade.TESTED, tested_s=watchdog.tested_s)
        if self._facts.has_lease:
            return CHECKED
        if watchdog.fault and not self._facts.levels:
            why = f"its watchdog {FAULT_TEXTS[watchdog.fault]}"
            return Assessment(Grade.FAILS, why, STATUS_COMMAND)

        assessment = CHECKED if self._facts.has_watchdog else self._best_attempt()
        if assessment.grade is Grade.FAILS:
            return assessment
        if self._facts.are_levels_pending:
            return Assessment(Grade.EXCUSED, "the fencing levels are still being evaluated")
        last = next(filter(self._is_informative, reversed(self._facts.history)), None)
        # A watchdog fences a lost node, even if nothing could fence it while it was responding.
        if last is not None and not last.is_done and not self._facts.has_watchdog:
            assessment = weakest((assessment, self._assess_failure(last)))
        success = last if last is not None and last.is_done else None
        has_new_address = self._readdressed_s > (success.began_s if success else 0)
        if has_new_address and not self._facts.has_watchdog:
            return weakest((assessment, self._assess_new_address()))
        if success and assessment.grade <= Grade.UNCHECKABLE and self._has_same_config_as(success):
            return Assessment(Grade.TESTED, tested_s=success.ended_s)
        return assessment

    def _best_attempt(self) -> Assessment:
        queried: list[Assessment] = []
        misconfigured: list[Assessment] = []
        for level, executor in product(self._facts.levels, self._facts.executors):
            by_device = {self._assess_device(id, executor): id for id in level}
            attempt = weakest(by_device)
            if attempt == CHECKED:
                return attempt
            is_misconfigured = self._misconfiguration(by_device[attempt], executor)
            (misconfigured if is_misconfigured else queried).append(attempt)
        # Among failing attempts, one whose device was actually queried has the more useful reason.
        return strongest([*queried, *misconfigured] or [_NO_DEVICE])

    def _misconfiguration(self, id: str, executor: str) -> str:
        """Return why the fencer of *executor* would not call the device *id*, or ""."""
        if (device := self._facts.devices.get(id)) is None:
            return "is disabled or does not exist"
        if device.covers_target is False:
            return f"is not configured for {self._name}"
        if executor in device.banned:
            return f"is banned from {executor}"
        return f"cannot be used ({device.unusable})" if device.unusable else ""

    def _assess_device(self, id: str, executor: str) -> Assessment:
        subject = f"the fence device {id}"
        test_command = f"pcsx stonith test {id}"
        if why := self._misconfiguration(id, executor):
            return Assessment(Grade.FAILS, f"{subject} {why}", _CONFIG_COMMAND)
        if why := self._failure(id, executor):
            return Assessment(Grade.FAILS, f"{subject} {why}", test_command)

        if id not in self._device_problems:
            self._device_problems[id] = self._find_device_problems(id)
        problem_for_all, problem_if_untested = self._device_problems[id]
        if problem_for_all or self._result(id, executor) in (results.PASSED, results.RESPONDING):
            return problem_for_all or CHECKED
        if problem_if_untested:
            return problem_if_untested

        if self._is_monitor_enough(id, executor):
            return CHECKED
        return Assessment(
            Grade.UNCHECKABLE,
            f"{subject} has not reported the power state of {self._name} yet",
            test_command,
        )

    def _find_device_problems(self, id: str) -> tuple[Assessment | None, Assessment | None]:
        """Return the problems of device *id*: for all members, and for those without a result."""
        subject = f"the fence device {id}"
        test_command = f"pcsx stonith test {id}"
        if self._facts.devices[id].is_broken:
            return Assessment(Grade.FAILS, f"{subject} is not working", test_command), None
        # Only one member runs background queries, and the others' passed tests may be months old.
        if any(self._result(id, member) == results.NO_RESPONSE for member in self._reports):
            why = f"{subject} did not respond to the last query"
            return Assessment(Grade.EXCUSED, why, test_command), None
        # A member without a result must not hide the failure that another member has seen.
        why = next(filter(None, (self._failure(id, member) for member in self._reports)), "")
        return None, Assessment(Grade.SUSPECT, f"{subject} {why}", test_command) if why else None

    def _last_result(self, id: str, executor: str) -> DeviceResult | None:
        return self._reports[executor]["devices"].get(id) if executor in self._reports else None

    def _result(self, id: str, executor: str) -> QueryResult | None:
        return last.result if (last := self._last_result(id, executor)) else None

    def _failure(self, id: str, executor: str) -> str:
        """Return how the device *id* failed when *executor* last queried it, or ""."""
        if (last := self._last_result(id, executor)) is None:
            return ""
        return {
            results.FAILED: f"failed when tested from {executor} ({last.reason or 'no response'})",
            results.OFF: f"reports that {self._name} is off, although the node is running",
            results.UNLISTED: f"did not list {self._name} when queried from {executor}",
        }.get(last.result, "")

    def _is_monitor_enough(self, id: str, executor: str) -> bool:
        """Return whether the device *id* cannot report power, and has passed all other checks."""
        device = self._facts.devices[id]
        if device.is_sbd:
            return True  # the target's reader reports its disks, or the device is unusable
        if device.may_report_power:
            return False
        is_listed = self._result(id, executor) == results.LISTED or bool(device.covers_target)
        return is_listed and executor in device.running_on

    def _is_informative(self, case: PastFencing) -> bool:
        """Return whether *case* failed, or a device powered the target off in it."""
        # A manual confirmation, or a node that was already off, does not prove that a device works.
        # Neither does waiting for a watchdog, because nobody saw whether it fired.
        is_device = case.devices in self._facts.levels
        return not case.is_done or (is_device and not case.was_already_off)

    def _has_same_config_as(self, case: PastFencing) -> bool:
        return any(report["since_s"] <= case.began_s for report in self._reports.values())

    def _has_passed_test_since(self, moment_s: int) -> bool:
        return any(report["passed_s"] >= moment_s for report in self._reports.values())

    def _assess_failure(self, case: PastFencing) -> Assessment:
        """Grade the target after the failed *case*, which a changed configuration makes obsolete.

        A later test only excuses the failure, because it does not try to power the node off.
        """
        reports = self._reports.values()
        if any(report["is_changed"] and report["since_s"] >= case.ended_s for report in reports):
            return CHECKED
        day = datetime.fromtimestamp(case.ended_s, UTC).date()
        why = f"the last attempt to fence it failed on {day} ({case.reason.removesuffix('.')})"
        # A BMC that lost power together with its node is the usual cause, and returns with it.
        if case.has_restarted or self._has_passed_test_since(case.ended_s + 1):
            return Assessment(Grade.EXCUSED, why, f"pcsx stonith fence {self._name}")
        return Assessment(Grade.FAILS, why, "pcsx stonith test")

    def _assess_new_address(self) -> Assessment:
        """Grade a target whose address changed. It may be a clone of the machine that is fenced."""
        why = (
            f"{self._name} has a new address, so its fence device might now control a different "
            "machine"
        )
        if self._has_passed_test_since(self._readdressed_s):
            return Assessment(Grade.EXCUSED, why, f"pcsx stonith fence {self._name}")
        return Assessment(Grade.SUSPECT, why, "pcsx stonith test")
